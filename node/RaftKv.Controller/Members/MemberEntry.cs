using RaftKv.MultiRaft.Wire;

namespace RaftKv.Controller;

/// <summary>What an operator has said about a member through etcd's API. It exists before the member's node has a name.</summary>
/// <param name="PeerUrls">The given URLs, separated by commas. If there are none, the node's own address is listed.</param>
/// <param name="IsLearner">The member was added as a learner, and no caller has been told yet that its promotion is complete.</param>
/// <remarks><code>id u64 | peer URLs (text) | is learner u8</code></remarks>
public sealed record MemberEntry(ulong Id, string PeerUrls = "", bool IsLearner = false)
{
    public string[] Urls => PeerUrls.Split(',', StringSplitOptions.RemoveEmptyEntries);

    /// <summary>The HOST:PORT of each URL.</summary>
    public IEnumerable<string> Addresses => Urls.Select(static url => url[(url.LastIndexOf('/') + 1)..]);

    public bool IsAt(string address) => Addresses.Contains(address, StringComparer.OrdinalIgnoreCase);

    internal static void Write(ByteWriter writer, MemberEntry entry)
    {
        writer.U64(entry.Id);
        writer.Text(entry.PeerUrls);
        writer.Flag(entry.IsLearner);
    }

    internal static MemberEntry Read(ref ByteReader reader) => new(reader.U64(), reader.Text(), reader.Flag());
}
