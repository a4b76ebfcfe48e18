using System.CommandLine;
using System.Text;
using RaftKv.Backup;
using RaftKv.Contracts;
using RaftKv.Shardctl.Native;
using RaftKv.Shardctl.Security;

namespace RaftKv.Shardctl.Backup;

/// <summary>The file, folder or prefix of S3 that a command line names, and the key of its files. Methods throw <see cref="CommandException"/>.</summary>
/// <param name="Location">As it can be given again from any working directory.</param>
/// <param name="File">The name in the store if one file is meant; null for a folder or prefix.</param>
internal sealed record BackupPlace(string Location, IBackupStore Store, string? File, byte[]? Key, S3Access? S3) : IDisposable
{
    private const string S3Scheme = "s3://", Extension = ".rkb";
    private const int KeyBytes = 32;

    public static readonly Option<string> KeyFile = new Option<string>("--key-file")
    {
        Description = $"File with the backup's encryption key: {KeyBytes} random bytes, either raw, in hex or in base64.",
        HelpName = "FILE",
    }.AsPath();

    public static readonly Option<string> ClusterId = new("--cluster")
    {
        Description = "The id of the cluster to select, if the location holds backups of several clusters.",
        HelpName = "ID",
    };

    private static readonly Option<string> s_endpoint =
        new("--s3-endpoint") { Description = "URL of an S3-compatible service other than AWS. [env: AWS_ENDPOINT_URL]", HelpName = "URL" };
    private static readonly Option<string> s_region = new("--s3-region") { Description = "The bucket's region. [env: AWS_REGION] [default: us-east-1]", HelpName = "NAME" };
    private static readonly Option<string> s_credentials = new Option<string>("--s3-credentials-file")
    {
        Description = "A file with aws_access_key_id and aws_secret_access_key. [env: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY]",
        HelpName = "FILE",
    }.AsPath();

    private static readonly Option<bool> s_instanceRole = new("--s3-instance-role") { Description = "Get credentials from this machine's EC2 metadata service." };

    public static IReadOnlyList<Option> Options { get; } = [KeyFile, s_endpoint, s_region, s_credentials, s_instanceRole];

    /// <summary>As it was typed.</summary>
    public string Shown => Store.PathOf(File ?? "");

    public static bool IsS3(string location) => location.StartsWith(S3Scheme, StringComparison.Ordinal);

    /// <summary>A name that ends with .rkb is a file, and so is one that exists as a file. Any other is a folder or prefix.</summary>
    /// <param name="known">The service that a plan has named, for options that are not given.</param>
    public static BackupPlace Of(ParseResult line, string location, (string? Endpoint, string? Region) known = default)
    {
        byte[]? key = line.GetValue(KeyFile) is { } keyFile ? ReadKey(keyFile) : null;
        if (IsS3(location)) return InS3(location, AccessOf(line, known), key);
        if (location.Contains("://", StringComparison.Ordinal)) throw Usage($"{location}: a backup is in a file, in a folder, or at {S3Scheme}BUCKET/PREFIX");
        GlobalOptions.Refuse(line, $"a backup outside {S3Scheme}", Options.Except([KeyFile]));
        if (Directory.Exists(location)) return new(Path.GetFullPath(location), new FolderStore(location), null, key, null);
        if (location == "-" || FileKind.IsSpecial(location)) throw Usage($"{location}: a backup needs a regular file, and no pipe or device");
        if (!System.IO.File.Exists(location) && !location.EndsWith(Extension, StringComparison.Ordinal))
            return new(Path.GetFullPath(location), new FolderStore(location), null, key, null);
        string path = new FileInfo(location) is { LinkTarget: not null } link ? link.ResolveLinkTarget(returnFinalTarget: true)!.FullName : location;
        return new(Path.GetFullPath(path), new FolderStore(Path.GetDirectoryName(path)!, Path.GetFileName(path)), Path.GetFileName(path), key, null);
    }

    /// <summary>Null if the option is not given.</summary>
    public static ulong? ClusterIn(ParseResult line) => line.GetValue(ClusterId) is not { } text ? null
        : HashRange.TryParseBound(text, out ulong id) ? id
        : throw Usage($"{ClusterId.Name} {text}: must be 16 hex digits, as 'shardctl backup list' shows them");

    /// <summary>Of each cluster, or of the one that is named. There is at least one.</summary>
    /// <param name="onUnreadable">See <see cref="BackupCatalog.Load"/>.</param>
    public IReadOnlyList<BackupCatalog> Catalogs(ulong? cluster, Action<BackupException>? onUnreadable = null)
    {
        IReadOnlyList<BackupCatalog> found = File is null ? BackupCatalog.Load(Store, Key, cluster, onUnreadable)
            : Store.List() is [var file] ? [BackupCatalog.Of(Store, file, Key)]
            : throw Usage($"{Shown}: there is no such file");
        if (found.Count > 0 && found[0].Cluster == (cluster ?? found[0].Cluster)) return found;
        if (cluster is { } id) throw Usage($"{Shown} has no backup of cluster {NodeIdentity.FormatId(id)}");
        if (S3 is null && !Directory.Exists(Location)) throw Usage($"{Shown}: there is no such file or folder");
        bool isOfCluster = HashRange.TryParseBound(Path.GetFileName(Location.TrimEnd('/')), out _);
        throw Usage($"{Shown} has no backup{(isOfCluster ? $"; name the folder above it, and the cluster with {ClusterId.Name}" : "")}");
    }

    /// <summary>Of the cluster that is named, or of the only one.</summary>
    public BackupCatalog Catalog(ulong? cluster, Action<BackupException>? onUnreadable = null) =>
        cluster is null && File is null && BackupCatalog.ClustersIn(Store) is { Count: > 1 } several
        ? throw Usage($"{Shown} has backups of the clusters {string.Join(", ", several.Select(NodeIdentity.FormatId))}: choose one with {ClusterId.Name}")
        : Catalogs(cluster, onUnreadable)[0];

    public void Dispose() => Store.Dispose();

    private static CommandException Usage(string message) => new(ExitCode.Usage, message);

    private static BackupPlace InS3(string location, S3Access access, byte[]? key)
    {
        string[] parts = location[S3Scheme.Length..].Split('/', StringSplitOptions.RemoveEmptyEntries);
        if (parts.Length == 0) throw Usage($"{location}: the bucket is missing, as in {S3Scheme}BUCKET/PREFIX");
        string? file = parts is [_, .., var last] && last.EndsWith(Extension, StringComparison.Ordinal) ? last : null;
        string prefix = string.Concat(parts[1..^(file is null ? 0 : 1)].Select(static part => part + "/"));
        return new(location, new S3Store(access, parts[0], prefix, file), file, key, access);
    }

    private static S3Access AccessOf(ParseResult line, (string? Endpoint, string? Region) known)
    {
        string? endpoint = line.GetValue(s_endpoint) ?? known.Endpoint ?? ClusterAccess.Variable("AWS_ENDPOINT_URL");
        if (endpoint is not null && !(Uri.TryCreate(endpoint, UriKind.Absolute, out Uri? url) && url.Scheme is "http" or "https"))
            throw Usage($"{s_endpoint.Name} {endpoint}: must be a URL like https://s3.example.org:9000");
        string region = line.GetValue(s_region) ?? known.Region ?? ClusterAccess.Variable("AWS_REGION") ?? "us-east-1";
        if (region.Length is 0 or > 63 || !region.All(static c => char.IsAsciiLetterOrDigit(c) || c == '-'))
            throw Usage($"{s_region.Name} {region}: must be a name like eu-central-1");
        string? file = line.GetValue(s_credentials);
        if (line.GetValue(s_instanceRole))
            return file is null ? new(endpoint, region, null) : throw Usage($"{s_credentials.Name} and {s_instanceRole.Name} exclude each other");
        string[][] lines = file is null ? [] : [.. Encoding.UTF8.GetString(ReadSmall(file)).Split('\n').Select(static text => text.Split('=', 2, StringSplitOptions.TrimEntries))];
        if (Setting("AWS_ACCESS_KEY_ID") is { } id && Setting("AWS_SECRET_ACCESS_KEY") is { } secret) return new(endpoint, region, (id, secret, Setting("AWS_SESSION_TOKEN")));
        throw Usage(file is not null ? $"{file} must have the lines aws_access_key_id=… and aws_secret_access_key=…"
            : $"S3 needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give {s_credentials.Name} or {s_instanceRole.Name}");

        string? Setting(string name) => file is null ? ClusterAccess.Variable(name)
            : lines.Where(pair => pair is [_, { Length: > 0 }] && pair[0].Trim('\uFEFF').Equals(name, StringComparison.OrdinalIgnoreCase)).ToArray() switch
            {
                [] => null,
                [var only] => only[1],
                _ => throw Usage($"{file} has several profiles; it must have only the one to use"),
            };
    }

    private static byte[] ReadKey(string path)
    {
        byte[] content = ReadSmall(path), key = new byte[KeyBytes];
        if (content.Length == KeyBytes) return content;
        string text = Encoding.UTF8.GetString(content).Trim();
        if (text.Length == 2 * KeyBytes && text.All(char.IsAsciiHexDigit)) return Convert.FromHexString(text);
        if (Convert.TryFromBase64String(text, key, out int length) && length == KeyBytes) return key;
        throw Usage($"{KeyFile.Name} {path}: a key has {KeyBytes} bytes, and this has {content.Length}; make one with: head -c {KeyBytes} /dev/urandom > {ShellWord.Quote(path + ".new")}");
    }

    private static byte[] ReadSmall(string path)
    {
        using FileStream file = InputFile.Open(path);
        byte[] content = new byte[64 * Limits.Kibi];
        int length = file.ReadAtLeast(content, content.Length, throwOnEndOfStream: false);
        return length < content.Length ? content[..length] : throw Usage($"{path} has {content.Length} bytes or more, and is no file of keys");
    }
}
