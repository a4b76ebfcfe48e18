namespace RaftKv.TestSupport.Hosting;

/// <summary>What happened in a test, in order, across all its fakes.</summary>
public sealed class Trace
{
    private readonly List<string> _events = [];

    public IReadOnlyList<string> Events => _events;

    public void Add(string what) => _events.Add(what);

    public string[] Take()
    {
        string[] taken = [.. _events];
        _events.Clear();
        return taken;
    }
}
