using RaftKv.MultiRaft.Wire;
using RaftKv.Raft;

namespace RaftKv.Kv.Tests.StateMachine;

/// <summary>
/// Replays recorded logs. The entries of a merge carry what another shard has exported, and a later release may export other pages. So
/// they cannot be generated from a seed, as those of <see cref="GoldenChainTests"/> are.
/// </summary>
/// <remarks>
/// <code>
/// shard u8 | final chain hash u64 | for each entry: feature level u8 | term u8 | stamp u64 | revision u64 | command (block)
/// </code>
/// </remarks>
public sealed class GoldenLogTests
{
    [Fact]
    public void Merges_lease_batches_and_reserved_lease_ids_leave_exactly_the_state_that_release_1_3_made_of_them()
    {
        Dictionary<string, byte[]> logs = GoldenHex.Load("logs-level-3.txt");
        Assert.NotEmpty(logs);
        Assert.All(logs.Keys, name => Replay(logs[name]));
    }

    private static void Replay(byte[] log)
    {
        ByteReader reader = new(log);
        using DrivenShard shard = new(id: reader.U8());
        ulong expected = reader.U64();
        while (reader.Remaining > 0)
        {
            (shard.Level, shard.Term, shard.Now) = (reader.U8(), new Term(reader.U8()), reader.U64());
            ulong revision = reader.U64();
            shard.Apply(reader.Block().ToArray(), revision);
        }

        Assert.Equal(expected, shard.Machine.Meta.ChainHash);
    }
}
