using System.Buffers.Text;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Node.Calls;

namespace RaftKv.Node.Http;

/// <summary>The place after which a list continues. It is a key in base64url, so most words are valid cursors by accident.</summary>
internal sealed record ListCursor(string Text, byte[] Key)
{
    /// <summary>Programming languages print these for a variable without a value.</summary>
    private static readonly string[] s_wordsForNothing = ["null", "NULL", "undefined", "None", "nil", "Nothing", "false", "False", "NaN"];

    /// <summary>Such a cursor counts only if its key exists.</summary>
    public bool IsWordForNothing => s_wordsForNothing.Contains(Text);

    public ApiException Refusal => RefusalOf(Text);

    /// <summary>Returns null for the first page. Throws <see cref="ApiException"/>.</summary>
    /// <param name="range">The keys that the list asks for.</param>
    public static ListCursor? Read(string? text, KvListQuery range, Limits limits)
    {
        if (string.IsNullOrEmpty(text)) return null;
        if (!Base64Url.IsValid(text)) throw RefusalOf(text);
        ListCursor cursor = new(text, Base64Url.DecodeFromChars(text));
        bool isBeyond = !range.End.IsEmpty && cursor.Key.AsSpan().SequenceCompareTo(range.End.Span) >= 0;
        bool isStray = cursor.IsWordForNothing && cursor.Key.AsSpan().SequenceCompareTo(range.Start.Span) < 0;
        return KeyRefusal.Of(cursor.Key, limits) is null && !isBeyond && !isStray ? cursor : throw cursor.Refusal;
    }

    private static ApiException RefusalOf(string text) =>
        new(ErrorCode.BadCursor, $"cursor '{text}' does not come from a page of this list; for the first page, omit it or leave it empty");
}
