using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.MultiRaft.Ports;
using RaftKv.Raft;

namespace RaftKv.Simulator;

/// <summary>Checks that a replica's counts equal a scan of its keys, whatever saved counts it found at its start.</summary>
internal static class CountOracle
{
    /// <summary>Checks every shard of the node, and then flushes it and saves its counts as a clean stop does.</summary>
    public static void CheckAndSave(SimNode node)
    {
        foreach (KvStateMachine machine in node.Host!.Machines.OfType<KvStateMachine>())
        {
            try
            {
                Check(node, machine, (machine.Meta.CompactRevision + machine.Meta.Revision) / 2);
                Check(node, machine, machine.Meta.Revision);
                machine.Flush();
                machine.SaveCounts();
            }
            catch (StoreDamagedException)
            {
                // The node finds the damage with its own next read.
            }
        }
    }

    private static void Check(SimNode node, KvStateMachine machine, ulong revision)
    {
        ulong counted = Count(machine, revision, maxRows: uint.MaxValue);
        ulong scanned = Count(machine, revision, maxRows: uint.MaxValue - 1); // A count with a limit always scans.
        Invariant.Holds(counted == scanned, $"{machine.Group}: {node.Name} counts {counted} keys at {revision}, a scan finds {scanned}");
    }

    private static ulong Count(KvStateMachine machine, ulong revision, uint maxRows, ReadOnlyMemory<byte> start = default)
    {
        KvListChunk chunk = machine.List(new KvListRequest(HashRange.Full, start, default, revision, maxRows, 0, CountOnly: true))!;
        return chunk.Count + (chunk.Next is { } next ? Count(machine, revision, maxRows, next) : 0);
    }
}
