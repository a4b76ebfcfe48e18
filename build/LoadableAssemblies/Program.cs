// Prints the files of the assemblies that the given programs can load, one on a line. The container image leaves the others out.
//
//   LoadableAssemblies FOLDER PROGRAM.dll...
//
// An assembly can be loaded if a loadable one refers to it, or names one of its types in a text: "Type, Assembly".
using System.Reflection.Metadata;
using System.Reflection.Metadata.Ecma335;
using System.Reflection.PortableExecutable;

string folder = args[0];
SortedSet<string> loadable = new(args[1..], StringComparer.Ordinal);
Queue<string> unread = new(loadable);
while (unread.TryDequeue(out string? file))
{
    using PEReader reader = new(File.OpenRead(Path.Combine(folder, file)));
    foreach (string used in AssembliesNamedIn(reader.GetMetadataReader()).Select(name => $"{name}.dll"))
        if (File.Exists(Path.Combine(folder, used)) && loadable.Add(used)) unread.Enqueue(used);
}

foreach (string file in loadable) Console.WriteLine(file);

static IEnumerable<string> AssembliesNamedIn(MetadataReader metadata)
{
    foreach (AssemblyReferenceHandle reference in metadata.AssemblyReferences) yield return metadata.GetString(metadata.GetAssemblyReference(reference).Name);
    foreach (string text in Literals(metadata).Concat(TextsOnParameters(metadata)))
        if (TypeName.TryParse(text, out TypeName? type) && type.AssemblyName is { } assembly) yield return assembly.Name;
}

static IEnumerable<string> Literals(MetadataReader metadata)
{
    for (UserStringHandle text = metadata.GetNextHandle(default(UserStringHandle)); !text.IsNil; text = metadata.GetNextHandle(text))
        yield return metadata.GetUserString(text);
}

// [UnsafeAccessorType("Type, Assembly")] stands on parameters. An attribute's value is the number 1, then its arguments (ECMA-335 II.23.3).
static IEnumerable<string> TextsOnParameters(MetadataReader metadata)
{
    foreach (CustomAttribute attribute in metadata.CustomAttributes.Select(metadata.GetCustomAttribute))
    {
        if (attribute.Parent.Kind != HandleKind.Parameter) continue;
        BlobReader value = metadata.GetBlobReader(attribute.Value);
        if (value.Length > 4 && value.ReadUInt16() == 1 && value.TryReadCompressedInteger(out int length) && length <= value.RemainingBytes)
            yield return value.ReadUTF8(length);
    }
}
