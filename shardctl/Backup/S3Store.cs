using System.Buffers;
using System.Net;
using Amazon;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using RaftKv.Backup;
using RaftKv.Contracts;

namespace RaftKv.Shardctl.Backup;

/// <summary>How to reach a service that speaks S3.</summary>
/// <param name="Endpoint">Null: Amazon's.</param>
/// <param name="Keys">Null: those of the machine's instance role.</param>
internal sealed record S3Access(string? Endpoint, string Region, (string Id, string Secret, string? Token)? Keys);

/// <summary>Backups below a prefix of a bucket. An object appears when its upload is complete. Calls block.</summary>
internal sealed class S3Store : IBackupStore
{
    /// <summary>An upload has at most 10,000 parts. So they double after each thousand, up to 512 MiB.</summary>
    private const int FirstPartBytes = 8 * Limits.Mebi, PartsOfOneSize = 1_000, MaxDoublings = 6;
    private readonly AmazonS3Client _client;
    private readonly string _bucket, _prefix;
    private readonly string? _only;

    /// <param name="prefix">Empty, or it ends with a slash.</param>
    /// <param name="only">The one object below the prefix that is meant; null: all backups.</param>
    public S3Store(S3Access access, string bucket, string prefix, string? only)
    {
        (_bucket, _prefix, _only) = (bucket, prefix, only);

        // Whatever the SDK finds missing, it must not ask the machine's metadata service for it.
        if (access.Keys is not null) Environment.SetEnvironmentVariable("AWS_EC2_METADATA_DISABLED", "true");
        AmazonS3Config config = new()
        {
            // Other vendors refuse the checksums that the SDK adds by default. Every block has its own tag.
            RequestChecksumCalculation = RequestChecksumCalculation.WHEN_REQUIRED,
            ResponseChecksumValidation = ResponseChecksumValidation.WHEN_REQUIRED,
            Timeout = TimeSpan.FromMinutes(5),
            ConnectTimeout = TimeSpan.FromSeconds(10),
        };
        if (access.Endpoint is null) config.RegionEndpoint = RegionEndpoint.GetBySystemName(access.Region);
        else (config.ServiceURL, config.AuthenticationRegion, config.ForcePathStyle) = (access.Endpoint, access.Region, true);
        AWSCredentials credentials = access.Keys switch
        {
            var (id, secret, token) when token is not null => new SessionAWSCredentials(id, secret, token),
            var (id, secret, _) => new BasicAWSCredentials(id, secret),
            null => Call("", () => Task.FromResult(new InstanceProfileAWSCredentials())),
        };
        _client = new AmazonS3Client(credentials, config);
    }

    /// <summary>Tells which uploads are stale.</summary>
    public TimeProvider Time { get; init; } = TimeProvider.System;

    public static bool IsForbidden(IOException failure) => failure.InnerException is AmazonServiceException { StatusCode: HttpStatusCode.Forbidden };

    public string PathOf(string name) => $"s3://{_bucket}/{_prefix}{name}";

    public IReadOnlyList<StoredFile> List()
    {
        List<StoredFile> files = [];
        ListObjectsV2Request request = new() { BucketName = _bucket, Prefix = _prefix + _only };
        do
        {
            ListObjectsV2Response page = Call("", () => _client.ListObjectsV2Async(request));
            files.AddRange((page.S3Objects ?? []).Select(found => new StoredFile(found.Key[_prefix.Length..], found.Size ?? 0)).Where(file => IsMeant(file.Name)));
            request.ContinuationToken = page.IsTruncated == true ? page.NextContinuationToken : null;
        }
        while (request.ContinuationToken is not null);
        return files;
    }

    public void Read(string name, long offset, Span<byte> bytes)
    {
        GetObjectRequest request = new() { BucketName = _bucket, Key = _prefix + name, ByteRange = new ByteRange(offset, offset + bytes.Length - 1) };
        byte[] buffer = ArrayPool<byte>.Shared.Rent(bytes.Length);
        int length = bytes.Length;
        Call(name, async () =>
        {
            using CancellationTokenSource limit = new(TimeSpan.FromMinutes(5));
            using GetObjectResponse answer = await _client.GetObjectAsync(request, limit.Token);
            await answer.ResponseStream.ReadExactlyAsync(buffer.AsMemory(0, length), limit.Token);
            return true;
        });
        buffer.AsSpan(0, length).CopyTo(bytes);
        ArrayPool<byte>.Shared.Return(buffer);
    }

    public IBackupUpload Create(Func<string> name) => new Upload(this, name);

    /// <summary>One by one, because a request for several needs a checksum on which vendors disagree.</summary>
    public void Delete(IEnumerable<string> names)
    {
        foreach (string name in names) Call(name, () => _client.DeleteObjectAsync(_bucket, _prefix + name));
    }

    /// <summary>S3 does not tell whether a writer is alive. So an upload is stale a day after it began.</summary>
    public void AbortStaleUploads()
    {
        ListMultipartUploadsRequest request = new() { BucketName = _bucket, Prefix = _prefix + _only };
        foreach (MultipartUpload upload in Call("", () => _client.ListMultipartUploadsAsync(request)).MultipartUploads ?? [])
        {
            // SeaweedFS does not tell when an upload began. Its name was made at that time.
            string name = upload.Key[_prefix.Length..];
            DateTime? began = upload.Initiated?.ToUniversalTime() ?? BackupName.TryParse(name)?.Time?.UtcDateTime;
            bool isStale = began < Time.GetUtcNow().UtcDateTime.AddDays(-1) && IsMeant(name);
            if (isStale) Call(name, () => _client.AbortMultipartUploadAsync(_bucket, upload.Key, upload.UploadId));
        }
    }

    public void Dispose() => _client.Dispose();

    private bool IsMeant(string name) => _only is null ? BackupName.TryParse(name) is not null : name == _only;

    private T Call<T>(string name, Func<Task<T>> call)
    {
        try
        {
            return call().GetAwaiter().GetResult();
        }
        catch (AmazonS3Exception missing) when (missing.ErrorCode == "NoSuchKey")
        {
            throw new FileNotFoundException($"{PathOf(name)}: there is no such object");
        }
        catch (AmazonServiceException refused) when (refused.StatusCode != default(HttpStatusCode))
        {
            throw new IOException($"{PathOf(name)}: {refused.Message} ({refused.ErrorCode ?? $"{(int)refused.StatusCode}"})", refused);
        }
        catch (Exception failure) when (failure is AmazonServiceException or AmazonClientException or HttpRequestException or IOException
            or OperationCanceledException or TimeoutException or System.Xml.XmlException)
        {
            throw new IOException($"{PathOf(name)}: {(failure is OperationCanceledException ? "no answer in time" : failure.Message)}", failure);
        }
    }

    /// <summary>A file of less than one part is put at once. A larger one needs its name when its first part is full.</summary>
    private sealed class Upload(S3Store store, Func<string> chooseName) : IBackupUpload
    {
        private readonly MemoryStream _part = new();
        private readonly List<PartETag> _sent = [];
        private string? _id;

        private string Name => field ??= chooseName();

        private string Key => store._prefix + Name;

        public void Write(ReadOnlySpan<byte> bytes)
        {
            // Some vendors want all parts but the last to have one size.
            for (int room; bytes.Length >= (room = (FirstPartBytes << Math.Min(MaxDoublings, _sent.Count / PartsOfOneSize)) - (int)_part.Length); bytes = bytes[room..])
            {
                _part.Write(bytes[..room]);
                SendPart();
            }

            _part.Write(bytes);
        }

        public string Commit()
        {
            if (_id is null)
            {
                store.Call(Name, () => store._client.PutObjectAsync(new() { BucketName = store._bucket, Key = Key, InputStream = Content(), UseChunkEncoding = false }));
                return Name;
            }

            if (_part.Length > 0) SendPart();
            store.Call(Name, () => store._client.CompleteMultipartUploadAsync(new() { BucketName = store._bucket, Key = Key, UploadId = _id, PartETags = _sent }));
            _id = null;
            return Name;
        }

        public void Dispose()
        {
            _part.Dispose();
            try
            {
                if (_id is not null) store.Call(Name, () => store._client.AbortMultipartUploadAsync(store._bucket, Key, _id));
            }
            catch (IOException)
            {
                // The failure that has ended the upload is the one to tell. A later run aborts what is left.
            }
        }

        private MemoryStream Content() => new(_part.GetBuffer(), 0, (int)_part.Length, writable: false);

        private void SendPart()
        {
            _id ??= store.Call(Name, () => store._client.InitiateMultipartUploadAsync(store._bucket, Key)).UploadId;
            UploadPartRequest part = new()
            {
                BucketName = store._bucket,
                Key = Key,
                UploadId = _id,
                PartNumber = _sent.Count + 1,
                InputStream = Content(),
                UseChunkEncoding = false,
            };
            _sent.Add(new PartETag(_sent.Count + 1, store.Call(Name, () => store._client.UploadPartAsync(part)).ETag));
            _part.SetLength(0);
        }
    }
}
