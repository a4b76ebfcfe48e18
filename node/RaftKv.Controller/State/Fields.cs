using RaftKv.MultiRaft.Wire;

namespace RaftKv.Controller;

/// <summary>Ids and epochs in the controller's formats. Reading throws <see cref="MalformedException"/>.</summary>
internal static class Fields
{
    public static NodeId Node(this ref ByteReader reader) => new(reader.U64());

    public static GroupId Group(this ref ByteReader reader) => new(reader.U64());

    public static void Epoch(this ByteWriter writer, ShardEpoch epoch)
    {
        writer.U64(epoch.Version);
        writer.U64(epoch.ConfVersion);
    }

    public static ShardEpoch Epoch(this ref ByteReader reader) => new(reader.U64(), reader.U64());
}
