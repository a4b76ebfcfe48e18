using System.Security.Cryptography;
using Google.Protobuf;
using Grpc.Core;
using RaftKv.Contracts;
using RaftKv.Contracts.Etcd;
using RaftKv.Node.Calls;
using RaftKv.Node.Services;
using RaftKv.Node.Web;

namespace RaftKv.Node.Etcd;

/// <summary>The Maintenance service's Snapshot: a stream of the pieces of a file that etcd restores.</summary>
/// <param name="patience">
/// How long the client may take to read each piece. A client that stalls would otherwise tie up the disk space, and keep all others from
/// taking a snapshot.
/// </param>
internal sealed class SnapshotCall(EtcdHeaders headers, EtcdSnapshots snapshots, Access access, TimeSpan patience)
{
    public const int PatienceMillis = 30_000;

    public async Task RunAsync(SnapshotRequest request, EtcdAnswers answers, EtcdCall call)
    {
        using CancellationTokenSource end = call.UntilGoneOrStopping();
        Caller caller = call.Untimed with { Gone = end.Token };
        try
        {
            await snapshots.RunAsync(caller, (file, revision) => SendAsync(file, headers.OfCluster(revision), answers, call, caller));
        }
        catch (ApiException refusal) when (refusal.Error == ErrorCode.OutOfSpace || refusal.Error == ErrorCode.Overloaded)
        {
            // etcd's texts for these would not say what to do.
            throw new RpcException(new Status(StatusCode.ResourceExhausted, refusal.Message));
        }
        catch (ApiException refusal) when (refusal.Error == ErrorCode.ChangeRefused)
        {
            throw new RpcException(new Status(StatusCode.Unavailable, refusal.Message));
        }
    }

    private async Task SendAsync(Stream file, ResponseHeader header, EtcdAnswers answers, EtcdCall call, Caller caller)
    {
        byte[] piece = new byte[ClientFlow.PieceBytes];

        // This timer restarts with each piece. If it fires, the client has stalled, and its request is aborted.
        using CancellationTokenSource stalled = new();
        using CancellationTokenRegistration abort = stalled.Token.Register(call.Http.Abort);
        await answers.StartAsync();

        // As in etcd, the checksum at the end of the file is a message of its own, and does not count among the remaining bytes.
        long databaseBytes = file.Length - SHA256.HashSizeInBytes;
        while (file.Position < file.Length)
        {
            long sectionEnd = file.Position < databaseBytes ? databaseBytes : file.Length;
            int read = (int)Math.Min(piece.Length, sectionEnd - file.Position);
            await file.ReadExactlyAsync(piece.AsMemory(0, read), caller.Gone);

            // The permission is checked for each piece, because it may be revoked during a long download.
            access.Demand(caller, AccessAction.BackUp);
            answers.Write(
                new SnapshotResponse
                {
                    Header = header,
                    RemainingBytes = (ulong)Math.Max(0, databaseBytes - file.Position),
                    Version = MaintenanceCalls.EtcdVersion,
                    Blob = UnsafeByteOperations.UnsafeWrap(piece.AsMemory(0, read)),
                }
            );
            stalled.CancelAfter(patience);
            await answers.FlushAsync(caller.Gone);
        }
    }
}
