namespace RaftKv.Bench.Streams;

/// <summary>Walks over the fields of a protobuf message without allocating. etcd's messages have only varints and bytes.</summary>
internal ref struct ProtoFields(ReadOnlySpan<byte> message)
{
    private const int Varint = 0;
    private const int Delimited = 2;
    private readonly ReadOnlySpan<byte> _message = message;
    private int _at;

    public int Number { get; private set; }

    /// <summary>The value of a varint, or the length of <see cref="Bytes"/>.</summary>
    public long Value { get; private set; }

    public readonly ReadOnlySpan<byte> Bytes => _message.Slice(_at - (int)Value, (int)Value);

    public bool MoveNext()
    {
        if (_at == _message.Length) return false;
        long tag = ReadVarint();
        (Number, Value) = ((int)(tag >> 3), ReadVarint());
        if ((tag & 7) == Varint) return true;
        if ((tag & 7) != Delimited || Value < 0 || Value > _message.Length - _at) throw new WireException("bad-message");
        _at += (int)Value;
        return true;
    }

    private long ReadVarint()
    {
        long value = 0;
        for (int shift = 0; _at < _message.Length; shift += 7)
        {
            byte next = _message[_at++];
            value |= (long)(next & 0x7F) << shift;
            if (next < 0x80) return value;
        }

        throw new WireException("bad-message");
    }
}
