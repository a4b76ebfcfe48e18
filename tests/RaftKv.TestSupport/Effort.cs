namespace RaftKv.TestSupport;

/// <summary>How much of a long search a test makes: all, but for <c>make test</c>, which sets <c>TEST_EFFORT=quarter</c>.</summary>
public static class Effort
{
    /// <param name="whole">Seeds or samples, or what so many of them must reach.</param>
    public static int Of(int whole) => Environment.GetEnvironmentVariable("TEST_EFFORT") == "quarter" ? whole / 4 : whole;
}
