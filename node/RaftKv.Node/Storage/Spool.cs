namespace RaftKv.Node.Storage;

/// <summary>Scratch files in the data directory. They have no names, so disposing this frees them all, and so does a crash.</summary>
internal sealed class Spool(string directory) : IDisposable
{
    private readonly List<FileStream> _files = [];

    /// <summary>Of the files that are still open.</summary>
    public long Bytes => _files.Where(static file => file.CanRead).Sum(static file => file.Length);

    /// <summary>Throws <see cref="IOException"/>.</summary>
    public FileStream NewFile()
    {
        string path = Path.Combine(directory, "spool");
        _files.Add(new FileStream(path, FileMode.Create, FileAccess.ReadWrite, FileShare.None, bufferSize: 64 * 1024));
        File.Delete(path);
        return _files[^1];
    }

    public void Dispose()
    {
        foreach (FileStream file in _files)
        {
            try
            {
                file.Dispose();
            }
            catch (IOException)
            {
                // Its buffer has met a full disk. It is closed all the same.
            }
        }
    }
}
