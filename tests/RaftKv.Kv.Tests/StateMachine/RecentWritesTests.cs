namespace RaftKv.Kv.Tests.StateMachine;

public sealed class RecentWritesTests
{
    [Fact]
    public void Nearly_all_new_writes_are_known_to_be_new_and_no_repeated_one()
    {
        Random random = new(1);
        RecentWrites recent = new(words: 256);
        List<(WriteId Id, ulong Millis)> added = [];
        int known = 0;
        for (ulong now = 1_000; now < 11_000; now++)
        {
            (WriteId id, ulong millis) = (new WriteId(0, (ulong)random.NextInt64()), now - (ulong)random.Next(100));
            if (recent.IsSurelyNew(id, millis)) known++;
            recent.Add(id, millis);
            added.Add((id, millis));
            (id, millis) = added[random.Next(added.Count)];
            Assert.False(recent.IsSurelyNew(id, millis));
        }

        Assert.InRange(known, 9_800, 10_000);
    }

    [Fact]
    public void A_key_without_a_time_is_never_known_to_be_new() => Assert.False(new RecentWrites(1).IsSurelyNew(new WriteId(1, 1), 0));
}
