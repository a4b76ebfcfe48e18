using RaftKv.MultiRaft;

namespace RaftKv.Kv;

/// <summary>A call that the node makes for itself, such as a step of a cross-shard plan. Its callback is posted to STEP.</summary>
internal sealed class InternalCall(
    GroupWorker worker, KvRequest request, ulong hash, long deadlineMicros, Action<long, KvResponse> onAnswer, PlanMemory? plan = null)
    : KvCall(request.Encode(), request.Operation, hash, deadlineMicros)
{
    /// <summary>The client's call that waits for this one, or null for background work.</summary>
    public KvCall? Client { get; init; }

    internal override PlanMemory? Plan => plan;

    public void Post() => worker.PostCompletion(this);

    protected override void OnCompleted(KvResponse response) => worker.PostCompletion((Action<long>)(now => onAnswer(now, response)));
}
