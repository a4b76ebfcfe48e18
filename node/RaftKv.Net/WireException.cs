namespace RaftKv.Net;

/// <summary>
/// The peer has broken the protocol, or has ended the connection as the protocol provides. The message is a reason to count by.
/// </summary>
public sealed class WireException(string message) : Exception(message);
