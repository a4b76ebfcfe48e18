namespace RaftKv.Kv;

/// <content>The change index, and the runs of versions in it.</content>
public sealed partial class ShardCheck
{
    /// <summary>Versions that runs lead to, and versions that changes hold.</summary>
    private long _inRuns;
    private long _inChanges;

    /// <summary>Goes back to the run's start, or to the version that stood at the swept revision.</summary>
    private string? OfRun(byte[] user, in KeyVersion last, int valueBytes)
    {
        for (ulong revision = last.Revision; ;)
        {
            if (InChange(user, revision, out Change change, out int bytes) is not { } version) return $"a run without revision {revision}";
            _inRuns++;
            if (revision == last.Revision && (version with { RunStart = last.RunStart }, bytes) != (last, valueBytes))
                return $"a run whose revision {revision} is not as its change says";
            if (revision == last.RunStart && !change.ContinuesRun) return null;
            if (!change.ContinuesRun || change.SupersededRun != last.RunStart || change.Superseded >= revision)
                return $"a run from revision {last.RunStart}, which revision {revision} does not go on with";
            if (revision <= _meta.SweptRevision) return null;
            revision = change.Superseded;
        }
    }

    private string? OfChange(ChangeRow row)
    {
        if (!row.Parses) return $"a change whose {(row.HasVersion ? "value" : "key")} does not parse";
        string name = $"a change of revision {row.Revision}";
        bool isSwept = row.Revision <= _meta.SweptRevision;
        if (isSwept && !row.HasVersion && !MayStayForWatches(row.Revision))
            return $"{name}, and history is swept up to {_meta.SweptRevision}";
        if (row.Revision > _meta.Revision) return $"{name}, the shard's newest is {_meta.Revision}";
        if (IsOfOtherHalf(row.Key)) return null;
        KeyVersion? version = row.HasVersion ? RowLayout.ReadVersion(row.Revision, row.Version) : Alone(row.Key, row.Revision);
        if (version is null) return $"{name} without its version";
        if (row.HasVersion) _inChanges++;
        else if (!isSwept) _changesFound++;
        if (isSwept || row.Change is not var (superseded, isDelete, run, _)) return OfRange(row.Key);
        if (isDelete != version.Value.IsDelete)
            return $"{name} that says it is {(isDelete ? "a" : "no")} delete, its version says otherwise";
        if (superseded == 0) return OfRange(row.Key);
        KeyVersion? before = run == 0 ? Alone(row.Key, superseded) : InChange(row.Key, superseded, out _, out _);
        if (superseded >= row.Revision || before is null) return $"{name} without revision {superseded}, which it superseded";
        return OfRange(row.Key);
    }

    /// <summary>A version that has a row of its own.</summary>
    private KeyVersion? Alone(ReadOnlySpan<byte> key, ulong revision) =>
        _store.Get(VersionKey(key, revision)) is { } row && RowLayout.IsVersionValue(row)
        && RowLayout.ReadVersion(revision, row) is { IsInRun: false } version ? version : null;

    private KeyVersion? InChange(ReadOnlySpan<byte> key, ulong revision, out Change change, out int valueBytes)
    {
        (change, valueBytes) = (default, 0);
        _key.Clear();
        ChangeRow.WriteStart(_key, revision);
        if (new ChangeRow(_key.Written, _store.Get(_key.Written)) is not { Parses: true } row || !row.Key.SequenceEqual(key)) return null;
        (change, valueBytes) = (row.Change!.Value, RowLayout.ValueBytesOf(row.Version));
        return RowLayout.ReadVersion(revision, row.Version);
    }
}
