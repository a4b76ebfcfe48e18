using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Kv;

/// <summary>Says what a <see cref="MergePlan"/> is doing.</summary>
public enum MergePhase
{
    Clearing,
    Copying,
    Draining,
    Switching,
    Absorbed,
    Releasing,
}

/// <summary>
/// Carries out a merge on the target's leader, by sending its steps to both shards. The plan stores nothing, and every step may be
/// repeated. So a new leader starts a new plan, and it does no harm if the old one is still running. Only STEP may use this class.
/// </summary>
public sealed class MergePlan
{
    private const long ShortPauseMicros = 10_000, LongPauseMicros = 100_000;

    /// <summary>The merge is given up if the source stays sealed for this many rounds.</summary>
    private const int MaxSealedRounds = 5;

    private readonly PlanHost _host;
    private readonly ShardMerge _merge;
    private readonly Action _onAbsorbed;
    private VersionCursor _versions;
    private RecordCursor _records;
    private long _sealedAt;
    private bool _isStopped;

    internal MergePlan(PlanHost host, ShardMerge merge, Action onAbsorbed)
    {
        (_host, _merge, _onAbsorbed) = (host, merge, onAbsorbed);
        _ = RunAsync();
    }

    public MergePhase Phase { get; private set; }

    /// <summary>The size of the keys and values that the target has imported, history included.</summary>
    public ulong CopiedBytes { get; private set; }

    /// <summary>Why the plan has given the merge up. It is empty if the plan has not, or if it was not the one that decided to.</summary>
    public string Obstacle { get; private set; } = "";

    private long RoundMicros => _host.Router.Options.LeaderlessMicros;

    /// <summary>Makes the plan undo the merge, unless the target has already absorbed the source.</summary>
    public void Cancel()
    {
        if (Phase != MergePhase.Absorbed) Phase = MergePhase.Releasing;
    }

    public void Stop() => _isStopped = true;

    private static ReadOnlyMemory<byte> Encode(Action<ByteWriter> write)
    {
        ByteWriter writer = new();
        write(writer);
        return writer.WrittenMemory;
    }

    private async Pending<bool> RunAsync()
    {
        while (!_isStopped && Phase != MergePhase.Absorbed)
        {
            try
            {
                if (Phase != MergePhase.Releasing) await MergeAsync();
                else return await ReleaseAsync();
            }
            catch (PlanFailedException)
            {
                await PauseAsync(Phase < MergePhase.Switching ? LongPauseMicros : ShortPauseMicros);
            }
        }

        return true;
    }

    private async Pending<bool> MergeAsync()
    {
        await PrepareAsync();
        Enter(MergePhase.Copying);
        await CatchUpAsync();
        for (long since = _host.Now; !await TrySealAsync((_host.Now - since) / RoundMicros);) await PauseAsync(ShortPauseMicros);
        Enter(MergePhase.Switching);
        await CatchUpAsync();
        ReadOnlyMemory<byte> rest = (await AskAsync(_merge.Source, MergeStepKind.ExportRest)).Page;

        // The answer to a successful Absorb has the merged epoch, which ends the plan. Absorb is large, so Drain waits for a part.
        while (true)
        {
            await AskAsync(_merge.Target, MergeStepKind.Absorb, rest);
            do await PauseAsync(ShortPauseMicros);
            while (!(await AskAsync(_merge.Target, MergeStepKind.Drain)).IsDone);
        }
    }

    /// <summary>Agrees on the base, and waits until the target takes imports.</summary>
    private async Pending<bool> PrepareAsync()
    {
        if (Phase == MergePhase.Clearing)
            await AskAsync(_merge.Target, MergeStepKind.Judge, (await AskAsync(_merge.Source, MergeStepKind.ExportRest)).Page);
        ulong lowest = (await AskAsync(_merge.Source, MergeStepKind.Hold, @base: _host.Router.Map.Since ?? 0)).Base;
        MergeAnswer target;
        while (!(target = await AskAsync(_merge.Target, MergeStepKind.Accept, @base: lowest)).IsDone) await PauseAsync(LongPauseMicros);
        await AskAsync(_merge.Source, MergeStepKind.Hold, @base: target.Base);
        (_versions, CopiedBytes) = (target.Cursor, target.ImportedBytes);
        return true;
    }

    /// <summary>Seals the source if little is left to copy, and neither shard has a transaction that would prolong the pause.</summary>
    private async Pending<bool> TrySealAsync(long rounds)
    {
        if (Phase == MergePhase.Switching) return true;
        await CopyRecordsAsync();
        if (await CopyVersionsAsync() > 1) return false;
        Enter(MergePhase.Draining);
        if (!Draining.HoldsOffTransactions(rounds)) return !await PauseAsync(LongPauseMicros);
        MergeAnswer target =
            await AskAsync(_merge.Target, MergeStepKind.Drain), source = await AskAsync(_merge.Source, MergeStepKind.Drain);
        return target.IsDone && source.IsDone && (await AskAsync(_merge.Source, MergeStepKind.Seal)).IsDone;
    }

    private async Pending<bool> CatchUpAsync()
    {
        await CopyVersionsAsync();
        return await CopyRecordsAsync();
    }

    /// <summary>Copies until the target has every change that the source can export, and returns the number of pages.</summary>
    private async Pending<int> CopyVersionsAsync()
    {
        for (int pages = 1; ; pages++)
        {
            MergeAnswer exported = await AskAsync(_merge.Source, MergeStepKind.ExportVersions, Encode(_versions.Write));
            if (!exported.IsDone) throw Retry();
            VersionPage page = VersionPage.Decode(exported.Page);
            if (page.IsLast) Enter(MergePhase.Switching);
            if (page is { IsCurrent: true, IsLast: false, Versions: [] }) return pages;
            MergeAnswer target = await AskAsync(_merge.Target, MergeStepKind.Import, exported.Page);
            (_versions, CopiedBytes) = (target.Cursor, target.ImportedBytes);
            if (page.IsCurrent && target.IsDone) return pages;
        }
    }

    /// <summary>Copies the idempotency records that the source has made since the previous pass began.</summary>
    private async Pending<bool> CopyRecordsAsync()
    {
        RecordCursor? nextPass = null;
        for (RecordCursor cursor = _records; nextPass is null || !cursor.Row.IsEmpty;)
        {
            MergeAnswer exported = await AskAsync(_merge.Source, MergeStepKind.ExportRecords, Encode(cursor.Write));
            RecordPage page = RecordPage.Decode(exported.Page);
            if (page.Records.Count > 0 && !(await AskAsync(_merge.Target, MergeStepKind.ImportRecords, exported.Page)).IsDone)
                throw Retry();
            nextPass ??= page.Now;
            cursor = cursor with { Row = page.Next.ToArray() };
        }

        _records = nextPass.Value;
        return true;
    }

    /// <summary>The source may serve again only when the target can never absorb it.</summary>
    private async Pending<bool> ReleaseAsync()
    {
        MergeStep release = new(MergeStepKind.Release, _merge);
#if MUTANTS
        if (Raft.Mutants.On(Raft.Mutant.SourceReleasedFirst))
        {
            await SendAsync(_merge.Source, release);
            await PauseAsync(RoundMicros);
        }
#endif
        KvResponse target = await SendAsync(_merge.Target, release);
        if (target.Group == _merge.Target.Shard && _merge.Target.IsReleasedAt(target.Epoch)) await SendAsync(_merge.Source, release);
        return true;
    }

    /// <summary>
    /// Sends a step of the merge. Throws <see cref="PlanFailedException"/> if the plan cannot simply go on with the next one.
    /// </summary>
    private async Pending<MergeAnswer> AskAsync(MergeSide side, MergeStepKind kind, ReadOnlyMemory<byte> body = default, ulong @base = 0)
    {
        if (Phase == MergePhase.Releasing) throw Retry();
        if (Phase == MergePhase.Switching && _host.Now - _sealedAt >= MaxSealedRounds * RoundMicros)
        {
            throw GiveUp(kind == MergeStepKind.Drain
                ? $"a cross-shard transaction in shard {_merge.Target.Shard.Value} has not ended in time"
                : $"shard {_merge.Target.Shard.Value} has not taken the last changes in time");
        }

        KvResponse response = await SendAsync(side, new MergeStep(kind, _merge, @base, body));
        if (response.Group != side.Shard || response.Epoch != side.Epoch) throw GiveUp("");
        MergeAnswer answer = MergeAnswer.Decode(response.Value);
        return answer.Obstacle.Length == 0 ? answer : throw GiveUp(answer.Obstacle);
    }

    private async Pending<KvResponse> SendAsync(MergeSide side, MergeStep step)
    {
        if (_isStopped) throw Retry();
        using PlanCalls calls = _host.BackgroundCalls(timeouts: 2);
        KvResponse response = await calls.Send(step.ToRequest(), side.Range.Start);
        if (response.Error is not null) throw Retry();
        if (response.Group != _merge.Target.Shard || response.Epoch != _merge.MergedEpoch) return response;
        Phase = MergePhase.Absorbed;
        _onAbsorbed();
        throw Retry();
    }

    private void Enter(MergePhase phase)
    {
        if (phase <= Phase) return;
        Phase = phase;
        if (phase == MergePhase.Switching) _sealedAt = _host.Now;
    }

    private async Pending<bool> PauseAsync(long micros) => !await _host.TimeoutAt(_host.Now + micros);

    private PlanFailedException GiveUp(string obstacle)
    {
        if (Phase != MergePhase.Releasing) Obstacle = obstacle;
        Cancel();
        return Retry();
    }

    private PlanFailedException Retry() =>
        new(KvResponse.Fail(ErrorCode.Deadline, "the merge must begin its step again", _host.Router.NodeName));
}
