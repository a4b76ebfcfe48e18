namespace RaftKv.Bench.Tests;

public sealed class QuantileTests
{
    [Theory]
    [InlineData(0.5, 3)]
    [InlineData(0.9, 5)]
    [InlineData(1, 5)]
    public void A_quantile_is_a_figure_that_was_measured(double share, double expected) =>
        Assert.Equal(expected, Quantile.Of([5, 1, 4, 2, 3], share));
}
