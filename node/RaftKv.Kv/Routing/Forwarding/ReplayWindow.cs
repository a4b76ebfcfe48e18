using RaftKv.Raft;

namespace RaftKv.Kv;

/// <summary>
/// A sliding window over the numbers of one peer's forwarded requests. It accepts each number at most once, and none that has fallen out of
/// the window, so a duplicated or delayed frame is never appended twice.
/// </summary>
internal sealed class ReplayWindow
{
    private const int Width = 65_536;
    private readonly ulong[] _taken = new ulong[Width / 64];
    private ulong _highest;

    /// <summary>Accepts a number, which must be at least 1. Returns false if it was accepted before or is too old to tell.</summary>
    public bool TryTake(ulong number)
    {
        Invariant.Holds(number > 0);
        if (number <= _highest && _highest - number >= Width) return false;
        if (number > _highest) SlideTo(number);
        ref ulong word = ref _taken[number % Width / 64];
        ulong bit = 1UL << (int)(number % 64);
        if ((word & bit) != 0) return false;
        word |= bit;
        return true;
    }

    private void SlideTo(ulong number)
    {
        if (number - _highest >= Width) Array.Clear(_taken);
        else
            for (ulong passed = number; passed > _highest; passed--) _taken[passed % Width / 64] &= ~(1UL << (int)(passed % 64));
        _highest = number;
    }
}
