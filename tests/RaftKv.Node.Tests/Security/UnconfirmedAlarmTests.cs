using RaftKv.Controller;
using RaftKv.Node.Services;

namespace RaftKv.Node.Tests.Security;

/// <summary>Node n3 has been down since a restore, so it has confirmed no state of users and roles.</summary>
public sealed class UnconfirmedAlarmTests
{
    private static readonly AccessState s_restored = AccessState.Empty.Reopened(1);
    private static readonly AccessState s_withUser = s_restored.With(new AccessRules(s_restored).AddUser("ann", ""));

    [Fact]
    public void A_restore_without_users_raises_no_alarm() => Assert.False(RaisesAlarm(s_restored));

    [Fact]
    public void A_restore_with_users_raises_the_alarm() => Assert.True(RaisesAlarm(s_withUser.Reopened(3)));

    [Fact]
    public void Deleting_the_last_user_raises_the_alarm() =>
        Assert.True(RaisesAlarm(s_withUser.With(new AccessRules(s_withUser).DeleteUser("ann"))));

    private static bool RaisesAlarm(AccessState state) => Users.UnconfirmedAlarmOf(state, ["n3"]) is not null;
}
