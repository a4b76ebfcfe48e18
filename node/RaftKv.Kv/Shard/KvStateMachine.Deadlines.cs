#if MUTANTS
using RaftKv.MultiRaft.Ports;
#endif
using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <content>
/// What lives until a deadline in shard time: keys with a ttl, and idempotency records. Nothing passes by a clock: an Expire entry's
/// stamp says which deadlines have passed.
/// </content>
public sealed partial class KvStateMachine
{
    /// <summary>One Expire entry stops after so many rows of each kind; what is left comes with the next.</summary>
    private const int MaxExpiredPerEntry = 1_000;

    private readonly DeadlineRows _ttlDeadlines = new(RowLayout.TtlDeadlineTag);
    private readonly ByteWriter _row = new();

    /// <inheritdoc/>
    public ulong? NextDeadlineMillis =>
        Earlier(Earlier(_recordDeadlines.NextMillis, _dedupDeadlines.NextMillis), Earlier(_ttlDeadlines.NextMillis, _leases.NextMillis(_meta)));

    /// <inheritdoc/>
    public ReadOnlyMemory<byte> DeadlineCommand => KvRequest.ExpireCommand;

    /// <summary>A key's deadline goes with its version: another version, another deadline or none.</summary>
    private void ReplaceTtlDeadline(ReadOnlySpan<byte> key, in KeyVersion replaced, in KeyVersion version)
    {
        if (replaced.HasValue && replaced.DeadlineMillis != 0)
        {
            _row.Clear();
            RowLayout.WriteTtlDeadlineKey(_row, replaced.DeadlineMillis, replaced.Revision, key);
            _batch.Delete(_row.Written);
        }

        if (version.DeadlineMillis == 0) return;
        _row.Clear();
        RowLayout.WriteTtlDeadlineKey(_row, version.DeadlineMillis, version.Revision, key);
        _batch.Put(_row.Written, default);
        _ttlDeadlines.Note(version.DeadlineMillis);
    }

    /// <summary>Removes what shard time has passed. The store holds everything written before this entry.</summary>
    private void Expire(ulong revisionFloor)
    {
        foreach (long lease in _leases.TakeDue(_meta.ShardTimeMillis, _meta.AppliedTerm, _limits.MaxEntryBytes / 2)) EndLease(lease, revisionFloor);
        ExpireRecords();
        foreach (var (row, _) in Passed(_dedupDeadlines).Take(MaxExpiredPerEntry)) ExpireOldRecord(row);
        foreach (var (row, _) in Passed(_ttlDeadlines).Take(MaxExpiredPerEntry))
        {
            ReadOnlySpan<byte> key = RowLayout.TtlKeyOf(row);
            if (!Owns(key))
            {
                _batch.Delete(row); // The key expires in the other half of a split.
                continue;
            }

            KeyVersion current = CurrentVersion(key);
            Invariant.Holds(current.HasValue && current.Revision == RowLayout.TtlRevisionOf(row), $"{_group}: a ttl deadline for a version that is not the key's newest");
            Delete(key, current, revisionFloor);
        }
    }

    /// <summary>As many as the entry has bytes left for.</summary>
    private IEnumerable<(byte[] Key, byte[] Value)> Passed(DeadlineRows deadlines)
    {
        foreach (var row in deadlines.Passed(_store, _meta.ShardTimeMillis))
        {
            if (MustPause) yield break;
            _work.OnRead(row.Key.Length + row.Value.Length);
            yield return row;
        }
    }

    private void FindNextDeadline()
    {
        _recordDeadlines.FindNext(_store);
        _dedupDeadlines.FindNext(_store);
        _ttlDeadlines.FindNext(_store);
    }

    private static ulong? Earlier(ulong? one, ulong? other) => one is { } first && other is { } second ? Math.Min(first, second) : one ?? other;

#if MUTANTS
    internal static void Forget(IOrderedStore store, params ReadOnlySpan<byte> tags)
    {
        WriteBatch batch = new();
        using (IOrderedCursor cursor = store.OpenCursor())
        {
            foreach (byte tag in tags)
                for (cursor.Seek([tag]); cursor.IsValid && cursor.Key[0] == tag; cursor.Next()) batch.Delete(cursor.Key);
        }

        store.Write(batch);
        store.Flush();
    }
#endif
}
