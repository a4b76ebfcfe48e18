using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Node.Native;

namespace RaftKv.Node.Security;

/// <summary>
/// Hashes and checks passwords with bcrypt, as etcd does. That takes a tenth of a second, so one thread does it, behind a short queue. Any
/// thread. The methods throw <see cref="AccessRefusedException"/>.
/// </summary>
internal sealed class Passwords(bool allowsEmpty = false) : IDisposable
{
    /// <summary>bcrypt would ignore the rest.</summary>
    public const int MaxBytes = 72;

    private const string EmptyRefusal = "the password is empty, which only --allow-insecure empty-passwords permits";
    private const int Cost = 10;
    private const int MaxWaiting = 32;
    private const int MaxRemembered = 100_000;

    /// <summary>No password has it. Unknown users are checked against it, so that they take as long.</summary>
    private static readonly string s_noHash = $"$2a${Cost}${new string('.', 53)}";

    private readonly byte[] _key = RandomNumberGenerator.GetBytes(32);
    private readonly BlockingCollection<Action> _queue = [];
    private readonly Lock _lock = new();
    private readonly LoginThrottle _throttle = new();
    private readonly List<string> _waitingAddresses = [];

    /// <summary>By user: an HMAC of name, hash and right password. etcd's Go client logs in again for each stream.</summary>
    private readonly Dictionary<ulong, byte[]> _right = [];

    /// <summary>By such an HMAC. The clients of one program all log in at once.</summary>
    private readonly Dictionary<string, Task<bool>> _checking = [];
    private Thread? _thread;

    /// <summary>Returns the password if a user may be given it. Null stands for no password.</summary>
    public string? CheckNew(string? password) => password is not null && IsRefusedAsEmpty(password)
        ? throw new AccessRefusedException(ErrorCode.BadArgument, AccessRefusal.Other, $"{EmptyRefusal}; a user without one needs --no-password")
        : password;

    public Task<string> HashAsync(string password, string address)
    {
        if (Encoding.UTF8.GetByteCount(password) is var bytes and > MaxBytes)
            throw new AccessRefusedException(ErrorCode.BadArgument, AccessRefusal.Other, $"the password has {bytes} bytes, the limit is {MaxBytes}");
        lock (_lock) return TryEnqueue(address, () => BCrypt.Net.BCrypt.HashPassword(password, Cost)) ?? throw QueueFull();
    }

    /// <param name="user">Null if none has the name.</param>
    public Task<bool> IsRightAsync(string name, UserRecord? user, string password, string address)
    {
        if (IsRefusedAsEmpty(password))
        {
            AccessRefusal refusal = user is { PasswordHash: "" } ? AccessRefusal.NoPassword : AccessRefusal.WrongPassword;
            throw new AccessRefusedException(ErrorCode.Unauthenticated, refusal, EmptyRefusal);
        }

        bool mayBeRight = user is { PasswordHash.Length: > 0 } && Encoding.UTF8.GetByteCount(password) <= MaxBytes;
        (string hash, string tried) = mayBeRight ? (user!.PasswordHash, password) : (s_noHash, "");
        name = name[..Math.Min(name.Length, AccessRules.MaxNameBytes)];
        byte[] digest = HMACSHA256.HashData(_key, Encoding.UTF8.GetBytes($"{name}\n{hash}\n{password}"));
        string id = Convert.ToHexString(digest);
        lock (_lock)
        {
            long now = BootClock.NowMicros;
            if (!_throttle.TryBegin(now, address, name))
                throw new AccessRefusedException(ErrorCode.RateLimited, AccessRefusal.Other, "too many logins under this name have failed; one a second is tried");
            byte[]? right = mayBeRight ? _right.GetValueOrDefault(user!.Id) : null;
            if (right is not null && CryptographicOperations.FixedTimeEquals(right, digest))
            {
                _throttle.OnSucceeded(address, name, wasHashed: false);
                return Task.FromResult(true);
            }

            if (_checking.TryGetValue(id, out Task<bool>? same)) return same;
            Task<bool>? check = TryEnqueue(address, Check);

            // If the right password is cached, even a rejection by the full queue reveals that this one is wrong, so the attempt counts.
            if (right is not null || check is not null) _throttle.OnTried(now, address, name);
            return _checking[id] = check ?? throw QueueFull();
        }

        bool Check()
        {
            bool isRight = BCrypt.Net.BCrypt.Verify(tried, hash) && mayBeRight;
            lock (_lock)
            {
                _checking.Remove(id);
                if (!isRight)
                {
                    _throttle.OnFailed(BootClock.NowMicros, address, name);
                    return false;
                }

                if (_right.Count == MaxRemembered) _right.Clear();
                _right[user!.Id] = digest;
                _throttle.OnSucceeded(address, name, wasHashed: true);
                return true;
            }
        }
    }

    /// <summary>A source of <see cref="SecurityAlarms"/>.</summary>
    public IEnumerable<SecurityAlarm> Look(AccessState state)
    {
        lock (_lock) return _throttle.Look(BootClock.NowMicros, state.Users.ContainsKey);
    }

    public void Dispose() => _queue.CompleteAdding();

    /// <summary>bcrypt repeats a password with its closing zero byte, so any run of zero bytes has the hash of the empty password.</summary>
    private bool IsRefusedAsEmpty(string password) => !allowsEmpty && !password.AsSpan().ContainsAnyExcept('\0');

    private AccessRefusedException QueueFull() =>
        new(ErrorCode.RateLimited, AccessRefusal.Other, $"{_waitingAddresses.Count} passwords wait to be hashed");

    /// <summary>Queues the work, or returns null if the queue has no slot for this address. The caller must hold the lock.</summary>
    private Task<T>? TryEnqueue<T>(string address, Func<T> work)
    {
        // An address gets a slot only while it holds fewer slots than are free, so a few addresses cannot take them all.
        if (_waitingAddresses.Count(one => one == address) >= MaxWaiting - _waitingAddresses.Count) return null;
        if (_thread is null) (_thread = FatalError.GuardedThread("PASSWORDS", Run)).Start();
        TaskCompletionSource<T> done = new(TaskCreationOptions.RunContinuationsAsynchronously);
        _waitingAddresses.Add(address);
        _queue.Add(() =>
        {
            T result = work();
            lock (_lock) _waitingAddresses.Remove(address);
            done.SetResult(result);
        });
        return done.Task;
    }

    private void Run()
    {
        foreach (Action work in _queue.GetConsumingEnumerable()) work();
    }
}
