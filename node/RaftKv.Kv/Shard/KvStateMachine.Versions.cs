using RaftKv.MultiRaft.Ports;
#if MUTANTS
using RaftKv.Raft;
#endif

namespace RaftKv.Kv;

/// <content>Writes, finds and deletes the rows of versions. Some versions are in runs: <see cref="ValuePlacement"/>.</content>
public sealed partial class KvStateMachine
{
    /// <summary>The only write of its revision.</summary>
    private void WriteVersion(ReadOnlySpan<byte> key, in KeyVersion replaced, in KeyVersion version, ReadOnlySpan<byte> value)
    {
        ulong run = version.IsDelete ? 0 : Placement.RunOf(version, value.Length, replaced, _meta);
        WriteVersion(key, replaced, version with { RunStart = run }, value, item: 0);
    }

    /// <summary>The first <paramref name="count"/> writes of a transaction.</summary>
    private void WriteVersions(TxnWrites writes, int count)
    {
        if (count == 1)
        {
            WriteVersion(writes[0].Key.Span, writes[0].Replaced, writes[0].Version, writes[0].Value.Span);
            return;
        }

        for (int i = 0; i < count; i++)
            WriteVersion(writes[i].Key.Span, writes[i].Replaced, writes[i].Version, writes[i].Value.Span, (uint)i);
    }

    /// <param name="item">Tells writes of one revision apart: which one of a transaction's it is.</param>
    private void WriteVersion(ReadOnlySpan<byte> key, in KeyVersion replaced, in KeyVersion version, ReadOnlySpan<byte> value, uint item)
    {
        bool continuesRun = version.IsInRun && version.RunStart == replaced.RunStart;
        Change change = new(replaced.HasValue ? replaced.Revision : 0, version.IsDelete, replaced.RunStart, continuesRun);
        var (keyEnd, valueEnd) = version.IsInRun ? PutInRun(key, version, value, change) : PutAlone(key, version, value, change, item);
        _held.Add((keyEnd - key.Length)..keyEnd, version, (valueEnd - value.Length)..valueEnd);
        _meta = _meta with { WrittenBytes = _meta.WrittenBytes + (ulong)(key.Length + value.Length) };
        if (continuesRun) _runs.Link(version.Revision, replaced.Revision);
        if (!replaced.HasValue) _emptyRanges.OnCreated(key);
        _ageIndexes.OnWritten(key, version, value.Length);
        ReplaceTtlDeadline(key, replaced, version);
        if (replaced.Lease != version.Lease) ReplaceLease(key, replaced.Lease, version.Lease);
#if MUTANTS
        if (Mutants.On(Mutant.DeleteLeavesCachedVersion) && version.IsDelete) return;
#endif
        _newest.Set(key, version);
    }

    /// <summary>Returns where in the batch key and value end.</summary>
    private (int, int) PutAlone(ReadOnlySpan<byte> key, in KeyVersion version, ReadOnlySpan<byte> value, in Change change, uint item)
    {
        _value.Clear();
        RowLayout.WriteVersionValue(_value, version, value);
        int valueEnd = _batch.Put(WriteVersionKey(key, version.Revision), _value.Written) + _value.Length;
        _key.Clear();
        ChangeRow.WriteKey(_key, version.Revision, item, change);
        return (_batch.Put(_key.Written, key) + key.Length, valueEnd);
    }

    /// <inheritdoc cref="PutAlone"/>
    private (int, int) PutInRun(ReadOnlySpan<byte> key, in KeyVersion version, ReadOnlySpan<byte> value, in Change change)
    {
        _value.Clear();
        RowLayout.WriteRunValue(_value, version, value.Length);
        _batch.Put(WriteVersionKey(key, version.RunStart), _value.Written);
        _value.Clear();
        ChangeRow.WriteHead(_value, change, key);
        int keyEnd = _value.Length;
        RowLayout.WriteVersionValue(_value, version, value);
        int at = _batch.Put(KeyOfChange(version.Revision), _value.Written);
        return (at + keyEnd, at + _value.Length);
    }

    /// <summary>A run's row goes with its last version.</summary>
    private void DeleteSuperseded(ReadOnlySpan<byte> key, in Change change)
    {
        bool isInRun = change.SupersededRun != 0;
        if (isInRun) _batch.Delete(KeyOfChange(change.Superseded));
        bool staysForRun = change.ContinuesRun;
#if MUTANTS
        staysForRun &= !Mutants.On(Mutant.RunGoesWithItsFirstVersion);
#endif
        if (!staysForRun) _batch.Delete(WriteVersionKey(key, isInRun ? change.SupersededRun : change.Superseded));
    }

    /// <summary>The newest version of a key, of the rows held or of the store.</summary>
    private KeyVersion CurrentVersion(ReadOnlySpan<byte> key)
    {
        if (TryGetKnown(key, out KeyVersion newest)) return newest;
        _cursor ??= OpenVersions();
        KeyVersion found = Seek(_cursor, key);
        Remember(key, found);
        return found;
    }

    /// <summary>The newest version at or below the revision. The store holds everything written until now.</summary>
    private KeyVersion PastVersion(ReadOnlySpan<byte> key, ulong revision)
    {
        _cursor ??= OpenVersions();
        return Seek(_cursor, key, revision);
    }

    /// <summary>
    /// The newest version of the key, or the newest at or below <paramref name="revision"/> unless that is 0. The cursor stays on its row.
    /// </summary>
    private KeyVersion Seek(IOrderedCursor cursor, ReadOnlySpan<byte> key, ulong revision = 0)
    {
        _key.Clear();
        RowLayout.WriteKeyPrefix(_key, key);
        int prefixLength = _key.Length;
        if (revision > 0) RowLayout.WriteRevisionDescending(_key, revision);
        cursor.Seek(_key.Written);
        if (!cursor.IsValid || RowLayout.RevisionOf(cursor.Key, _key.Written[..prefixLength]) is not { } found) return default;
        return revision == 0 ? RowLayout.ReadVersion(found, cursor.Value) : _runs.AsOf(revision, RowLayout.ReadVersion(found, cursor.Value));
    }

    /// <summary>The value of a version that was just found; valid until the next write or read.</summary>
    private ReadOnlySpan<byte> CurrentValue(ReadOnlySpan<byte> key, scoped in KeyVersion version)
    {
        if (_held.TryGet(key, out _, out ReadOnlySpan<byte> held)) return held;
        return RowLayout.ValueOf(RowAt(key, version.Revision, version.IsInRun));
    }

    /// <summary>The value of a version that was found in <paramref name="row"/> of the store.</summary>
    private ReadOnlySpan<byte> ValueOf(scoped in KeyVersion version, ReadOnlySpan<byte> row) =>
        RowLayout.ValueOf(version.IsInRun ? _runs.VersionAt(version.Revision) : row);

    /// <summary>Null when it was superseded and swept away.</summary>
    private byte[]? PastValue(ReadOnlySpan<byte> key, ulong revision)
    {
        if (FindRow(WriteVersionKey(key, revision)) is { } row && !RowLayout.ReadVersion(revision, row).IsInRun)
            return RowLayout.ValueOf(row).ToArray();
        ReadOnlySpan<byte> rowKey = KeyOfChange(revision);
        return FindRow(rowKey) is { } change ? RowLayout.ValueOf(new ChangeRow(rowKey, change).Version).ToArray() : null;
    }

    /// <summary>From the store, else from among all rows held: for rows that do not change.</summary>
    private byte[]? FindRow(ReadOnlySpan<byte> rowKey)
    {
        if (_store.Get(rowKey) is { } row) return row;
        foreach (WriteBatch.Row held in _batch)
            if (held.IsPut && held.Key.SequenceEqual(rowKey)) return held.Value.ToArray();
        return null;
    }

    /// <summary>Header and value of a version that the store holds.</summary>
    private ReadOnlySpan<byte> RowAt(scoped ReadOnlySpan<byte> key, ulong revision, bool isInRun) =>
        isInRun ? _runs.VersionAt(revision) : _store.Get(WriteVersionKey(key, revision)) ?? throw Lost(revision);

    private StoreDamagedException Lost(ulong revision) => new($"{_group}: the store has lost revision {revision} of a key");

    /// <summary>To _key.</summary>
    private ReadOnlySpan<byte> WriteVersionKey(ReadOnlySpan<byte> key, ulong revision)
    {
        _key.Clear();
        RowLayout.WriteKeyPrefix(_key, key);
        RowLayout.WriteRevisionDescending(_key, revision);
        return _key.Written;
    }

    /// <summary>Of the change that holds a revision's version, and before any other changes of it. In _key.</summary>
    private ReadOnlySpan<byte> KeyOfChange(ulong revision)
    {
        _key.Clear();
        ChangeRow.WriteStart(_key, revision);
        return _key.Written;
    }
}
