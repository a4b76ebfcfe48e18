namespace RaftKv.Controller;

/// <summary>What keeps a needed move from beginning.</summary>
internal enum Lack : byte
{
    None,

    /// <summary>Only the nodes' limits, or a target's back-off. This passes by itself.</summary>
    Turn,
    Node,
    Room,
    HealthyVoters,

    /// <summary>See <see cref="Board.AwaitsNewDisk"/>.</summary>
    NewDisk,
}

/// <summary>A move that a shard needs. Without <paramref name="From"/> it adds a voter.</summary>
internal sealed record Need(OperationReason Reason, BoardNode? From, BoardNode? To = null, Lack Lack = Lack.None)
{
    public bool HasNoTarget => Lack is Lack.Node or Lack.Room;
}
