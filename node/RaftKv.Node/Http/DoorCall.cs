using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Native;

namespace RaftKv.Node.Http;

/// <summary>A call that goes through the <see cref="Door"/>. Its owner disposes of it when the answer is written.</summary>
/// <remarks>It is never reused: an attempt that was slower than the deadline may still complete it.</remarks>
/// <param name="room">Room for the values of the answer. A read that finds none is refused. Null if the answer has another bound.</param>
internal abstract class DoorCall(byte[] request, KvOperation operation, ulong hash, long deadlineMicros, AnswerRoom? room)
    : KvCall(request, operation, hash, deadlineMicros), IDisposable
{
    private long _roomTaken;

    /// <summary>When the call was made, in µs on the host's clock.</summary>
    public long StartedAt { get; } = BootClock.NowMicros;

    /// <summary>When the answer came, on the same clock.</summary>
    public long CompletedAt { get; private set; }

    /// <summary>Answers a call that was never posted.</summary>
    public void Refuse(KvResponse response) => TryComplete(response);

    protected override void OnCompleted(KvResponse response)
    {
        CompletedAt = BootClock.NowMicros;
        Deliver(WithRoom(response));
    }

    /// <summary>Must not block: it runs on the STEP or APPLY thread.</summary>
    protected abstract void Deliver(KvResponse response);

    /// <summary>The client has gone. Nobody waits any more, but a write that may have begun goes on.</summary>
    public void Abandon() => TryComplete(KvResponse.Fail(ErrorCode.Deadline, "the client has cancelled the request"));

    /// <summary>Call this once, after the answer was delivered.</summary>
    public void Dispose() => room?.GiveBack(_roomTaken);

    private static KvResponse NoRoom(AnswerRoom room, KvResponse read)
    {
        string detail = $"{room.Bytes} bytes of answers wait for clients that do not take them, the limit is {room.MaxBytes}";
        return KvResponse.Fail(ErrorCode.Overloaded, detail, read.Node, read.Group).Over(room.MaxBytes, room.Bytes);
    }

    private KvResponse WithRoom(KvResponse response)
    {
        long bytes = response.ValueBytes;
        if (room is null || bytes == 0) return response;
        if (IsWrite) room.Take(bytes);
        else if (!room.TryTake(bytes)) return NoRoom(room, response);
        _roomTaken = bytes;
        return response;
    }
}
