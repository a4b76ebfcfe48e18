using System.Text.RegularExpressions;

namespace RaftKv.Repository.Tests;

/// <summary>
/// RaftKv.Kv is one project and one namespace in three folders. Each folder uses only those before it, so that requests can be read without the shard, and the shard without
/// routing. No compiler holds that, so this test does.
/// </summary>
public sealed partial class FolderOrderTests
{
    private const string Project = "node/RaftKv.Kv/";
    private static readonly string[] Folders = ["Requests", "Shard", "Routing", "Watching"];

    /// <summary>Paths and texts without comments and strings: both may name anything.</summary>
    private static readonly (string Path, string Text)[] Files =
        [.. Repository.TextFiles.Where(path => path.StartsWith(Project, StringComparison.Ordinal) && path.EndsWith(".cs", StringComparison.Ordinal)).Select(path => (path, NoCode().Replace(Repository.ReadText(path), " ")))];

    [Fact]
    public void Every_file_of_the_key_value_layer_is_in_one_of_its_folders() => Assert.Empty(Files.Where(file => FolderOf(file.Path) < 0).Select(file => file.Path));

    [Fact]
    public void A_folder_uses_no_type_of_a_folder_behind_it() => Assert.Empty(
        from declaring in Files
        from Match declared in TypeDeclaration().Matches(declaring.Text)
        let type = declared.Groups["name"].Value
        from user in Files
        where FolderOf(user.Path) < FolderOf(declaring.Path) && Regex.IsMatch(user.Text, $@"\b{type}\b")
        select $"{user.Path} uses {type} of {declaring.Path}");

    [Theory]
    [InlineData("public sealed record DiskSpace(long FreeBytes)", "DiskSpace")]
    [InlineData("internal readonly record struct KeyVersion(ulong Revision)", "KeyVersion")]
    [InlineData("internal enum RunStatus", "RunStatus")]
    public void A_declared_type_is_found(string line, string name) => Assert.Equal(name, TypeDeclaration().Match(line).Groups["name"].Value);

    private static int FolderOf(string path) => Array.IndexOf(Folders, path[Project.Length..].Split('/')[0]);

    /// <summary>Types within types are private to a file mostly; a name that two files use for such types would be a false alarm.</summary>
    [GeneratedRegex(@"^(public|internal)( static| sealed| abstract| readonly| partial)* (class|interface|enum|record struct|struct|record) (?<name>\w+)", RegexOptions.Multiline)]
    private static partial Regex TypeDeclaration();

    [GeneratedRegex(@"//[^\n]*|""(\\.|[^""\\\n])*""")]
    private static partial Regex NoCode();
}
