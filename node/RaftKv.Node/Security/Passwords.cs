using System.Security.Cryptography;
using System.Text;
using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Node.Native;

namespace RaftKv.Node.Security;

/// <summary>
/// Hashes and checks passwords with bcrypt, as etcd does. That takes a tenth of a second, so callers wait in a <see cref="HashQueue"/>
/// until their deadline. Any thread. The methods throw <see cref="AccessRefusedException"/>.
/// </summary>
internal sealed class Passwords(HashQueue queue, bool allowsEmpty = false)
{
    /// <summary>bcrypt would ignore the rest.</summary>
    public const int MaxBytes = 72;

    private const string EmptyRefusal = "the password is empty, which only --allow-insecure empty-passwords permits";
    private const int Cost = 10;
    private const int MaxRemembered = 100_000;

    /// <summary>New passwords take their turns under this address, so an administrator does not wait behind a crowd of logins.</summary>
    private const string Administrators = "administrators";

    /// <summary>No password has it. Unknown users are checked against it, so that they take as long.</summary>
    private static readonly string s_noHash = $"$2a${Cost}${new string('.', 53)}";

    private readonly byte[] _key = RandomNumberGenerator.GetBytes(32);
    private readonly Lock _lock = new();
    private readonly LoginThrottle _throttle = new();

    /// <summary>The last login of each user that was right. etcd's Go client logs in again for each stream.</summary>
    private readonly Dictionary<ulong, (string Hash, byte[] Digest)> _right = [];

    /// <summary>Returns the password if a user may be given it. Null stands for no password.</summary>
    public string? CheckNew(string? password) => password is not null && IsRefusedAsEmpty(password)
        ? throw new AccessRefusedException(ErrorCode.BadArgument, AccessRefusal.Other, $"{EmptyRefusal}; a user without one needs --no-password")
        : password;

    public async Task<string> HashAsync(string password, long deadline, CancellationToken gone)
    {
        if (Encoding.UTF8.GetByteCount(password) is var bytes and > MaxBytes)
            throw new AccessRefusedException(ErrorCode.BadArgument, AccessRefusal.Other, $"the password has {bytes} bytes, the limit is {MaxBytes}");
        return await queue.RunAsync(
            Administrators, $"{Guid.NewGuid()}", () => BCrypt.Net.BCrypt.HashPassword(password, Cost), deadline, gone);
    }

    /// <param name="user">Null if none has the name.</param>
    public Task<bool> IsRightAsync(string name, UserRecord? user, string password, string address, long deadline, CancellationToken gone)
    {
        if (IsRefusedAsEmpty(password))
        {
            AccessRefusal refusal = user is { PasswordHash: "" } ? AccessRefusal.NoPassword : AccessRefusal.WrongPassword;
            throw new AccessRefusedException(ErrorCode.Unauthenticated, refusal, EmptyRefusal);
        }

        Login login = LoginOf(name, user, password, address);
        lock (_lock)
        {
            long now = BootClock.NowMicros;
            if (_throttle.IsPaused(now, address, login.Name))
                throw TooMany("too many logins under this name have failed; one a second is tried");
            bool? cached = CachedResultOf(login);
            if (cached == true)
            {
                _throttle.OnSucceeded(address, login.Name, wasQueued: false);
                return Task.FromResult(true);
            }

            // If the right password is cached, any delay or rejection reveals that this one is wrong, so the attempt always counts.
            bool isRevealed = cached == false;
#if MUTANTS
            isRevealed &= !Raft.Mutants.On(Raft.Mutant.FullHashQueueGivesFreeGuesses);
#endif
            bool hasRoom = queue.HasRoom(address) && _throttle.HasRoom(address, login.Name);
            if (hasRoom || isRevealed) _throttle.OnTried(now, address, login.Name, login.Id);
            if (isRevealed) _throttle.OnFailed(now, address, login.Name);
            if (!hasRoom) throw TooMany("too many passwords wait to be hashed");

            // This check comes after all rejections. Otherwise a rejected guesser could search for its neighbours' mistyped passwords.
            if (!_throttle.IsKnownWrong(address, login.Name, login.Id))
                return queue.RunAsync(address, login.Id, () => Check(login, hasCountedFailure: isRevealed), deadline, gone);
            if (!isRevealed) _throttle.OnFailed(now, address, login.Name);
            return Task.FromResult(false);
        }
    }

    /// <summary>A source of <see cref="SecurityAlarms"/>.</summary>
    public IEnumerable<SecurityAlarm> Look(AccessState state)
    {
        lock (_lock) return _throttle.Look(BootClock.NowMicros, state.Users.ContainsKey);
    }

    private static AccessRefusedException TooMany(string why) => new(ErrorCode.RateLimited, AccessRefusal.Other, why);

    /// <summary>bcrypt repeats a password with its closing zero byte, so any run of zero bytes has the hash of the empty password.</summary>
    private bool IsRefusedAsEmpty(string password) => !allowsEmpty && !password.AsSpan().ContainsAnyExcept('\0');

    private Login LoginOf(string name, UserRecord? user, string password, string address)
    {
        bool mayBeRight = user is { PasswordHash.Length: > 0 } && Encoding.UTF8.GetByteCount(password) <= MaxBytes;
        (string hash, string tried) = mayBeRight ? (user!.PasswordHash, password) : (s_noHash, "");
        name = name[..Math.Min(name.Length, AccessRules.MaxNameBytes)];
        byte[] digest = HMACSHA256.HashData(_key, Encoding.UTF8.GetBytes($"{name}\n{hash}\n{password}"));
        return new Login(address, name, mayBeRight ? user!.Id : null, hash, tried, digest);
    }

    /// <summary>Returns null unless the user's current password is cached. The caller must hold the lock.</summary>
    private bool? CachedResultOf(Login login) =>
        login.User is { } user && _right.TryGetValue(user, out var right) && right.Hash == login.Hash
            ? CryptographicOperations.FixedTimeEquals(right.Digest, login.Digest)
            : null;

    /// <summary>Runs in the login's turn. A login from another address may have cached the password since this one was queued.</summary>
    private bool Check(Login login, bool hasCountedFailure)
    {
        bool isRight;
        lock (_lock) isRight = CachedResultOf(login) == true;
        isRight = isRight || (BCrypt.Net.BCrypt.Verify(login.Password, login.Hash) && login.User is not null);
        lock (_lock)
        {
            if (!isRight)
            {
                _throttle.OnHashedWrong(login.Address, login.Name, login.Id);
                if (!hasCountedFailure) _throttle.OnFailed(BootClock.NowMicros, login.Address, login.Name);
                return false;
            }

            if (_right.Count == MaxRemembered) _right.Clear();
            _right[login.User!.Value] = (login.Hash, login.Digest);
            _throttle.OnSucceeded(login.Address, login.Name, wasQueued: true);
            return true;
        }
    }

    /// <param name="User">The user's id, or null if no password can be right.</param>
    /// <param name="Digest">An HMAC of the name, the hash and the password.</param>
    private sealed record Login(string Address, string Name, ulong? User, string Hash, string Password, byte[] Digest)
    {
        public string Id { get; } = Convert.ToHexString(Digest);
    }
}
