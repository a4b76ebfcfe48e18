namespace RaftKv.Node.Storage;

/// <summary>Scratch files in the data directory. They have no names, so disposing this frees them all, and so does a crash.</summary>
/// <param name="spareBytes">What the disk can spare now. Writes throw <see cref="IOException"/> when that is used up.</param>
internal sealed class Spool(string directory, Func<long> spareBytes) : IDisposable
{
    private const int LookEveryBytes = 1024 * 1024;

    private readonly List<FileStream> _files = [];
    private long _unseenBytes;

    /// <summary>Of the files that are still open.</summary>
    public long Bytes => _files.Where(static file => file.CanRead).Sum(static file => file.Length);

    /// <summary>Throws <see cref="IOException"/>.</summary>
    public FileStream NewFile()
    {
        string path = Path.Combine(directory, "spool");
        _files.Add(new GuardedFile(path, this));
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

    private void Admit(int bytes)
    {
        if ((_unseenBytes += bytes) < LookEveryBytes) return;
        _unseenBytes = 0;
        if (spareBytes() < bytes) throw new IOException("its free space has reached the floor");
    }

    /// <summary>In a class derived from <see cref="FileStream"/>, writes of spans come here too.</summary>
    private sealed class GuardedFile(string path, Spool spool) : FileStream(path, FileMode.Create, FileAccess.ReadWrite, FileShare.None, bufferSize: 64 * 1024)
    {
        public override void Write(byte[] buffer, int offset, int count)
        {
            spool.Admit(count);
            base.Write(buffer, offset, count);
        }
    }
}
