using RaftKv.MultiRaft;

namespace RaftKv.Node.Cluster;

internal static class StepCalls
{
    /// <summary>Begins a call on STEP, from any thread. It is never refused, and whoever awaits it does not go on there.</summary>
    /// <param name="begin">Gets the time, and what to call once with the answer.</param>
    public static Task<T> OnStepAsync<T>(this GroupWorker worker, Action<long, Action<T>> begin)
    {
        TaskCompletionSource<T> answer = new(TaskCreationOptions.RunContinuationsAsynchronously);
        worker.PostCompletion((Action<long>)(now => begin(now, answer.SetResult)));
        return answer.Task;
    }
}
