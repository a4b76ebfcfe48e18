using System.Buffers;
using System.CommandLine;
using System.Text;
using RaftKv.Backup;
using RaftKv.Client;
using RaftKv.Contracts;
using RaftKv.MultiRaft.Ports;
using RaftKv.Shardctl.Offline;
using RaftKv.Shardctl.Restore;

namespace RaftKv.Shardctl.JsonLines;

/// <summary><c>shardctl export [FILE]</c>: writes keys, values and ttls as JSON lines, which <c>import</c> reads.</summary>
internal static class ExportVerb
{
    public const string StandardStream = "-";

    /// <summary>So many bytes are gathered before they are written.</summary>
    private const int ChunkBytes = 256 * 1024;

    private static readonly Option<string?> s_directory = new Option<string?>("--data-dir")
    {
        Description = "Export from the data directory of a stopped node, without modifying it. "
            + "Exits with 5 if the node lacks some hash ranges.",
        HelpName = "DIR",
    }.AsPath();

    private static readonly Option<bool> s_uncommitted = new("--with-uncommitted")
    {
        Description = "With --data-dir, also apply Raft log entries that are not known to be committed.",
    };

    private static readonly Option<ulong> s_revision =
        KeyArgument.Revision("--revision", "Export the keys as they were at this revision. Fails once that revision is compacted.");

    private static readonly Option<string?> s_cluster = new("--cluster-identity")
    {
        Description = "Fail if the cluster was replaced since an interrupted export printed this identity with its cursor.",
        HelpName = "IDENTITY",
    };

    private static readonly Option<string?> s_backup = new Option<string?>("--from")
    {
        Description = "Export from a backup or an etcd snapshot instead of a cluster. "
            + "This sorts the changes in the temporary directory, and cannot resume with --cursor.",
        HelpName = "BACKUP",
    }.AsPath();

    private static readonly Option<bool> s_leases = new("--with-leases")
    {
        Description = "Record each key's lease, so that 'import' attaches the key to it again. --revision and --from imply this.",
    };

    public static Command Create()
    {
        Argument<string> file = new Argument<string>("file")
        {
            Description = "The output file, or '-' for standard output, which is the default. "
                + "The export is written to FILE.partial, which replaces FILE once it is complete.",
            Arity = ArgumentArity.ZeroOrOne, // The list of commands would show a default value as if it were the command's.
        }.AsPath();
        Option<bool> endMark = new("--end-mark")
        {
            Description = "Append the trailer line {\"complete\":true} to a complete export, for 'import --require-end-mark'.",
        };
        KeyRange range = new();
        Command command = new("export", "Export keys and values as JSON Lines, one key per line. 'import' reads this format.")
        {
            file, endMark, s_leases, s_revision, s_cluster, s_directory, s_uncommitted, s_backup,
        };
        foreach (Option option in RestoreSources.ChoosingOptions) command.Options.Add(option);
        range.AddTo(command);
        command.SetAction((result, _) =>
            RunAsync(result.Screen, result, result.GetValue(file) ?? StandardStream, range, result.GetValue(endMark)));
        return command;
    }

    private static async Task<int> RunAsync(Screen screen, ParseResult result, string name, KeyRange range, bool hasEndMark)
    {
        if (Directory.Exists(name)) throw new CommandException(ExitCode.Usage, $"{name} is a directory");
        if (name == "/dev/stdout") name = StandardStream; // Otherwise the summary would stand among the keys.
        ListQuery query = range.Read(result);
        bool isJson = GlobalOptions.IsJson(result);
        bool isStandardOutput = name == StandardStream;
        (string? directory, bool takesUncommitted) = (result.GetValue(s_directory), result.GetValue(s_uncommitted));
        (string? backup, ulong? pinned) = (result.GetValue(s_backup), result.GetValue(s_revision) is > 0 and var given ? given : null);
        RefuseOptionsOfOtherSources(result, range, query);
        bool isLive = directory is null && backup is null;
        bool keepsLeases = result.GetValue(s_leases) || pinned is not null || backup is not null;
        IReadOnlyList<ClientEndpoint> endpoints = isLive ? GlobalOptions.EndpointsOf(result) : [];
        ExportFile? file = isStandardOutput || ExportFile.IsStream(name) ? null : await ExportFile.PlanAsync(name, query.Cursor);
        bool replacesContent = file is { ReplacesContent: true };
        using RaftKvClient? client = isLive ? KeyArgument.ConnectForLongWork(result, endpoints) : null;
        using StoppedKeys? stopped = directory is null ? null : await (isStandardOutput ? Open(_ => { }) : screen.WithSpinnerAsync("export", Open));
        using BackupKeys? saved = backup is null ? null : await BackupKeys.OpenAsync(result, backup, query);
        query = query with
        {
            Revision = pinned,
            Cluster = result.GetValue(s_cluster),
            IsSnapshot = isLive && pinned is null && query is { Cursor: null, Consistency: ReadConsistency.Linearizable },
            WithLeases = true,
        };
        using StopSignals signals = new();
        // Where the keys themselves are on the screen, nothing may be drawn among them.
        Task<Export> exporting = isStandardOutput ? Work(_ => { }) : screen.WithSpinnerAsync("export", Work);
        Export export = await exporting;

        // As in "export | head", where nobody misses the rest. If a write still waits, .NET's console lets nobody say anything.
        if (export.IsAbandoned) return ExitCode.Error;
        TextWriter summary = isStandardOutput ? screen.Error : screen.Out;
        if (isJson) summary.WriteLine(OutputJson.Write(export.Describe() with { Directory = stopped?.Gaps }, OutputJson.OfKey.CopyOutput));
        if (export.Failure is { } failure) throw export.Cursor is null || saved is not null ? failure : Stopped(failure);
        if (replacesContent && export.Progress.Keys == 0) screen.Complain($"warning: no key was found, and what {name} held is replaced");
        if (export.DroppedLeases > 0)
            screen.Complain($"warning: keys with a lease that an import will make permanent: {export.DroppedLeases}; see {s_leases.Name}");
        string point = export.Revision is { } revision ? $", all at revision {revision}" : "";
        if (!isJson) summary.WriteLine($"{export.Progress}{point}{(saved?.Time is { } at ? $", as of {RestorePoint.Show(at)}" : "")}");
        return stopped is null ? ExitCode.Ok : Tell(screen, stopped.Gaps, takesUncommitted);

        Task<StoppedKeys> Open(Action<string> say) => Task.Run(() => StoppedKeys.Open(directory!, takesUncommitted, say));

        IAsyncEnumerable<ListItem> List(ListQuery asked, CancellationToken stop) =>
            client?.ListAsync(asked, stop) ?? (saved?.List(stop) ?? stopped!.List(asked, stop)).ToAsyncEnumerable();

        async Task<Export> Work(Action<string> say)
        {
            Export export = new(new KeyProgress(screen, say, TimeProvider.System), screen, name, file, hasEndMark, keepsLeases);
            try
            {
                await signals.WaitForAsync(export.RunAsync(List, query, endpoints, signals.Stop));
            }
            catch (OperationCanceledException) when (signals.Stop.IsCancellationRequested)
            {
                export.Abandon();
            }

            return export;
        }

        CommandException Stopped(CommandException failure)
        {
            string place = file is null ? "" : $" to {file.PartialPath}, and {name} is unchanged";
            string options = $"{(isStandardOutput ? "" : " " + ShellWord.Quote(name))}{range.Typed(result)}{(hasEndMark ? " --end-mark" : "")}";
            if (keepsLeases) options += pinned is null ? $" {s_leases.Name}" : $" {s_revision.Name} {pinned}";
            if (export.Cluster is { } cluster) options += $" {s_cluster.Name} {ShellWord.Quote(cluster)}";
            if (directory is not null) options += $" --data-dir {ShellWord.Quote(directory)}{(takesUncommitted ? " --with-uncommitted" : "")}";
            return new CommandException(
                failure.ExitCode, $"{failure.Message}; {export.Progress.KeysAre} written{place}; resume with: export{options} --cursor {export.Cursor}");
        }
    }

    /// <summary>The keys come from a cluster, from a data directory or from a backup. Each source has options of its own.</summary>
    private static void RefuseOptionsOfOtherSources(ParseResult result, KeyRange range, ListQuery query)
    {
        Option[] ofCluster = [GlobalOptions.Endpoints, range.Consistency, s_revision, s_cluster];
        if (result.GetValue(s_backup) is null) GlobalOptions.Refuse(result, "export without --from", RestoreSources.ChoosingOptions);
        else GlobalOptions.Refuse(result, "export --from", [.. ofCluster, s_directory, range.Cursor]);
        if (result.GetValue(s_directory) is null) GlobalOptions.Refuse(result, "export without --data-dir", s_uncommitted);
        else GlobalOptions.Refuse(result, "export --data-dir", ofCluster);
        if (query.Consistency == ReadConsistency.Stale) GlobalOptions.Refuse(result, "a stale export", s_revision);
    }

    /// <summary>Says what the directory could not give, and returns the exit code.</summary>
    private static int Tell(Screen screen, DirectoryGaps gaps, bool hasUncommitted)
    {
        if (gaps.UncommittedEntries > 0)
        {
            screen.Complain($"warning: entries that the raft log does not know as committed: {gaps.UncommittedEntries}; " + (hasUncommitted
                ? "they are applied, although some may never have been acknowledged"
                : "they are left out, although some may have been acknowledged; --with-uncommitted applies them"));
        }

        if (gaps.UndecidedParts > 0) screen.Complain($"warning: undecided parts of transactions over shards: {gaps.UndecidedParts}; their writes are left out");
        foreach (string damage in gaps.Damaged) screen.Complain($"warning: {damage}");
        if (gaps.Lacking.Length == 0) return ExitCode.Ok;
        string ranges = string.Join(", ", gaps.Lacking.Select(range => $"[{range.Start}, {range.End})"));
        screen.Complain($"the directory lacks the keys of the hashes {ranges}; export another node for them");
        return ExitCode.Unhealthy;
    }

    private delegate IAsyncEnumerable<ListItem> KeySource(ListQuery query, CancellationToken stop);

    /// <summary>One export: what it has written, and why it ended early if it did.</summary>
    /// <param name="file">Null if <paramref name="name"/> is standard output or another stream.</param>
    private sealed class Export(KeyProgress progress, Screen screen, string name, ExportFile? file, bool hasEndMark, bool keepsLeases)
    {
        private readonly ArrayBufferWriter<byte> _waiting = new(ChunkBytes * 2);
        private FileStream? _opened;
        private string? _waitingCursor;
        private int _waitingKeys;
        private long _waitingBytes;

        public KeyProgress Progress => progress;

        /// <summary>After the last key that was written; null if none was.</summary>
        public string? Cursor { get; private set; }

        /// <summary>At which all keys were read; null if there is none.</summary>
        public ulong? Revision { get; private set; }

        /// <summary>The identity of the cluster that the keys came from; null if their source has named none.</summary>
        public string? Cluster { get; private set; }

        /// <summary>How many keys have a lease and were written without it.</summary>
        public long DroppedLeases { get; private set; }

        public CommandException? Failure { get; private set; }

        public bool IsAbandoned { get; private set; }

        /// <summary>It was stopped while its output took nothing.</summary>
        public void Abandon() => IsAbandoned = true;

        public CopyOutput Describe()
        {
            CopyOutput output = new(progress.Keys, progress.Bytes, Math.Round(progress.Elapsed.TotalSeconds, 3), null, null) { Revision = Revision };
            return Failure is null || Cursor is null ? output : output with { Cursor = Cursor, PartialFile = file?.PartialPath };
        }

        public async Task RunAsync(KeySource source, ListQuery query, IReadOnlyList<ClientEndpoint> endpoints, CancellationToken stop)
        {
            try
            {
                Failure = await CopyAsync(source, query, endpoints, stop);
                if (IsAbandoned) return;
                if (Failure is null && hasEndMark) _waiting.Write(EndMark.Line);
                // An export that has got no key opens nothing, so it leaves the part of an earlier one alone too.
                if (Failure is null || _waitingKeys > 0) await FlushAsync();
                if (Failure is null) file?.Complete(_opened!);
            }
            finally
            {
                if (_opened is not null) await _opened.DisposeAsync();
            }
        }

        /// <summary>Returns why it has ended early, or null.</summary>
        private async Task<CommandException?> CopyAsync(
            KeySource source, ListQuery query, IReadOnlyList<ClientEndpoint> endpoints, CancellationToken stop)
        {
            try
            {
                await foreach (ListItem item in source(query with { Cluster = Cluster ?? query.Cluster }, stop))
                {
                    // A ttl below a second is 0 here, and 0 would be none.
                    KeyLine line = new(item.Key, item.Value!, item.Ttl is { } ttl ? Math.Max(1, (long)ttl.TotalSeconds) : null);
                    if (keepsLeases) line = line with { Lease = item.Lease };
                    else if (item.Lease is not null) DroppedLeases++;
                    line.Write(_waiting);
                    (Revision, Cluster) = (query.IsSnapshot || query.Revision is not null ? item.ListRevision : null, item.Cluster);
                    string cursor = CursorText.Format(item.Key, revision: null);
                    (_waitingKeys, _waitingBytes, _waitingCursor) = (_waitingKeys + 1, _waitingBytes + line.Bytes, cursor);
                    if (_waiting.WrittenCount < ChunkBytes) continue;
                    await FlushAsync();
                    if (IsAbandoned) break;
                }

                return null;
            }
            catch (ListFailedException failure) when (query.WithLeases && failure.Error.Code == ErrorCode.UnknownParameter.Code)
            {
                if (keepsLeases) screen.Complain("warning: a node before release 1.3 lists no leases, so leased keys may become permanent");
                ListQuery rest = query with { Cursor = _waitingCursor ?? query.Cursor, Revision = Revision ?? query.Revision };
                return await CopyAsync(source, rest with { WithLeases = false }, endpoints, stop);
            }
            catch (ListFailedException failure) when (query.IsSnapshot && MayGoOnWithoutSnapshot(failure.Error))
            {
                if (Revision is not null) screen.Complain($"warning: revision {Revision} cannot be read any more ({failure.Error.Code}), so later keys are as they are now");
                Revision = null;
                ListQuery rest = query with { IsSnapshot = false, IsScan = true, Revision = null, Cursor = _waitingCursor };
                return await CopyAsync(source, rest, endpoints, stop);
            }
            catch (ListFailedException failure)
            {
                CommandException refusal = Outcomes.Failure(RequestOutcome.Rejected, failure.Error, "export", endpoints);
                if (failure.Error.Code == ErrorCode.ClusterReplaced.Code) Cursor = _waitingCursor = null; // The other keys are gone.
                if (query.Revision is not { } lost || failure.Error.Code != ErrorCode.RevisionCompacted.Code) return refusal;
                Cursor = _waitingCursor = null; // No resumed export could read that revision either.
                return new(refusal.ExitCode, $"{refusal.Message}; a backup may have it: export --from BACKUP --to-revision {lost}");
            }
            catch (Exception failure) when (failure is StoreFailedException or BackupException)
            {
                return new CommandException(ExitCode.Error, failure.Message);
            }
            catch (OperationCanceledException) when (stop.IsCancellationRequested)
            {
                return new CommandException(ExitCode.Error, "stopped");
            }
        }

        /// <summary>
        /// History may have gone, shards may count by themselves, or a node may be of an older release. Before the first key, the controller
        /// may be what has no leader.
        /// </summary>
        private bool MayGoOnWithoutSnapshot(RequestError error) => (_waitingCursor is null && error.Code == ErrorCode.NoLeader.Code) || Array.Exists(
            [ErrorCode.RevisionCompacted, ErrorCode.SpansShards, ErrorCode.UnknownParameter, ErrorCode.UpgradeUnfinished], known => known.Code == error.Code);

        private async Task FlushAsync()
        {
            Stream output = name == StandardStream ? screen.Bytes : _opened ??= Open();
            await output.WriteAsync(file is null && screen.IsTerminal
                ? Encoding.UTF8.GetBytes(TerminalText.EscapeLines(Encoding.UTF8.GetString(_waiting.WrittenSpan)))
                : _waiting.WrittenMemory);
            await output.FlushAsync();
            IsAbandoned = _waitingKeys > 0 && name == StandardStream && screen.IsAbandoned;
            _waiting.ResetWrittenCount();
            progress.Add(_waitingKeys, _waitingBytes);
            (_waitingKeys, _waitingBytes, Cursor) = (0, 0, _waitingCursor ?? Cursor);
        }

        private FileStream Open()
        {
            try
            {
                return file?.Open() ?? new FileStream(name, FileMode.Create, FileAccess.Write, FileShare.Read, bufferSize: 0);
            }
            catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
            {
                throw new CommandException(ExitCode.Usage, $"{name}: {exception.Message}");
            }
        }
    }
}
