using System.Buffers.Text;
using RaftKv.CommandLine.Native;
using RaftKv.Shardctl.Native;

namespace RaftKv.Shardctl.JsonLines;

/// <summary>
/// The file of an export. The keys go to FILE.partial, which replaces FILE only when it is complete and on the disk. So a failed export
/// leaves the last backup alone.
/// </summary>
internal sealed class ExportFile
{
    private const string PartialSuffix = ".partial";
    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    private readonly string _path;
    private readonly bool _isResumed;

    private ExportFile(string path, bool isResumed) => (_path, _isResumed) = (path, isResumed);

    public string PartialPath => _path + PartialSuffix;

    /// <summary>Whether a file with content stands there now, and the export begins anew.</summary>
    public bool ReplacesContent => !_isResumed && new FileInfo(_path) is { Exists: true, Length: > 0 };

    /// <summary>Whether a name stands for a device, a pipe or an open descriptor. These are written in place.</summary>
    public static bool IsStream(string name) => FileKind.IsSpecial(name) || Path.GetFullPath(name).Split('/') is ["", "proc", ..]
        or ["", "dev", "stderr" or "fd", ..];

    /// <summary>Changes nothing yet. Throws <see cref="CommandException"/> if the keys after the cursor would destroy earlier ones.</summary>
    /// <param name="cursor">Null for an export from the first key.</param>
    public static async Task<ExportFile> PlanAsync(string name, string? cursor)
    {
        FileInfo named = new(name);
        string path = named.LinkTarget is null ? name : named.ResolveLinkTarget(returnFinalTarget: true)!.FullName;
        ExportFile file = new(path, isResumed: cursor is not null && File.Exists(path + PartialSuffix));
        if (file._isResumed && await LastCursorAsync(file.PartialPath) is var last && last != cursor)
        {
            string how = last is null ? "does not end with a whole key; export again without --cursor" : $"resumes with --cursor {last}";
            throw new CommandException(ExitCode.Usage, $"--cursor {cursor}: {file.PartialPath} {how}");
        }

        if (cursor is null || !file.ReplacesContent) return file;
        throw new CommandException(
            ExitCode.Usage,
            $"--cursor {cursor}: there is no {file.PartialPath} to resume, and the later keys alone would replace {name}; "
            + $"name another file, or append with >>{ShellWord.Quote(name)}");
    }

    /// <summary>
    /// The part is locked against a second export. It gets the mode of the file that it will replace, or else is private.
    /// </summary>
    public FileStream Open()
    {
        // The rename would replace a file that its owner has protected from writes.
        if (File.Exists(_path)) File.OpenHandle(_path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite).Dispose();
        FileMode how = _isResumed ? FileMode.Append : FileMode.Create;
        FileStreamOptions options = new() { Mode = how, Access = FileAccess.Write, Share = PrivateFiles.Exclusive, BufferSize = 0 };
        if (OperatingSystem.IsWindows()) return new FileStream(PartialPath, options);

        // The part is private from its first moment, because whoever has opened a file can still read it after a change of its mode.
        options.UnixCreateMode = OwnerOnly;
        bool isNew = !File.Exists(PartialPath);
        FileStream part = new(PartialPath, options);
        UnixFileMode? mode = File.Exists(_path) ? File.GetUnixFileMode(_path) : isNew ? null : OwnerOnly;
        if (mode is { } wanted && wanted != File.GetUnixFileMode(part.SafeFileHandle)) File.SetUnixFileMode(part.SafeFileHandle, wanted);
        return part;
    }

    /// <param name="part">What <see cref="Open"/> has returned, still open.</param>
    public void Complete(FileStream part)
    {
        Durable.Sync(part);
        File.Move(PartialPath, _path, overwrite: true);
        Durable.SyncNameOf(_path);
    }

    /// <summary>Null if the last line is not a whole key.</summary>
    private static async Task<string?> LastCursorAsync(string path)
    {
        await using FileStream input = InputFile.Open(path);
        using LineReader lines = new(input);
        try
        {
            ReadOnlyMemory<byte> last = default;
            while (await lines.ReadAsync(CancellationToken.None) is { } line) last = lines.IsCutOff ? default : line;
            return Base64Url.EncodeToString(KeyLine.Parse(last).Key);
        }
        catch (FormatException)
        {
            return null;
        }
    }
}
