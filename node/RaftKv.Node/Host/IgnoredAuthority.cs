using System.Text;

namespace RaftKv.Node.Host;

/// <summary>Decodes every <c>:authority</c> of HTTP/2 to nothing, so that Kestrel resets no stream for it.</summary>
/// <remarks>
/// Neither etcd nor a node looks at the authority, and gRPC clients send what is no host: a list of endpoints, or <c>#initially=[…]</c>.
/// Kestrel has no option that skips its check, but it lets the application choose the encoding of each header.
/// </remarks>
internal sealed class IgnoredAuthority : Encoding
{
    private static readonly IgnoredAuthority s_instance = new();

    /// <summary>Null: Kestrel's default.</summary>
    public static Encoding? EncodingOf(string header) => header == ":authority" ? s_instance : null;

    public override int GetCharCount(byte[] bytes, int index, int count) => 0;

    public override int GetChars(byte[] bytes, int byteIndex, int byteCount, char[] chars, int charIndex) => 0;

    public override unsafe int GetCharCount(byte* bytes, int count) => 0;

    public override int GetMaxCharCount(int byteCount) => 0;

    public override int GetByteCount(char[] chars, int index, int count) => throw new NotSupportedException();

    public override int GetBytes(char[] chars, int charIndex, int charCount, byte[] bytes, int byteIndex) =>
        throw new NotSupportedException();

    public override int GetMaxByteCount(int charCount) => throw new NotSupportedException();
}
