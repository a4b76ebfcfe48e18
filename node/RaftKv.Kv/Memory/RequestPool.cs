using RaftKv.Contracts;
using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// The memory that all calls of a node share. A call reserves bytes before it allocates them, and waits in a bounded, fair queue if they
/// are not free. Committed entries, lease renewals and probes never come here.
/// </summary>
/// <remarks>
/// A use that holds half of the pool gets no further reservation, and neither does an owner that holds a quarter for one use. A single
/// reservation may go beyond those shares, so the largest calls borrow most of the pool, one at a time. Two parts are set aside. One lets
/// small calls pass the queue. The other serves peers, because two nodes whose clients had filled their pools would wait for each other.
/// The pool is pure but for its lock, and has no clock: a waiter leaves the queue by itself when its deadline is near.
/// </remarks>
/// <param name="maxWaiters">The length of each use's queue.</param>
public sealed class RequestPool(long capacityBytes, int maxWaiters = 65_536)
{
    /// <summary>The owner of bytes that count as requests but may stay for days. No request waits for these bytes alone.</summary>
    internal const ulong LastingOwner = 1UL << 61;

    private readonly Lock _lock = new();
    private readonly UseState[] _uses = [.. Enum.GetValues<MemoryUse>().Select(_ => new UseState(maxWaiters))];
    private readonly OwnedBytes _small = new();
    private long _usedBytes;
    private long _peakBytes;
    private long _overReleasedBytes;
    private long _refusals;
    private int _waiters;

    /// <summary>Whether some waiter is held back by more than its owner's share.</summary>
    private bool _isContended;

    private enum Fit
    {
        Fits,

        /// <summary>The owner has its share. Other owners may pass.</summary>
        OwnerIsFull,

        /// <summary>
        /// The bytes are held by requests, whose calls may be further back in the queue. All others must be able to pass.
        /// </summary>
        NeedsRequestsToEnd,

        /// <summary>The use has its share. Other uses may pass.</summary>
        UseIsFull,

        /// <summary>Only later uses may pass, so that the bytes that are freed add up for this waiter.</summary>
        PoolIsFull,
    }

    public long CapacityBytes => capacityBytes;

    /// <summary>A reservation up to this size passes the queue, as long as <see cref="SmallCallsBytes"/> has room for it.</summary>
    public long SmallBytes { get; init; } = 32 * Limits.Kibi;

    /// <summary>An answer up to this size needs no reservation. The number of calls bounds such answers.</summary>
    public long FreeAnswerBytes { get; init; } = 4 * Limits.Kibi;

    public long SmallCallsBytes { get; init; } = capacityBytes / 16;

    /// <summary>The part that only <see cref="MemoryUse.Peers"/> may take. It should hold the largest forwarded call.</summary>
    public long PeersBytes { get; init; } = capacityBytes / 8;

    public long UsedBytes => Volatile.Read(ref _usedBytes);

    public long PeakBytes => Volatile.Read(ref _peakBytes);

    public bool HasWaiters => Volatile.Read(ref _waiters) > 0;

    /// <summary>How many calls and watches have been refused for lack of memory, or of a place to wait for it.</summary>
    public long Refusals => Interlocked.Read(ref _refusals);

    private long SharedBytes => capacityBytes - SmallCallsBytes - PeersBytes;

    /// <summary>Makes a reservation that holds nothing yet.</summary>
    public MemoryReservation Open(MemoryUse use, ulong owner) => new(this, use, owner);

    /// <summary>The size of the largest reservation that an idle pool grants. All requests together leave half for their answers.</summary>
    public long LargestOf(MemoryUse use) => use switch
    {
        MemoryUse.Requests => SharedBytes / 2,
        MemoryUse.Peers => SharedBytes + PeersBytes,
        _ => SharedBytes,
    };

    /// <summary>Tells whether this owner's bytes could help a waiter. They cannot help another owner that has used up its share.</summary>
    public bool IsAwaited(ulong owner)
    {
        if (!HasWaiters) return false;
        lock (_lock) return _isContended || Array.Exists(_uses, state => state.Queue.Has(owner));
    }

    public MemoryUsage UsageOf(MemoryUse use)
    {
        UseState state = StateOf(use);
        lock (_lock) return new(state.Bytes, state.PeakBytes, state.Queue.Count, state.Waits);
    }

    public void OnRefused() => Interlocked.Increment(ref _refusals);

    /// <summary>Only tests and the simulator call this, because a miscount must not stop a node.</summary>
    public void CheckInvariants()
    {
        lock (_lock)
        {
            (long used, long large, int waiters) = (0, 0, 0);
            foreach (UseState state in _uses)
            {
                state.Large.CheckInvariants();
                Invariant.Holds(state.Large.Total <= state.Bytes);
                (used, large, waiters) = (used + state.Bytes, large + state.Large.Total, waiters + state.Queue.Count);
            }

            _small.CheckInvariants();
            Invariant.Holds(_overReleasedBytes == 0, $"reservations have released {_overReleasedBytes} bytes that they did not hold");
            Invariant.Holds(used == _usedBytes);
            Invariant.Holds(large + _small.Total == _usedBytes);
            Invariant.Holds(_small.Total <= SmallCallsBytes);
            Invariant.Holds(waiters == _waiters);
        }
    }

    internal bool TryGrow(MemoryReservation reservation, long bytes)
    {
        lock (_lock) return !reservation.IsDisposed && (bytes == 0 || TryTake(reservation, reservation.Bytes + bytes));
    }

    internal MemoryGrant Acquire(MemoryReservation reservation, long bytes, Action onGranted)
    {
        TryCancelWait(reservation);
        reservation.ReleaseAll();
        if (bytes > LargestOf(reservation.Use)) return MemoryGrant.TooLarge;
        lock (_lock)
        {
            if (reservation.IsDisposed) return MemoryGrant.Refused;
            if (TryTake(reservation, bytes)) return MemoryGrant.Granted;
            UseState state = StateOf(reservation.Use);
            if (!state.Queue.TryAdd(new MemoryWait(reservation, bytes, onGranted))) return MemoryGrant.Refused;
            state.Waits++;
            _waiters++;
            Block(reservation.Use, FitOf(reservation, bytes));
            return MemoryGrant.Queued;
        }
    }

    internal bool TryCancelWait(MemoryReservation reservation)
    {
        List<Action>? granted;
        lock (_lock)
        {
            if (!StateOf(reservation.Use).Queue.TryRemove(reservation)) return false;
            _waiters--;
            granted = ServeWaiters();
        }

        Announce(granted);
        return true;
    }

    /// <param name="change">Null releases all that the reservation holds.</param>
    internal void Adjust(MemoryReservation reservation, long? change)
    {
        List<Action>? granted;
        lock (_lock)
        {
            long bytes = change ?? -reservation.Bytes;
            if (reservation.IsDisposed || bytes == 0) return;
            long size = Math.Max(0, reservation.Bytes + bytes);
            _overReleasedBytes += size - (reservation.Bytes + bytes);
            Resize(reservation, size, isSmall: (reservation.IsSmall && bytes < 0) || FitsAsSmall(reservation, size));
            granted = _waiters > 0 ? ServeWaiters() : null;
        }

        Announce(granted);
    }

    /// <summary>Moves all bytes of a reservation to a new one of another owner. The caller then disposes of the old one.</summary>
    internal MemoryReservation Move(MemoryReservation from, ulong owner)
    {
        MemoryReservation to = Open(from.Use, owner);
        List<Action>? granted;
        lock (_lock)
        {
            (long bytes, bool isSmall) = (from.Bytes, from.IsSmall);
            Resize(from, 0, isSmall: false);
            Resize(to, bytes, isSmall);
            granted = _waiters > 0 ? ServeWaiters() : null;
        }

        Announce(granted);
        return to;
    }

    internal void Close(MemoryReservation reservation)
    {
        List<Action>? granted;
        lock (_lock)
        {
            bool mayUnblock = _waiters > 0 && (reservation.Bytes > 0 || reservation.Wait is not null);
            reservation.IsDisposed = true;
            if (StateOf(reservation.Use).Queue.TryRemove(reservation)) _waiters--;
            Resize(reservation, 0, isSmall: false);
            granted = mayUnblock ? ServeWaiters() : null;
        }

        Announce(granted);
    }

    private static void Announce(List<Action>? granted) => granted?.ForEach(static onGranted => onGranted());

    private UseState StateOf(MemoryUse use) => _uses[(int)use];

    private bool TryTake(MemoryReservation reservation, long size)
    {
        bool isSmall = FitsAsSmall(reservation, size);
        if (!isSmall && (StateOf(reservation.Use).IsBlocked || FitOf(reservation, size) != Fit.Fits)) return false;
        Resize(reservation, size, isSmall);
        return true;
    }

    /// <summary>An owner may fill at most half of what the others leave free.</summary>
    private bool FitsAsSmall(MemoryReservation reservation, long size)
    {
        long more = size - (reservation.IsSmall ? reservation.Bytes : 0);
        return size <= SmallBytes && _small.Of(reservation.Owner) + more <= SmallCallsBytes - _small.Total - more;
    }

    private Fit FitOf(MemoryReservation reservation, long size)
    {
        MemoryUse use = reservation.Use;
        OwnedBytes held = StateOf(use).Large;
        long own = reservation.IsSmall ? 0 : reservation.Bytes;
        long others = held.Total - own;
        long largest = LargestOf(use);
        if (held.Of(reservation.Owner) - own >= SharedBytes / 4) return Fit.OwnerIsFull;
        if (use != MemoryUse.Requests && size > largest - StateOf(MemoryUse.Requests).Large.Total) return Fit.NeedsRequestsToEnd;
        bool isUseFull = use == MemoryUse.Requests
            ? size > largest || (others + size > largest && others > held.Of(LastingOwner))
            : others >= SharedBytes / 2;
        if (isUseFull) return Fit.UseIsFull;
        long keptForPeers = Math.Max(0, PeersBytes - StateOf(MemoryUse.Peers).Large.Total);
        long free = Math.Max(0, SharedBytes + PeersBytes - keptForPeers - (_usedBytes - _small.Total));
        return size - own <= free + (use == MemoryUse.Peers ? keptForPeers : 0) ? Fit.Fits : Fit.PoolIsFull;
    }

    private void Resize(MemoryReservation reservation, long size, bool isSmall)
    {
        UseState state = StateOf(reservation.Use);
        (reservation.IsSmall ? _small : state.Large).Add(reservation.Owner, -reservation.Bytes);
        (isSmall ? _small : state.Large).Add(reservation.Owner, size);
        state.Bytes += size - reservation.Bytes;
        state.PeakBytes = Math.Max(state.PeakBytes, state.Bytes);
        _usedBytes += size - reservation.Bytes;
        _peakBytes = Math.Max(_peakBytes, _usedBytes);
        (reservation.Bytes, reservation.IsSmall) = (size, isSmall);
    }

    /// <summary>Returns the callbacks of the waiters that got their bytes. They must run outside the lock.</summary>
    private List<Action>? ServeWaiters()
    {
        List<Action>? granted = null;
        foreach (UseState state in _uses) state.IsBlocked = false;
        _isContended = false;
        for (MemoryUse use = MemoryUse.Peers; use >= MemoryUse.Requests; use--)
        {
            while (NextToServe(use) is var (reservation, bytes, onGranted))
            {
                StateOf(use).Queue.TryRemove(reservation, endsTurn: true);
                _waiters--;
                Resize(reservation, reservation.Bytes + bytes, isSmall: false);
                (granted ??= []).Add(onGranted);
            }
        }

        return granted;
    }

    /// <summary>Finds the first waiter that fits, unless one before it must not be passed.</summary>
    private MemoryWait? NextToServe(MemoryUse use)
    {
        UseState state = StateOf(use);
        if (state.Queue.Count == 0) return null;
        foreach (LinkedList<MemoryWait> ofOwner in state.Queue.Turns)
        {
            if (state.IsBlocked) break;
            foreach (MemoryWait wait in ofOwner)
            {
                Fit fit = FitOf(wait.Reservation, wait.Reservation.Bytes + wait.Bytes);
                if (fit == Fit.Fits) return wait;
                Block(use, fit);
                if (fit != Fit.NeedsRequestsToEnd) break;
            }
        }

        return null;
    }

    private void Block(MemoryUse use, Fit fit)
    {
        _isContended |= fit != Fit.OwnerIsFull;
        if (fit == Fit.UseIsFull) StateOf(use).IsBlocked = true;
        for (; fit == Fit.PoolIsFull && use >= MemoryUse.Requests; use--) StateOf(use).IsBlocked = true;
    }

    private sealed class UseState(int maxWaiters)
    {
        public MemoryQueue Queue { get; } = new(maxWaiters);

        /// <summary>What the use holds outside the part for small calls.</summary>
        public OwnedBytes Large { get; } = new();

        public long Bytes { get; set; }

        public long PeakBytes { get; set; }

        public long Waits { get; set; }

        /// <summary>Whether a waiter must be served before any other reservation of this use.</summary>
        public bool IsBlocked { get; set; }
    }
}

/// <param name="Waiters">The number of reservations in the queue now.</param>
/// <param name="Waits">The number of reservations that have ever been in the queue.</param>
public readonly record struct MemoryUsage(long Bytes, long PeakBytes, int Waiters, long Waits);
