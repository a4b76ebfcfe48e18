using RaftKv.MultiRaft.Ports;

namespace RaftKv.Kv.Tests.StateMachine;

/// <summary>Counts the lookups, seeks and steps that a store is asked for.</summary>
internal sealed class CountingStore(IOrderedStore store) : IOrderedStore
{
    public long Reads { get; private set; }

    public long Seeks { get; private set; }

    public long Cursors { get; private set; }

    public int Flushes { get; private set; }

    public bool IsFull { get; set; }

    public bool IsClosed { get; private set; }

    public StoreSize Size => store.Size;

    public bool IsCold => store.IsCold;

    public IRowLoader? OpenLoader(bool isProbe) => IsClosed ? null : store.OpenLoader(isProbe);

    public byte[]? Get(ReadOnlySpan<byte> key)
    {
        Reads++;
        return store.Get(key);
    }

    public byte[]? GetPersisted(ReadOnlySpan<byte> key) => store.GetPersisted(key);

    public IOrderedCursor OpenCursor(ReadOnlySpan<byte> end = default)
    {
        ObjectDisposedException.ThrowIf(IsClosed, this);
        Cursors++;
        return new Cursor(this, store.OpenCursor(end));
    }

    public void Write(WriteBatch batch) => store.Write(batch);

    public void Flush()
    {
        Flushes++;
        store.Flush();
    }

    public void BeginFlush() => store.BeginFlush();

    public ICheckpoint CreateCheckpoint() => store.CreateCheckpoint();

    public void ThrowIfFailed() => store.ThrowIfFailed();

    public void Dispose()
    {
        IsClosed = true;
        store.Dispose();
    }

    private sealed class Cursor(CountingStore owner, IOrderedCursor cursor) : IOrderedCursor
    {
        public bool IsValid => cursor.IsValid;

        public ReadOnlySpan<byte> Key => cursor.Key;

        public ReadOnlySpan<byte> Value => cursor.Value;

        public void Seek(ReadOnlySpan<byte> key)
        {
            owner.Reads++;
            owner.Seeks++;
            cursor.Seek(key);
        }

        public void Next()
        {
            owner.Reads++;
            cursor.Next();
        }

        public void Dispose() => cursor.Dispose();
    }
}
