using RaftKv.Controller;
using RaftKv.Node.Security;

namespace RaftKv.Node.Tests.Security;

/// <summary>What slows down logins, and what does not. The hashes here have bcrypt's lowest cost.</summary>
public sealed class PasswordTests
{
    private const string Address = "192.0.2.1";
    private const long Second = 1_000_000;

    private static readonly string s_hash = BCrypt.Net.BCrypt.HashPassword("right", 4);

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task An_empty_password_and_one_of_zero_bytes_pass_only_as_an_exception(int length)
    {
        using Passwords strict = new(), lenient = new(allowsEmpty: true);
        UserRecord root = new(1, "root") { PasswordHash = BCrypt.Net.BCrypt.HashPassword("", 4) };
        string password = new('\0', length);
        Assert.True(await lenient.IsRightAsync(root.Name, root, lenient.CheckNew(password)!, Address));
        await Assert.ThrowsAsync<AccessRefusedException>(() => strict.IsRightAsync(root.Name, root, password, Address));
        Assert.Throws<AccessRefusedException>(() => strict.CheckNew(password));
    }

    [Fact]
    public async Task A_user_is_named_for_as_long_as_its_password_is_empty()
    {
        UserRecord open = new(4, "open") { PasswordHash = BCrypt.Net.BCrypt.HashPassword("", 4) };
        UserRecord[] others = [new(1, "alice") { PasswordHash = s_hash }, new(2, "bob"), new(3, "broken") { PasswordHash = "x" }];
        AccessState state = AccessState.Empty.With(new AccessChange(0, new()) { Users = [.. others, open] });
        EmptyPasswordScan scan = new();
        await Wait.UntilAsync("the alarm", () => Task.FromResult(scan.Look(state).Any()));
        Assert.StartsWith("users with an empty password: 'open';", Assert.Single(scan.Look(state)).Text, StringComparison.Ordinal);
        Assert.Empty(scan.Look(state.With(new AccessChange(1, new()) { Users = [open with { PasswordHash = s_hash }] })));
    }

    [Fact]
    public async Task A_login_that_finds_the_queue_full_has_not_failed_and_other_addresses_find_a_place()
    {
        using Passwords passwords = new();
        List<Task<bool>> admitted = [];
        foreach (string address in (string[])[Address, "192.0.2.2"])
        {
            for (int refusals = 0; refusals < 10;)
            {
                Exception? refusal = Record.Exception(() => admitted.Add(Login(address)));
                if (refusal is not null) Assert.EndsWith("passwords wait to be hashed", refusal.Message, StringComparison.Ordinal);
                refusals = refusal is null ? 0 : refusals + 1;
            }
        }

        admitted.Add(Login("192.0.2.3"));
        Assert.Empty(passwords.Look(AccessState.Empty));
        Assert.DoesNotContain(false, await Task.WhenAll(admitted));

        Task<bool> Login(string address)
        {
            UserRecord user = new((ulong)admitted.Count + 1, $"user-{admitted.Count}") { PasswordHash = s_hash };
            return passwords.IsRightAsync(user.Name, user, "right", address);
        }
    }

    [Fact]
    public async Task A_full_queue_gives_no_free_guesses_at_a_remembered_password()
    {
        using Passwords passwords = new();
        UserRecord alice = new(1, "alice") { PasswordHash = s_hash };
        Assert.True(await passwords.IsRightAsync(alice.Name, alice, "right", Address));
        List<string?> refusals = [];
        for (int guess = 0, junk = 0; guess < 6; guess++)
        {
            while (RefusalOf($"junk-{junk++}", null, "x") is null) continue;
            refusals.Add(RefusalOf(alice.Name, alice, $"guess-{guess}"));
        }

        Assert.Contains(refusals, refusal => refusal?.StartsWith("too many logins", StringComparison.Ordinal) == true);

        string? RefusalOf(string name, UserRecord? user, string password) =>
            Record.Exception(() => { _ = passwords.IsRightAsync(name, user, password, Address); })?.Message;
    }

    [Fact]
    public void Failures_slow_down_only_their_name_at_their_address_and_are_forgotten_after_a_minute()
    {
        LoginThrottle throttle = new();
        foreach (string name in Enumerable.Range(0, 100).Select(i => $"junk-{i}").Concat(Enumerable.Repeat("pat", 5))) Fail(name);
        Assert.False(throttle.TryBegin(Second - 1, Address, "pat"));
        Assert.True(throttle.TryBegin(0, Address, "sam"));
        Assert.True(throttle.TryBegin(0, "192.0.2.2", "pat"));
        Assert.Equal((true, false), (throttle.TryBegin(Second, Address, "pat"), throttle.TryBegin(Second, Address, "pat")));
        Assert.Equal($"10 or more logins from {Address} have failed within a minute", Assert.Single(throttle.Look(Second, name => name == "pat")).Text);

        Assert.Empty(throttle.Look(62 * Second, name => name == "pat"));
        Assert.Equal((true, true), (throttle.TryBegin(62 * Second, Address, "pat"), throttle.TryBegin(62 * Second, Address, "pat")));

        void Fail(string name)
        {
            Assert.True(throttle.TryBegin(0, Address, name));
            throttle.OnTried(0, Address, name);
            throttle.OnFailed(0, Address, name);
        }
    }
}
