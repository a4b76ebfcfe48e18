using System.Threading.Channels;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Calls;

namespace RaftKv.Node.Services;

/// <summary>A <see cref="WatchStream"/> that a request can await. Thread-safe.</summary>
internal sealed class Subscription : IDisposable
{
    private readonly Channel<bool> _ready = Channel.CreateBounded<bool>(1);
    private readonly WatchHub _hub;
    private readonly Lock _lock;
    private readonly int _maxWatchers;
    private readonly Action<EtcdRange> _checkAccess;
    private readonly WatchStream _stream;
    private Timer? _progress;

    public Subscription(WatchHub hub, Lock hubLock, int maxWatchers, Action<EtcdRange> checkAccess)
    {
        (_hub, _lock, _maxWatchers, _checkAccess) = (hub, hubLock, maxWatchers, checkAccess);
        _stream = new WatchStream(hub, () => _ready.Writer.TryWrite(true));
    }

    /// <summary>Throws <see cref="ApiException"/> when the caller may not read the keys, or the node has too many watchers.</summary>
    public void Add(long id, WatchQuery query, ulong start, ChangesChunk head) => With(stream =>
    {
        _checkAccess(query.Keys);
        if (_hub.Watchers is var count && count >= _maxWatchers)
            throw new ApiException(ErrorCode.Overloaded, $"this node has {count} watchers, the limit is {_maxWatchers}", _maxWatchers, count);
        stream.Add(id, query, start, head);
    });

    public void TellProgressEvery(TimeSpan interval) =>
        _progress ??= new Timer(_ => With(static stream => stream.TellProgress()), null, interval, interval);

    /// <summary>Waits until there may be notes.</summary>
    public ValueTask<bool> WaitAsync(CancellationToken cancellation) => _ready.Reader.ReadAsync(cancellation);

    public List<WatchNote> Take() => With(static stream => stream.Take());

    /// <summary>At least one note.</summary>
    public async ValueTask<List<WatchNote>> NextAsync(CancellationToken cancellation)
    {
        while (true)
        {
            await WaitAsync(cancellation);
            if (Take() is { Count: > 0 } notes) return notes;
        }
    }

    public T With<T>(Func<WatchStream, T> ask)
    {
        lock (_lock) return ask(_stream);
    }

    public void With(Action<WatchStream> change)
    {
        lock (_lock) change(_stream);
    }

    public void Dispose()
    {
        _progress?.Dispose();
        With(static stream => stream.Close());
    }
}
