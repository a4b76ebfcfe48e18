namespace RaftKv.Simulator;

/// <content>The node's clock. It has an offset and a rate of its own, and a fault may change the rate.</content>
internal sealed partial class SimNode
{
    private readonly long _ownClockPerMille;
    private long _clockPerMille;
    private long _clockAt;
    private long _clockSince;

    /// <summary>As it was before each change of its rate, oldest first.</summary>
    private readonly List<(long Since, long At, long PerMille)> _formerClocks = [];

    /// <summary>This node's clock, in µs: it has an offset and a rate of its own.</summary>
    public long Now => _clockAt + (_world.Now - _clockSince) * _clockPerMille / 1000;

    /// <summary>What its clock showed at a time that is not in the future.</summary>
    public long ClockAt(long time)
    {
        (long since, long at, long perMille) = time >= _clockSince ? (_clockSince, _clockAt, _clockPerMille) : FormerClockAt(time);
        return at + (time - since) * perMille / 1000;
    }

    /// <summary>The latest time, to within a turn of its clock, at which its clock can have shown so little; 0 for what it never did.</summary>
    public long TimeWhenItsClockRead(long clock)
    {
        (long since, long at, long perMille) = clock >= _clockAt ? (_clockSince, _clockAt, _clockPerMille) : _formerClocks.FindLast(former => former.At <= clock);
        return perMille == 0 ? 0 : since + (clock - at) * 1000 / perMille;
    }

    /// <summary>The clock goes on from where it is at another rate, for a while. Nothing may depend on it but liveness.</summary>
    public void RunClockAt(long perMille, long forMicros)
    {
        SetClockRate(perMille);
        _world.After(forMicros, () => SetClockRate(_ownClockPerMille));
    }

    private (long Since, long At, long PerMille) FormerClockAt(long time)
    {
        for (int i = _formerClocks.Count - 1; i >= 0; i--)
            if (_formerClocks[i].Since <= time) return _formerClocks[i];
        return default;
    }

    private void SetClockRate(long perMille)
    {
        _formerClocks.Add((_clockSince, _clockAt, _clockPerMille));
        _clockAt = Now;
        _clockSince = _world.Now;
        _clockPerMille = perMille;
    }
}
