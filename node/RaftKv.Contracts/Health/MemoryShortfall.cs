namespace RaftKv.Contracts.Health;

/// <summary>Says that a node has too little memory for the largest log entry that its cluster allows.</summary>
/// <param name="EntryBytes">The largest entry that the node can apply.</param>
/// <param name="MaxEntryBytes">The cluster's limit.</param>
public sealed record MemoryShortfall(long EntryBytes, long MaxEntryBytes);
