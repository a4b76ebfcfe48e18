using RaftKv.Contracts;
using RaftKv.Contracts.Admin;
using RaftKv.Controller;
using RaftKv.MultiRaft;
using RaftKv.Node.Calls;
using RaftKv.Node.Cluster;
using RaftKv.Node.Native;
using RaftKv.Node.Security;

namespace RaftKv.Node.Services;

/// <summary>Shows and changes users, roles and authentication, for both APIs. Every method throws <see cref="ApiException"/>.</summary>
/// <remarks>
/// Reads come from this node's copy of the permissions. A change is given as a function on <see cref="AccessRules"/>, which validates it
/// against the newest state and returns the change to commit in the controller, or null if nothing would change. The call then waits for
/// all nodes to have the change, and its answer names those that have not confirmed it. <c>access.Check</c> and <c>access.Demand</c> both
/// authorize the caller, but <c>Demand</c> counts nothing against the user's limits, and audits only a refusal.
/// </remarks>
internal sealed class Users(
    AccessClient cluster,
    ControllerClient controller,
    PeerPorts peerPorts,
    Access access,
    Passwords passwords,
    IssuerKeys issuerKeys,
    Tokens tokens,
    NodeTls tls,
    Audit audit
) : IDisposable
{
    /// <summary>The part of a call's time that is kept for sending its answer.</summary>
    private const long MarginMicros = 100_000;

    /// <summary>Lets one change run at a time, because changes that are decided on the same state would invalidate each other.</summary>
    private readonly SemaphoreSlim _turn = new(1);

    private long NowMillis => tokens.Clock.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Whether authentication is on, and the auth revision. Reading them needs no permission.</summary>
    public (bool IsEnabled, ulong Revision) Status
    {
        get
        {
            AccessSettings settings = access.State.Settings;
            return (settings.IsEnabled, settings.Revision);
        }
    }

    /// <summary>Returns all users, roles and settings. The caller must be an administrator.</summary>
    public AccessState StateFor(in Caller caller)
    {
        access.Check(caller, AccessAction.Administer);
        return access.State;
    }

    /// <summary>Tells callers who they are: their name, their kind of credential and their roles.</summary>
    public CallerInfo Describe(in Caller caller)
    {
        access.Check(caller, AccessAction.Describe);
        UserRecord? user = caller.Identity.Grants?.User;
        string? certified = caller.Identity.Origin?.Certificate?.CommonName;
        CredentialKind kind =
            user is not null ? caller.Identity.Kind
            : certified is null ? CredentialKind.None
            : CredentialKind.Certificate;
        return new CallerInfo(user is not null, user?.Name ?? certified, AdminJson.WordOf(kind), [.. user?.Roles ?? []]);
    }

    /// <summary>Users may read themselves.</summary>
    public UserRecord User(in Caller caller, string name) => Read(caller, own => own.Name == name, rules => rules.User(name));

    /// <summary>Users may read their own roles.</summary>
    public RoleRecord Role(in Caller caller, string name) => Read(caller, own => own.Roles.Contains(name), rules => rules.Role(name));

    /// <param name="password">Null if the user is to have no password.</param>
    public async Task<AccessChanged> AddUserAsync(Caller caller, string name, string? password)
    {
        string hash = await HashAsync(caller, password);
        return await ChangeAsync(caller, $"add the user {Shown(name)}", rules =>
        {
            AccessChange change = rules.AddUser(name, hash); // The checks that etcd makes too come before our own.
            passwords.CheckNew(password);
            return change;
        });
    }

    /// <param name="keepsNoPassword">If true, a user who has no password is not given one, as in etcd.</param>
    public async Task<AccessChanged> ChangeUserAsync(Caller caller, string name, UserRequest change, bool keepsNoPassword = false)
    {
        // A null password stays as it is, and an empty one removes the password. Only others are hashed.
        string? hash = change.Password is { Length: > 0 } password ? await HashAsync(caller, password) : change.Password;
        if (hash is { Length: > 0 })
            Decide(access.State, _ => passwords.CheckNew(change.Password));
        if (change.Limits is { Leases: > 0 })
            await ExpectVersionAsync(caller, Feature.LeaseLimits.Version, "limits of leases");
        long? keepsOldUntil = await EndOfOldPasswordAsync(caller, change);
        string?[] changedFields =
        [
            hash is null ? null : "password",
            change.Audit is null ? null : "audit",
            change.Binding is null ? null : "binding",
            change.Limits is null ? null : "limits",
        ];
        return await ChangeAsync(caller, $"change {string.Join(", ", changedFields.OfType<string>())} of the user {Shown(name)}", rules =>
            rules.ChangeUser(
                name,
                keepsNoPassword && rules.User(name).PasswordHash.Length == 0 ? "" : hash,
                change.Audit,
                change.Binding,
                change.Limits,
                keepsOldUntil
            )
        );
    }

    public Task<AccessChanged> DeleteUserAsync(Caller caller, string name) =>
        ChangeAsync(caller, $"delete the user {Shown(name)}", rules => rules.DeleteUser(name));

    public Task<AccessChanged> GrantRoleAsync(Caller caller, string name, string role) =>
        ChangeAsync(caller, $"grant the role {Shown(role)} to {Shown(name)}", rules => rules.GrantRole(name, role));

    public Task<AccessChanged> RevokeRoleAsync(Caller caller, string name, string role) =>
        ChangeAsync(caller, $"revoke the role {Shown(role)} from {Shown(name)}", rules => rules.RevokeRole(name, role));

    public Task<AccessChanged> AddRoleAsync(Caller caller, string name) =>
        ChangeAsync(caller, $"add the role {Shown(name)}", rules => rules.AddRole(name));

    public Task<AccessChanged> DeleteRoleAsync(Caller caller, string name) =>
        ChangeAsync(caller, $"delete the role {Shown(name)}", rules => rules.DeleteRole(name));

    public Task<AccessChanged> GrantKeysAsync(Caller caller, string role, KeyRight right) =>
        ChangeAsync(caller, $"let the role {Shown(role)} {Audit.TextOf(right.Rights, right.Keys)}", rules => rules.GrantKeys(role, right));

    public Task<AccessChanged> RevokeKeysAsync(Caller caller, string role, KeyRight right) =>
        ChangeAsync(caller, $"no longer let the role {Shown(role)} {Audit.TextOf(Rights.ReadWrite, right.Keys)}", rules =>
            rules.RevokeKeys(role, right.Key, right.End)
        );

    /// <summary>Enables authentication. All nodes must be up, because a node that missed the change would stay open to everybody.</summary>
    public async Task<AccessChanged> EnableAsync(Caller caller)
    {
        access.Demand(caller, AccessAction.Administer);

        // Look for nodes that are down, and then for "open" nodes, whose peer port other hosts can reach without TLS.
        IReadOnlyList<string> silent = await cluster.SilentAsync();
        string[] open = [];
        if (silent.Count == 0)
            (open, silent) = await peerPorts.AskAsync(Math.Max(1, caller.RemainingMillis / 2));
        string? obstacle = null;
        if (open.Length > 0)
        {
            obstacle =
                $"whoever reaches the peer port of {string.Join(", ", open)} would bypass all permissions; "
                + "start the nodes with --tls-dir, or confirm with --allow-insecure plain-peers "
                + "(with etcd's flags: https peer URLs, or RAFTKV_ALLOW_INSECURE=plain-peers)";
        }
        else if (silent.Count > 0)
        {
            obstacle = $"every node must be up, and nothing is heard from {string.Join(", ", silent)}; start or remove them";
        }

        // An obstacle matters only if there is something to change.
        return await ChangeAsync(caller, "enable authentication", rules =>
        {
            AccessChange? change = rules.Enable(Tokens.NewKey(), tls.AllowsPlainPeers);
            return change is null || obstacle is null ? change : throw Refused(obstacle);
        });
    }

    public Task<AccessChanged> DisableAsync(Caller caller) =>
        ChangeAsync(caller, "disable authentication", static rules => rules.Disable());

    public Task<AccessChanged> RotateKeyAsync(Caller caller) =>
        ChangeAsync(caller, "rotate the key of the tokens", rules => rules.RotateKey(Tokens.NewKey(), tls.AllowsPlainPeers));

    /// <summary>
    /// Creates the key that signs login tokens if there is none, as after a restore or a recovery. Every node tries to, and the first
    /// change wins.
    /// </summary>
    public Task MakeMissingKeyAsync(CancellationToken stopping)
    {
        return BackgroundWork.RetryWhileAsync(
            () => !stopping.IsCancellationRequested && access.State.Settings.LacksKey,
            timeoutMillis =>
            {
                long deadline = BootClock.DeadlineIn(timeoutMillis);
                return CommitAsync(Caller.OfNode(deadline), MakeKey, deadline);
            }
        );

        AccessChange? MakeKey(AccessRules rules) =>
            access.State.Settings.LacksKey ? rules.RotateKey(Tokens.NewKey(), tls.AllowsPlainPeers) : null;
    }

    /// <summary>
    /// Replaces the token key whenever a node leaves the cluster, because that node's disk still holds the key. Every node tries to, and
    /// the first change wins.
    /// </summary>
    public async Task FollowMembersAsync(ulong ownDisk, CancellationToken stopping)
    {
        const int WaitMillis = 3_600_000;
        while (!stopping.IsCancellationRequested)
        {
            await controller.TryAwaitAsync(IsDue, BootClock.DeadlineIn(WaitMillis), stopping);
            await BackgroundWork.RetryWhileAsync(IsDue, timeoutMillis =>
            {
                long deadline = BootClock.DeadlineIn(timeoutMillis);
                return CommitAsync(Caller.OfNode(deadline), Follow, deadline);
            });
        }

        bool IsDue() => !stopping.IsCancellationRequested && KeyHistory.IsOutdated(access.State.Settings, controller.State, ownDisk);

        AccessChange? Follow(AccessRules rules) => rules.FollowMembers(ownDisk, tokens.Retire, Tokens.NewKey(), tls.AllowsPlainPeers);
    }

    /// <summary>
    /// Forgets former passwords when their time is up. A former password is one that stays valid for a while after it was changed. Every
    /// node tries to, and the first change wins.
    /// </summary>
    public async Task EndFormerPasswordsAsync(CancellationToken stopping)
    {
        AccessState? seen = null;
        long nextEnd = 0;
        while (!stopping.IsCancellationRequested)
        {
            await BackgroundWork.RetryWhileAsync(IsDue, timeoutMillis =>
            {
                long deadline = BootClock.DeadlineIn(timeoutMillis);
                return CommitAsync(Caller.OfNode(deadline), rules => rules.EndFormerPasswords(NowMillis), deadline);
            });
            await Task.Delay(TimeSpan.FromSeconds(1), stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        bool IsDue()
        {
            AccessState state = access.State;
            if (!ReferenceEquals(state, seen))
                nextEnd = state.Users.Values.Min(static user => user.Former?.UntilMillis) ?? long.MaxValue;
            seen = state;
            return !stopping.IsCancellationRequested && nextEnd <= NowMillis;
        }
    }

    public Task<AccessChanged> SetMaxAgeAsync(Caller caller, long millis) =>
        ChangeAsync(caller, $"set the maximum age of permissions to {millis} ms", rules => rules.SetMaxAge(millis));

    /// <summary>
    /// Sets or removes the OIDC issuer. An issuer that cannot be read only causes a warning, because it may be set up after the cluster.
    /// </summary>
    public async Task<AccessChanged> SetOidcAsync(Caller caller, OidcIssuer? oidc)
    {
        long deadline = caller.Deadline - MarginMicros;
        AccessChanged changed = await ChangeAsync(
            caller,
            oidc is null ? "take no OIDC tokens" : $"take the OIDC tokens of {Shown(oidc.Issuer)}",
            rules => rules.SetOidc(oidc)
        );
        if (oidc is null)
            return changed;

        try
        {
            TimeSpan wait = TimeSpan.FromMicroseconds(Math.Max(0, deadline - BootClock.NowMicros) / 2);
            string? failure = await issuerKeys.RefreshAsync(oidc.Issuer).WaitAsync(wait);
            return failure is null ? changed : changed with { Warnings = [failure] };
        }
        catch (TimeoutException)
        {
            return changed with { Warnings = [$"the OIDC issuer {oidc.Issuer} has not answered yet; see 'shardctl status'"] };
        }
    }

    public Task<AccessChanged> SetRevokedAsync(Caller caller, string keyId, bool isRevoked) =>
        ChangeAsync(caller, $"{(isRevoked ? "revoke" : "restore")} the certificates of the key {Shown(keyId)}", rules =>
        {
            if (isRevoked && caller.Identity.Origin?.Certificate?.KeyId == keyId)
                throw Refused("this is the caller's own certificate; use another one to revoke it");
            if (isRevoked && tls.Peer?.Own.KeyId == keyId)
                throw Refused("this is the certificate of the node that was asked; give it a new one, or ask another node");
            return rules.SetRevoked(keyId, isRevoked);
        });

    /// <summary>Returns the current alarms about permissions and the token key, for <see cref="SecurityAlarms"/>.</summary>
    public IEnumerable<SecurityAlarm> Look()
    {
        if (UnconfirmedAlarmOf(access.State, cluster.Unconfirmed) is { } unconfirmed)
            yield return unconfirmed;
        if (access.State.Settings.IsKeyExposed && !tls.AllowsPlainPeers)
            yield return new(
                SecurityAlarm.ExposedKey,
                "the key of the tokens may have crossed a plain link; run 'shardctl auth rotate-key'"
            );
    }

    public void Dispose() => _turn.Dispose();

    /// <summary>Returns the alarm about the nodes that have not confirmed this state, or null if they can have missed nothing.</summary>
    internal static SecurityAlarm? UnconfirmedAlarmOf(AccessState state, IReadOnlyList<string> nodes)
    {
        // A restore gives the state a new version even if the cluster has never had users.
        if (nodes.Count == 0 || state is { Users.IsEmpty: true, LastChanges.IsEmpty: true })
            return null;
        string text =
            $"{string.Join(", ", nodes)} may still use old permissions: the last change of users and roles is not confirmed there";
        return new(SecurityAlarm.UnconfirmedRights, text);
    }

    private static string Shown(string? name) => AccessRules.Shown(name ?? "");

    private static ApiException Refused(string why) => new(ErrorCode.ChangeRefused, why);

    /// <summary>Runs a function on the rules of this state, and turns a refusal into an <see cref="ApiException"/>.</summary>
    private T Decide<T>(AccessState state, Func<AccessRules, T> decide)
    {
        try
        {
            return decide(new AccessRules(state, controller.State));
        }
        catch (AccessRefusedException refused)
        {
            throw ApiException.Of(refused);
        }
    }

    /// <summary>Reads a user or a role. Only an administrator may, unless <paramref name="isOwn"/> accepts the calling user.</summary>
    private T Read<T>(in Caller caller, Func<UserRecord, bool> isOwn, Func<AccessRules, T> read)
    {
        Grants? grants = access.Demand(caller, AccessAction.Describe);
        bool readsOwnRecord = grants is not null && isOwn(grants.User);
        access.Check(caller, readsOwnRecord ? AccessAction.Describe : AccessAction.Administer);
        return Decide(access.State, read);
    }

    /// <summary>Authorizes the caller and hashes the password. An empty result stands for no password.</summary>
    private async Task<string> HashAsync(Caller caller, string? password)
    {
        access.Demand(caller, AccessAction.Administer);
        if (password is null)
            return "";

        // WhenAny waits without throwing, so that a refusal is thrown inside Decide, which translates it.
        Task<string> hashed = await Task.WhenAny([passwords.HashAsync(password, caller.Deadline, caller.Gone)]);
        return Decide(access.State, _ => hashed.GetAwaiter().GetResult());
    }

    /// <summary>Commits a change, audits it, and waits for the other nodes to save it.</summary>
    private async Task<AccessChanged> ChangeAsync(Caller caller, string what, Func<AccessRules, AccessChange?> decide)
    {
        string? user = access.Demand(caller, AccessAction.Administer)?.User.Name;
        long deadline = caller.Deadline - MarginMicros;
        try
        {
            AccessState state = await CommitAsync(caller, decide, deadline);
            audit.OnChange(caller.Identity, user, what, failure: null);
            return new AccessChanged(state.Settings.Revision, await cluster.SpreadAsync(state.Number, deadline));
        }
        catch (ApiException failure)
        {
            audit.OnChange(caller.Identity, user, what, failure.Error);
            throw;
        }
    }

    /// <summary>Returns the Unix time until which the old password counts, or null if it ends at once.</summary>
    private async Task<long?> EndOfOldPasswordAsync(Caller caller, UserRequest change)
    {
        const long MaxMillis = 90 * TimeSpan.MillisecondsPerDay;
        if (change.KeepOldMillis is not { } millis || millis == 0)
            return null;
        if (millis is < 0 or > MaxMillis)
            throw new ApiException(ErrorCode.BadArgument, $"keepOldMillis is {millis}, and must be from 0 to {MaxMillis} (90 days)");
        if (change.Password is not { Length: > 0 })
            throw new ApiException(ErrorCode.BadArgument, "keepOldMillis needs a new password");
        await ExpectVersionAsync(caller, Feature.FormerPasswords.Version, "former passwords");
        return NowMillis + millis;
    }

    /// <summary>Throws unless the cluster has been upgraded to the version that a feature needs.</summary>
    private async Task ExpectVersionAsync(Caller caller, byte version, string feature)
    {
        if (controller.State.Version >= version)
            return;
        access.Demand(caller, AccessAction.Administer);
        if (!await controller.HasVersionAsync(version, caller.RemainingMillis / 2))
            throw ApiException.TooEarly(controller.State, feature);
    }

    /// <summary>
    /// Decides a change on the newest state and commits it. If another change comes first, it decides again. Returns the resulting state,
    /// which is the current one if <paramref name="decide"/> returns null. The caller's permission is checked against the state that the
    /// change is decided on.
    /// </summary>
    private async Task<AccessState> CommitAsync(Caller caller, Func<AccessRules, AccessChange?> decide, long deadline)
    {
        // A call that changes nothing succeeds even if the cluster's version has no users yet.
        if (controller.State.Version < Feature.Users.Version && Decide(access.State, decide) is null)
            return access.State;
        await ExpectVersionAsync(caller, Feature.Users.Version, "users");

        if (!await _turn.WaitAsync(TimeSpan.FromMicroseconds(Math.Max(0, deadline - BootClock.NowMicros)), caller.Gone))
            throw new ApiException(ErrorCode.Deadline, "earlier changes of permissions have taken all the time");
        try
        {
            while (true)
            {
                if (!await cluster.RefreshAsync(deadline))
                    throw new ApiException(ErrorCode.NoLeader, "the controller has not answered, and permissions cannot change without it");
                AccessState state = access.State;
                access.Demand(caller, AccessAction.Administer);
                if (Decide(state, decide) is not { } change)
                    return state;
                AccessOutcome outcome = await cluster.ChangeAsync(change, deadline);
                if (outcome == AccessOutcome.Applied)
                    return state.With(change);
                if (outcome == AccessOutcome.Unknown)
                    throw new ApiException(ErrorCode.OutcomeUnknown, "the controller has not confirmed the change; it may yet take effect");
            }
        }
        finally
        {
            _turn.Release();
        }
    }
}
