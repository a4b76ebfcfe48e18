using RaftKv.MultiRaft.Ports;

namespace RaftKv.Kv;

/// <content>A lease, its attachments and the newest versions of its keys must all name each other.</content>
public sealed partial class ShardCheck
{
    private string? OfLease(byte[] key, byte[] value)
    {
        if (key.Length != RowLayout.LeaseKeyBytes || !LeaseRow.Parses(value)) return "a lease that does not parse";
        byte[] prefix = [RowLayout.AttachmentTag, .. key.AsSpan(1)];
        (long found, long said) = (0, LeaseRow.Read(value).Keys);
        using IOrderedCursor cursor = _store.OpenCursor(EtcdRange.EndOfPrefix(prefix));
        for (cursor.Seek(prefix); cursor.IsValid; cursor.Next()) found++;
        return found == said ? null : $"a lease of {said} keys, to which {found} are attached";
    }

    private string? OfAttachment(byte[] key)
    {
        if (key.Length <= RowLayout.LeaseKeyBytes) return "an attachment whose key does not parse";
        if (_store.Get([RowLayout.LeaseTag, .. key.AsSpan(1..RowLayout.LeaseKeyBytes)]) is null) return "an attachment without its lease";
        ReadOnlySpan<byte> user = key.AsSpan(RowLayout.LeaseKeyBytes);
        if (IsOfOtherHalf(user)) return null;
        _key.Clear();
        RowLayout.WriteKeyPrefix(_key, user);
        using IOrderedCursor cursor = _store.OpenCursor();
        cursor.Seek(_key.Written);
        bool isFound = cursor.IsValid && RowLayout.RevisionOf(cursor.Key, _key.Written) is not null && cursor.Value.Length >= 25;
        return isFound && RowLayout.ReadVersion(0, cursor.Value).Lease == RowLayout.LeaseOf(key) ? null : "an attachment without its version";
    }

    private bool IsAttached(byte[] user, long lease)
    {
        _key.Clear();
        RowLayout.WriteLeaseKey(_key, RowLayout.AttachmentTag, lease);
        _key.Raw(user);
        return _store.Get(_key.Written) is not null;
    }
}
