using RaftKv.Contracts;
using RaftKv.MultiRaft.Wire;

namespace RaftKv.Backup;

/// <summary>Asks a question page by page. Hashes that an answer has not covered, as after a split, are asked for from the same cursor.</summary>
internal sealed class PageWalk(IBackupSource source, BackupQuestion first)
{
    private readonly Stack<BackupQuestion> _left = new([first]);

    /// <summary>Null after the last page.</summary>
    public async Task<BackupPage?> NextAsync()
    {
        if (!_left.TryPop(out BackupQuestion? asked)) return null;
        BackupPage page = await source.AskAsync(asked);
        if (page.Covered.Start != asked.Hashes.Start || !asked.Hashes.Contains(page.Covered))
            throw new MalformedException($"an answer for the hashes {page.Covered} to a question for {asked.Hashes}");
        if (page.Covered != asked.Hashes) _left.Push(asked with { Hashes = new HashRange(page.Covered.End, asked.Hashes.End) });
        if (!page.Next.IsEmpty) _left.Push(asked with { Hashes = page.Covered, Cursor = page.Next });
        return page;
    }
}
