using System.Buffers;
using System.IO.Pipelines;
using Grpc.Core;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using RaftKv.Contracts;
using RaftKv.Node.Sockets;
using RaftKv.Node.Web;

namespace RaftKv.Node.Etcd;

/// <summary>
/// Limits the memory of gRPC requests that have not arrived completely. The framework limits each message, but not how many it waits for.
/// </summary>
/// <remarks>On the hot path. Thread-safe.</remarks>
internal sealed class ArrivingMessages(long maxBytes)
{
    /// <summary>A request up to this size takes one buffer of the server, as every call does. It is neither counted nor refused.</summary>
    private const int FreeBytes = 4 * Limits.Kibi;

    private long _bytes;

    /// <summary>Counts what the call reads, until its request is complete or the result is disposed of.</summary>
    /// <param name="stopping">Only for a stream of requests. Ends a wait for the client with etcd's "server stopped".</param>
    public IDisposable Count(HttpContext http, CancellationToken stopping)
    {
        CountedBody body = new(this, http, http.Request.BodyReader, stopping);
        http.Features.Set<IRequestBodyPipeFeature>(body);
        return body;
    }

    /// <summary>Returns whether the sum is within the limit. The bytes count in either case.</summary>
    private bool Add(long bytes) => Interlocked.Add(ref _bytes, bytes) <= maxBytes;

    private sealed class CountedBody(ArrivingMessages all, HttpContext http, PipeReader body, CancellationToken stopping)
        : PipeReader, IRequestBodyPipeFeature, IDisposable
    {
        /// <summary>The most that was buffered at once. A message that is parsed still takes that much while the end is awaited.</summary>
        private long _counted;
        private ReadOnlySequence<byte> _read;
        private ClientWait? _wait;
        private readonly bool _isOpenCall = OpenCall.IsMarked(http);

        public PipeReader Reader => this;

        public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
        {
            try
            {
                return Counted(await body.ReadAsync(cancellationToken.CanBeCanceled ? cancellationToken : stopping));
            }
            catch (OperationCanceledException) when (stopping.IsCancellationRequested)
            {
                throw new RpcException(EtcdError.Stopped);
            }
            catch (Exception broken) when (ErrorOf(broken) is { } error)
            {
                throw error;
            }
        }

        public override bool TryRead(out ReadResult result)
        {
            if (!body.TryRead(out result)) return false;
            result = Counted(result);
            return true;
        }

        public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

        public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
        {
            // A stream has no end that would give the room back. Its messages count until they are parsed.
            long parsed = _counted > 0 && stopping.CanBeCanceled ? Math.Min(_counted, _read.Slice(0, consumed).Length) : 0;
            if (parsed > 0) Count(-parsed);
            try
            {
                body.AdvanceTo(consumed, examined);
            }
            catch (Exception broken) when (ErrorOf(broken) is { } error)
            {
                throw error;
            }
        }

        public override void CancelPendingRead() => body.CancelPendingRead();

        public override void Complete(Exception? exception = null) => body.Complete(exception);

        public void Dispose()
        {
            if (_counted > 0) Count(-_counted);
        }

        /// <summary>The body fails before RequestAborted fires, so gRPC would log a cancelled call as a fault of this node.</summary>
        private static RpcException? ErrorOf(Exception exception) => exception switch
        {
            BadHttpRequestException => new RpcException(EtcdError.TimedOut),
            IOException or ConnectionAbortedException or TaskCanceledException { CancellationToken.CanBeCanceled: false } =>
                new RpcException(Status.DefaultCancelled),
            _ => null,
        };

        /// <summary>Returns whether all requests together are within the limit.</summary>
        private bool Count(long bytes)
        {
            _counted += bytes;
            _wait ??= http.BeginUpload();
            _wait.Bytes = _counted;
            _wait.OnProgress();
            if (_counted == 0)
            {
                _wait.Dispose();
                _wait = null;
            }

            return all.Add(bytes);
        }

        private void RefuseIfLarge(in ReadOnlySequence<byte> arrived)
        {
            long bytes = GrpcPrefix.MeasureMessage(arrived, http.Request.Headers.GrpcEncoding.FirstOrDefault(), OpenCall.MaxBytes);
            if (bytes <= OpenCall.MaxBytes) return;
            body.AdvanceTo(arrived.End);
            throw EtcdError.From(ErrorCode.BadArgument, $"the request has {bytes} bytes or more, the limit is {OpenCall.MaxBytes}");
        }

        private ReadResult Counted(ReadResult read)
        {
            if (_isOpenCall) RefuseIfLarge(read.Buffer);
            _read = read.Buffer;
            if (read.IsCompleted) Dispose();
            long more = read.Buffer.Length - FreeBytes - _counted;
            if (read.IsCompleted || more <= 0) return read;
            if (Count(more)) return read;
            body.AdvanceTo(read.Buffer.End);
            throw new RpcException(stopping.CanBeCanceled ? EtcdError.StreamOverloaded : EtcdError.Of(ErrorCode.Overloaded, ""));
        }
    }
}
