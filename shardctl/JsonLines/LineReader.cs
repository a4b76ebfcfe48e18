using System.Buffers;
using System.IO.Pipelines;
using System.Text;

namespace RaftKv.Shardctl.JsonLines;

/// <summary>
/// Takes a file of JSON objects apart into its lines, whichever program has saved it: with a byte order mark or without, in UTF-8, UTF-16
/// or UTF-32, with either end of line.
/// </summary>
internal sealed class LineReader : IDisposable
{
    /// <summary>Far beyond a key and a value of the largest size, each of whose bytes takes six.</summary>
    private const int MaxLineBytes = 128 * 1024 * 1024;

    private readonly Stream _input;
    private PipeReader? _lines;

    /// <summary>How many bytes of the next line have come already and are not its end. They are not looked at again.</summary>
    private long _begun;

    public LineReader(Stream input) => _input = input;

    /// <summary>The number of the line that was read last, from 1; 0 before the first one.</summary>
    public long Line { get; private set; }

    /// <summary>The last line was not closed by an end of line: if it is wrong, the file may be cut off there.</summary>
    public bool IsCutOff { get; private set; }

    /// <summary>
    /// The next line without its end; null at the end of the input. Throws <see cref="FormatException"/> for one that is too long, and
    /// for a compressed file.
    /// </summary>
    public async ValueTask<ReadOnlyMemory<byte>?> ReadAsync(CancellationToken cancellation)
    {
        _lines ??= PipeReader.Create(await AsUtf8Async(cancellation), new StreamPipeReaderOptions(bufferSize: 64 * 1024));
        while (true)
        {
            ReadResult read = await _lines.ReadAsync(cancellation);
            ReadOnlySequence<byte> buffer = read.Buffer;
            SequencePosition? end = buffer.Slice(_begun).PositionOf((byte)'\n');
            IsCutOff = end is null && read.IsCompleted;
            if (end is null && !read.IsCompleted)
            {
                if (buffer.Length > MaxLineBytes)
                {
                    Line++;
                    throw new FormatException($"is longer than {MaxLineBytes} bytes");
                }

                _begun = buffer.Length;
                _lines.AdvanceTo(buffer.Start, buffer.End);
                continue;
            }

            if (IsCutOff && buffer.IsEmpty) return null;
            byte[] line = buffer.Slice(0, end ?? buffer.End).ToArray();
            _lines.AdvanceTo(end is { } newline ? buffer.GetPosition(1, newline) : buffer.End);
            _begun = 0;
            Line++;
            return line.AsMemory(line is [0xEF, 0xBB, 0xBF, ..] ? 3 : 0); // Each of several files that were joined has its own mark.
        }
    }

    public void Dispose() => _lines?.Complete();

    /// <summary>
    /// The input as UTF-8 without a byte order mark. A file without a mark gives its encoding away as well, for the first character is a
    /// brace: the zeros of UTF-16 stand before or after it.
    /// </summary>
    private async Task<Stream> AsUtf8Async(CancellationToken cancellation)
    {
        byte[] first = new byte[4];
        int length = await _input.ReadAtLeastAsync(first, first.Length, throwOnEndOfStream: false, cancellation);
        if (UnpackerOf(first) is { } unpacker)
        {
            Line = 1;
            throw new FormatException($"is no text, the file is compressed; use: {unpacker} FILE | shardctl import -");
        }

        (Encoding? encoding, int mark) = first.AsSpan(0, length) switch
        {
            [0xEF, 0xBB, 0xBF, ..] => ((Encoding?)null, 3),
            [0xFF, 0xFE, 0, 0] => (Encoding.UTF32, 4),
            [0, 0, 0xFE, 0xFF] => (new UTF32Encoding(bigEndian: true, byteOrderMark: true), 4),
            [0xFF, 0xFE, ..] => (Encoding.Unicode, 2),
            [0xFE, 0xFF, ..] => (Encoding.BigEndianUnicode, 2),
            [not 0, 0, not 0, 0] => (Encoding.Unicode, 0),
            [0, not 0, 0, not 0] => (Encoding.BigEndianUnicode, 0),
            _ => (null, 0),
        };
        Stream whole = new PrefixedStream(first.AsMemory(mark, length - mark), _input);
        return encoding is null ? whole : Encoding.CreateTranscodingStream(whole, encoding, new UTF8Encoding(false));
    }

    /// <summary>The command for a file that begins with the magic number of a compressed format; else null.</summary>
    private static string? UnpackerOf(ReadOnlySpan<byte> first) => first switch
    {
        [0x1F, 0x8B, ..] => "zcat",
        [0x28, 0xB5, 0x2F, 0xFD] => "zstdcat",
        [0xFD, (byte)'7', (byte)'z', (byte)'X'] => "xzcat",
        [(byte)'B', (byte)'Z', (byte)'h', _] => "bzcat",
        [(byte)'P', (byte)'K', 3, 4] => "unzip -p",
        _ => null,
    };

    /// <summary>Some bytes that were read already, and then the rest.</summary>
    private sealed class PrefixedStream(ReadOnlyMemory<byte> prefix, Stream rest) : Stream
    {
        private ReadOnlyMemory<byte> _prefix = prefix;

        public override bool CanRead => true;

        public override bool CanSeek => false;

        public override bool CanWrite => false;

        public override long Length => throw new NotSupportedException();

        public override long Position
        {
            get => throw new NotSupportedException();
            set => throw new NotSupportedException();
        }

        public override int Read(byte[] buffer, int offset, int count) => TakePrefix(buffer.AsSpan(offset, count)) is > 0 and var taken ? taken : rest.Read(buffer, offset, count);

        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            TakePrefix(buffer.Span) is > 0 and var taken ? new ValueTask<int>(taken) : rest.ReadAsync(buffer, cancellationToken);

        public override void Flush() => throw new NotSupportedException();

        public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

        public override void SetLength(long value) => throw new NotSupportedException();

        public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

        private int TakePrefix(Span<byte> buffer)
        {
            int taken = Math.Min(buffer.Length, _prefix.Length);
            _prefix.Span[..taken].CopyTo(buffer);
            _prefix = _prefix[taken..];
            return taken;
        }
    }
}
