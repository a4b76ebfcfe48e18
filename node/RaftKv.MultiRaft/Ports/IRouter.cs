using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.MultiRaft.Ports;

/// <summary>What routes requests to groups. Runs on the STEP thread, as part of its turn.</summary>
public interface IRouter
{
    /// <summary>Work that came through the inbox.</summary>
    void OnPosted(long now, object work);

    /// <summary>A forwarded request or an answer. Throws <see cref="MalformedException"/> when it does not parse.</summary>
    void OnPeerFrame(long now, NodeId from, FrameKind kind, ReadOnlyMemory<byte> body);

    /// <summary>The group's replica here has learned of another leader, perhaps itself: what waited for one can go on.</summary>
    void OnLeaderKnown(long now, GroupId group);

    /// <summary>Something has a deadline, or waits to be tried again: ticks must come.</summary>
    bool HasCalls { get; }

    /// <summary>
    /// A frame that came from another node and could not be taken in, for the inbox is full: what is known not to be done is worth an answer.
    /// Returns it, or null. From any thread.
    /// </summary>
    byte[]? RefusalOf(FrameKind kind, ReadOnlyMemory<byte> body);

    /// <summary>Once a tick: deadlines and retries.</summary>
    void OnTick(long now);

    /// <summary>The time has come that was given to <see cref="GroupWorker.WakeAt"/>.</summary>
    void OnWoken(long now) { }

    /// <summary>All work of a turn has been handled. What is proposed now still leaves in this turn.</summary>
    void OnTurn(long now) { }

    /// <summary>
    /// A group's deadline command is due at this time of the group. True: it needs numbers, and the router calls
    /// <see cref="GroupWorker.ProposeDeadlines(long, GroupId, ulong)"/> when it has them.
    /// </summary>
    bool TakesDeadlineCommand(GroupId group, ulong timeMillis) => false;

    /// <summary>A group that is led here is about to sleep. False: the router has a last entry for it, and is asked again.</summary>
    bool MaySleep(long now, GroupId group) => true;
}
