namespace RaftKv.Kv;

/// <summary>A Prepare or a Finish, parsed once. The shard must know before it begins the entry whether the step scans the store.</summary>
internal sealed class ParsedStep
{
    public ParsedStep(in KvRequest step)
    {
        // A prepared part needs a copy, or it would keep the whole frame in memory that its entry came in.
        Encoded = step.Operation == KvOperation.Prepare ? step.Value.ToArray() : step.Value;
        Part = TxnPart.Decode(Encoded);
        KvRequest inner = KvRequest.Decode(Part.Request);
        Write = new(step.Operation == KvOperation.Prepare ? inner : inner with { KeyAheadMillis = step.KeyAheadMillis });
    }

    public ReadOnlyMemory<byte> Encoded { get; }

    public TxnPart Part { get; }

    public ParsedWrite Write { get; }
}
