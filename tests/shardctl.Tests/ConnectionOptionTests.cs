using System.CommandLine;
using RaftKv.Shardctl.Security;
using RaftKv.Shardctl.Tests.Manual;

namespace RaftKv.Shardctl.Tests;

public sealed class ConnectionOptionTests
{
    [Fact]
    public void Every_command_that_takes_endpoints_also_takes_certificates() => Assert.Empty(
        from Command command in CommandReference.CommandsBelow(Program.Root)
        where command.Options.Contains(GlobalOptions.Endpoints) && !command.Options.Contains(ClusterAccess.TlsDirectory)
        select CommandTables.NameOf(command));
}
