namespace RaftKv.Node.Storage;

/// <summary>The peer address that a node advertised at its last start, and the one that it listened on. Both are HOST:PORT.</summary>
/// <param name="Listening">It is null if the file is missing, as in a directory of release 1.3.</param>
internal sealed record StoredAddress(string Advertised, string? Listening);
