namespace RaftKv.Checking.Histories;

/// <summary>A shard at one version of its range. In a history with merges, it has the same keys for as long as it answers.</summary>
internal readonly record struct Owner(ulong Shard, ulong Epoch)
{
    public static Owner Of(Position position) => new(position.Shard, position.Epoch);

    /// <summary>Returns the owners that have answered a call.</summary>
    public static IEnumerable<Owner> AllOf(ClientCall call) =>
        call.Results.Select(static result => result.Position).OfType<Position>().Select(Of).Distinct();
}
