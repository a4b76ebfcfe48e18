using System.Security.Cryptography;
using Amazon.Runtime;
using RaftKv.Backup;
using RaftKv.Contracts;
using RaftKv.Shardctl.Backup;

namespace RaftKv.Shardctl.Tests.Backup;

/// <summary>Uploads, downloads and retries against a mock. The pauses between retries take no real time.</summary>
public sealed class S3StoreTests : IAsyncLifetime
{
    private const string Name = "one.rkb";
    private readonly JumpingTime _time = new();
    private readonly List<string> _warnings = [];
    private FakeS3 _s3 = null!;

    public async ValueTask InitializeAsync() => _s3 = await FakeS3.StartAsync();

    [Theory]
    [InlineData(long.MaxValue)]
    [InlineData(0)]
    public void Parts_have_a_digest_and_equal_sizes_and_outlast_throttling(long maxBytesInMemory)
    {
        using S3Store store = NewStore();
        store.MaxPartBytesInMemory = maxBytesInMemory;
        byte[] content = RandomNumberGenerator.GetBytes((32 * Limits.Mebi) + 5);
        int refusals = 2;
        _s3.Rule = request => request.Query.GetValueOrDefault("partNumber") == "3" && refusals-- > 0 ? new(503, "SlowDown") : null;
        Save(store, content);

        Assert.True(content.AsSpan().SequenceEqual(_s3.Objects[Name]));
        Assert.Equal(
            [16 * Limits.Mebi, 16 * Limits.Mebi, 5, 5, 5],
            _s3.Seen.Where(one => one.Method == "PUT").OrderBy(one => one.Query["partNumber"]).Select(one => one.Body.Length)
        );
        Assert.Equal(["s3://backups/one.rkb: refused (SlowDown); retrying for up to 5 minutes"], _warnings);
    }

    [Fact]
    public void A_part_is_sent_in_the_background_and_its_failure_prevents_the_commit()
    {
        using S3Store store = NewStore();
        using ManualResetEventSlim written = new();
        _s3.Rule = request =>
            request.Query.GetValueOrDefault("partNumber") == "1" && written.Wait(Wait.Limit) ? new(403, "AccessDenied") : null;
        using IBackupUpload upload = store.Create(() => Name);
        upload.Write(new byte[(16 * Limits.Mebi) + 5]);
        written.Set();
        Assert.Throws<IOException>(upload.Commit);
        Assert.Throws<IOException>(upload.Commit);
        Assert.Empty(_s3.Objects);
    }

    /// <summary>Each page that a backup has in flight writes once more, and must not repeat the five minutes of retries.</summary>
    [Fact]
    public void An_upload_that_could_not_begin_is_not_tried_again()
    {
        using S3Store store = NewStore();
        Assert.Empty(store.List());
        _s3.Rule = _ =>
        {
            // Slow answers keep the attempts few, because the AWS SDK pauses in real time within each.
            _time.Passed += TimeSpan.FromMinutes(2);
            return new(503, "SlowDown");
        };
        using IBackupUpload upload = store.Create(() => Name);
        Assert.Throws<IOException>(() => upload.Write(new byte[16 * Limits.Mebi]));
        int requests = _s3.Seen.Count;
        Assert.Throws<IOException>(() => upload.Write([1]));
        Assert.Throws<IOException>(upload.Commit);
        Assert.Equal(requests, _s3.Seen.Count);
    }

    [Fact]
    public void Parts_are_equal_for_78_GiB_and_ten_thousand_of_them_hold_nearly_3_TiB()
    {
        long[] sizes = [.. Enumerable.Range(0, 10_000).Select(part => (long)S3Store.PartBytes(part))];
        Assert.Equal((78L, 3_062L), (sizes.TakeWhile(size => size == sizes[0]).Sum() / Limits.Gibi, sizes.Sum() / Limits.Gibi));
    }

    [Fact]
    public void A_download_that_is_cut_resumes_where_it_ended()
    {
        using S3Store store = NewStore();
        (_s3.Objects[Name], int cuts, byte[] read) = (RandomNumberGenerator.GetBytes(2_000), 2, new byte[1_000]);
        _s3.Rule = _ => cuts-- > 0 ? FakeS3.Cut : null;
        store.Read(Name, 100, read);
        Assert.Equal(_s3.Objects[Name][100..1_100], read);
        Assert.Equal(["bytes=100-1099", "bytes=600-1099", "bytes=850-1099"], _s3.Seen.Select(one => one["Range"]));
    }

    [Fact]
    public void A_listing_that_is_cut_is_retried()
    {
        using S3Store store = NewStore();
        Save(store, [1, 2, 3]);
        int cuts = 2;
        _s3.Rule = _ => cuts-- > 0 ? FakeS3.Cut : null;
        Assert.Equal([new StoredFile(Name, 3)], store.List());
    }

    [Fact]
    public void Retries_last_five_minutes_and_warn_twice_a_minute()
    {
        S3Retries retries = new(_time) { OnWarning = _warnings.Add };
        retries.Run(() => 0);
        Assert.Throws<IOException>(() => retries.Run<int>(() => throw new IOException("reset")));
        Assert.InRange(_time.Passed.TotalSeconds, 300, 310);
        Assert.InRange(_warnings.Count, 8, 10);
    }

    [Fact]
    public void A_service_that_was_never_reached_is_not_waited_for()
    {
        Assert.Throws<IOException>(() => new S3Retries(_time).Run<int>(() => throw new IOException("connection refused")));
        Assert.Equal(TimeSpan.Zero, _time.Passed);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void An_upload_that_is_gone_counts_if_its_object_exists(bool exists)
    {
        using S3Store store = NewStore(only: null);
        string name = BackupName.Make(cluster: 7, after: null, ClusterPosition.At(9), DateTimeOffset.UnixEpoch);
        using IBackupUpload upload = store.Create(() => name);
        upload.Write(new byte[16 * Limits.Mebi]);
        if (exists)
            _s3.Objects[name] = [];
        _s3.Rule = request => request.Method == "POST" ? new(404, "NoSuchUpload") : null;
        Assert.Equal(exists, Record.Exception(upload.Commit) is null);
    }

    [Fact]
    public void A_refusal_is_not_retried()
    {
        using S3Store store = NewStore();
        Assert.Empty(store.List());
        Assert.Throws<FileNotFoundException>(() => store.Read(Name, 0, new byte[1]));
        _s3.Rule = _ => new(403, "AccessDenied");
        Assert.EndsWith("refused (AccessDenied)", Assert.Throws<IOException>(() => Save(store, [1])).Message, StringComparison.Ordinal);
        Assert.Equal(TimeSpan.Zero, _time.Passed);
    }

    [Fact]
    public void A_stop_ends_the_retries_and_the_outcome_is_called_unknown()
    {
        using S3Store store = NewStore();
        store.Retries.Stop = new CancellationToken(canceled: true);
        Save(store, [1]);
        _s3.Rule = _ => new(500, "InternalError");
        string message = Assert.Throws<IOException>(() => Save(store, [2])).Message;
        Assert.Equal("s3://backups/one.rkb: refused (InternalError); it is unknown whether the object was written", message);
        Assert.Equal(TimeSpan.Zero, _time.Passed);
    }

    [Fact]
    public void Each_request_uses_the_newest_complete_credentials_of_the_file()
    {
        using BackupFolder folder = new();
        Renew("first");
        using S3Store store = NewStore(S3Credentials.FromFile(folder["credentials"]));
        store.List();
        File.WriteAllText(folder["credentials"], "");
        store.List();

        // The token expires before the file is renewed.
        _s3.Rule = request => request.SessionToken == "first" ? new(400, "ExpiredToken") : null;
        store.Retries.OnWarning = _ => Renew("second");
        store.List();
        Assert.Equal(["first", "first"], _s3.Seen.Take(2).Select(one => one.SessionToken));
        Assert.Equal("second", _s3.Seen.Last().SessionToken);

        void Renew(string token) =>
            File.WriteAllText(
                folder["credentials"],
                $"\uFEFFaws_access_key_id = id\r\naws_secret_access_key = secret\r\naws_session_token = {token}\r\n"
            );
    }

    public ValueTask DisposeAsync() => _s3.DisposeAsync();

    private static void Save(S3Store store, byte[] content)
    {
        using IBackupUpload upload = store.Create(() => Name);
        foreach (byte[] piece in content.Chunk(700_000))
            upload.Write(piece);
        upload.Commit();
    }

    private S3Store NewStore(AWSCredentials? credentials = null, string? only = Name)
    {
        S3Access access = new(_s3.Url, "us-east-1", credentials ?? new BasicAWSCredentials("id", "secret"));
        S3Store store = new(access, "backups", "", only, _time);
        store.Retries.OnWarning = _warnings.Add;
        return store;
    }
}
