using System.Diagnostics;
using CsCheck;
using RaftKv.Contracts.Admin;
using RaftKv.Node.Calls;
using RaftKv.Node.Security;

namespace RaftKv.Node.Tests.Security;

public sealed class RateTests
{
    private const long Second = TimeSpan.MicrosecondsPerSecond;

    [Fact]
    public void The_wait_ends_in_the_second_in_which_the_debt_is_paid() => Gen.Select(Gen.Long[1, 3_600], Gen.Long[1, 1_000]).Sample(
        static (count, perSecond) =>
        {
            Rate rate = new();
            rate.Take(now: 0, count, perSecond);
            long wait = rate.WaitSeconds(now: 0);
            Assert.Equal(count / perSecond, wait);
            Assert.True(rate.HasRoom(wait * Second));
            Assert.False(rate.HasRoom((wait - 1) * Second));
        });

    [Fact]
    public void Without_a_limit_on_writes_releases_are_bounded_only_during_a_debt_for_bytes()
    {
        Usage usage = new("user", new UserLimits { Bytes = 1 });
        Assert.Equal(1_000, Admitted());
        usage.OnServed(bytes: 1_000);
        Stopwatch watch = Stopwatch.StartNew();
        Assert.InRange(Admitted(), Usage.ReleasesInDebt, 2 + (Usage.ReleasesInDebt * (1 + watch.Elapsed.TotalSeconds)));

        int Admitted() => Enumerable.Range(0, 1_000).Count(_ => usage.ChargeRelease() is null);
    }
}
