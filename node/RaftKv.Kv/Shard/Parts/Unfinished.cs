namespace RaftKv.Kv;

/// <summary>A part as its leader sees it.</summary>
/// <param name="Home">A hash of the shard that decides.</param>
/// <param name="Number">Of its Prepare. The transaction's revision is above it.</param>
/// <param name="Request">This shard's share of the transaction, encoded.</param>
public readonly record struct OpenPart(TxnId Id, ulong Home, uint PatienceMillis, ulong Number, ReadOnlyMemory<byte> Request);

/// <summary>What a shard's leader must bring to an end if nobody else does. Immutable, so that any thread may hold one.</summary>
/// <param name="DueLeases">With their spreads.</param>
public sealed record Unfinished(IReadOnlyList<OpenPart> Parts, IReadOnlyList<KeptDecision> Decisions, IReadOnlyList<LeaseTicket> DueLeases)
{
    private HashSet<TxnId>? _partIds;

    public static Unfinished Nothing { get; } = new([], [], []);

    /// <summary>A shard does not split while it has some.</summary>
    public bool HasTransactions => Parts.Count + Decisions.Count > 0;

    /// <summary>Tells whether the transaction holds locks in the shard. Only the STEP thread may call this.</summary>
    internal bool HasPart(TxnId id) => Parts.Count > 0 && (_partIds ??= [.. Parts.Select(static part => part.Id)]).Contains(id);
}
