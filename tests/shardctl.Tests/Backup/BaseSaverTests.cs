using RaftKv.Backup;
using RaftKv.Contracts;
using RaftKv.Controller;
using RaftKv.Kv;
using RaftKv.MultiRaft.Wire;
using RaftKv.Shardctl.Backup;

namespace RaftKv.Shardctl.Tests.Backup;

/// <summary><c>--rate</c>, on a clock that only pauses and the source move.</summary>
public sealed class BaseSaverTests : IDisposable
{
    private const int Rate = 16 * Limits.Kibi, Pages = 12;

    private readonly BackupFolder _folder = new();
    private readonly JumpingTime _time = new();

    [Fact]
    public async Task A_base_reads_at_its_rate_in_pages_of_a_quarter_second()
    {
        Assert.Equal(Enumerable.Range(0, Pages).Select(page => page * 0.25), await SecondsOfPagesAsync(slowPage: null));
    }

    [Fact]
    public async Task Only_one_second_of_a_stall_is_made_up_for()
    {
        Assert.Equal([0, 0.25, 0.5, 60.5, 60.5, 60.5, 60.5, 60.75, 61, 61.25, 61.5, 61.75], await SecondsOfPagesAsync(slowPage: 2));
    }

    public void Dispose() => _folder.Dispose();

    /// <summary>When each page of keys was asked for.</summary>
    private async Task<List<double>> SecondsOfPagesAsync(int? slowPage)
    {
        Source source = new(_time, slowPage);
        using BackupPlace place = new(_folder.Root, new FolderStore(_folder.Root), null, null, null);
        SavedFile saved = await new BaseSaver(source, place, new ScanRate(Rate)) { Time = _time }.SaveAsync(cluster: 0, CancellationToken.None);
        Assert.Equal(Pages, saved.Index.Keys);
        return source.Seconds;
    }

    /// <summary>Each of its pages has one key, and just the bytes that were asked for.</summary>
    /// <param name="slowPage">This page takes a minute.</param>
    private sealed class Source(JumpingTime time, int? slowPage) : IBackupSource
    {
        public List<double> Seconds { get; } = [];

        public Task<BackupPage> AskAsync(BackupQuestion question)
        {
            ByteWriter records = new();
            if (question.Topic == BackupTopic.Keys) WriteKey(records, (int)question.MaxBytes);
            BackupNote[] notes = question.Topic switch
            {
                BackupTopic.Head =>
                [
                    new BackupNote.Settings(new SourceCluster(new ClusterSettings(3), AccessState.Empty)),
                    new BackupNote.Mark(new TimeMark(DateTimeOffset.UnixEpoch, ClusterPosition.At(1), IsShared: true, Shards: 1)),
                ],
                BackupTopic.Access => [new BackupNote.Users(AccessState.Empty)],
                _ => [],
            };
            foreach (BackupNote note in notes) BackupRecords.Write(records, note);
            byte[] next = question.Topic == BackupTopic.Keys && Seconds.Count < Pages ? [1] : [];
            return Task.FromResult(new BackupPage(1, records.WrittenMemory) { Covered = question.Hashes, Next = next });
        }

        private void WriteKey(ByteWriter records, int bytes)
        {
            KeyRecord key = new(new[] { (byte)Seconds.Count }, new byte[bytes], 1, 1, 1);
            BackupRecords.Write(records, key);
            int overhead = records.Length - bytes;
            records.Clear();
            BackupRecords.Write(records, key with { Value = key.Value[overhead..] });
            Seconds.Add(time.Passed.TotalSeconds);
            if (Seconds.Count - 1 == slowPage) time.Passed += TimeSpan.FromMinutes(1);
        }
    }
}
