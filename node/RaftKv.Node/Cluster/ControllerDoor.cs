using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.MultiRaft;
using RaftKv.Node.Http;

namespace RaftKv.Node.Cluster;

/// <summary>Brings a command to the controller, and its answer back. From any thread.</summary>
internal sealed class ControllerDoor(ClusterAgent agent, GroupWorker worker)
{
    /// <summary>The newest state that this node has seen.</summary>
    public ClusterState State => agent.State;

    /// <inheritdoc cref="ClusterAgent.Vitals"/>
    public Vitals Vitals => agent.Vitals;

    /// <inheritdoc cref="ClusterAgent.Census"/>
    public Census? Census => agent.Census;

    /// <summary>Hands over a state that was fetched from another node. An older one changes nothing.</summary>
    public void Offer(ClusterState state) => worker.PostCompletion(state);

    /// <summary>Ends by the timeout. Every failure is a result with an error; <see cref="State"/> shows the effect of a success.</summary>
    public Task<CommandResult> AskAsync(Command command, int timeoutMillis)
    {
        long deadline = Door.DeadlineIn(timeoutMillis);
        TaskCompletionSource<CommandResult> answer = new(TaskCreationOptions.RunContinuationsAsynchronously);
        if (!worker.TryPost((Action<long>)(now => agent.Ask(now, command, deadline, answer.SetResult)), bytes: 256))
            answer.SetResult(new CommandResult(ErrorCode.Overloaded, "this node has too much waiting"));
        return answer.Task;
    }
}
