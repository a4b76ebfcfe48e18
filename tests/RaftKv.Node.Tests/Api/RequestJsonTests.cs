using System.Text;
using RaftKv.Node.Calls;
using RaftKv.Node.Http;

namespace RaftKv.Node.Tests.Api;

/// <summary>The refusal of a body names its cause.</summary>
public sealed class RequestJsonTests
{
    [Theory]
    [InlineData("latin1", false, "the body is not UTF-8, at operations[0].value")]
    [InlineData("utf-16", true, "the body is not UTF-8")]
    [InlineData("utf-16", false, "the body is not UTF-8")]
    [InlineData("utf-16BE", false, "the body is not UTF-8")]
    public void Another_encoding_is_named(string name, bool hasMark, string why)
    {
        Encoding encoding = Encoding.GetEncoding(name);
        byte[] body = [.. hasMark ? encoding.GetPreamble() : [], .. encoding.GetBytes("""{"operations":[{"value":"Zürich"}]}""")];
        Assert.StartsWith(why, RefusalOf(body), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("""{"operations":[{"ttl":"60"}]}""", "at operations[0].ttl, in line 1 at byte 26: it must be a number")]
    [InlineData("""{"operations":[{"value":5}]}""", "it must be a string")]
    [InlineData("""{"operations":[{"ifAbsent":"yes"}]}""", "it must be true or false")]
    [InlineData("""{"operations":{}}""", "it must be an array")]
    [InlineData("""{"operations":["put"]}""", "it must be an object")]
    [InlineData("[]", "it must be an object")]
    [InlineData("""{"operations":[{"key":"a","key":"b"}]}""", "a member twice, at operations[0].key")]
    public void A_wrong_member_is_told_what_it_must_be(string body, string why) =>
        Assert.Contains(why, RefusalOf(Encoding.UTF8.GetBytes(body)), StringComparison.Ordinal);

    private static string RefusalOf(byte[] body) =>
        Assert.Throws<ApiException>(() => RequestJson.Parse(body, RequestJson.Default.BatchRequestJson)).Message;
}
