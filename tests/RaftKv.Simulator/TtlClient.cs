using System.Text;
using RaftKv.Checking;
using RaftKv.Contracts;
using RaftKv.Kv;
using RaftKv.Raft;

namespace RaftKv.Simulator;

/// <summary>
/// Puts keys of its own with a ttl and watches them go, as their <see cref="Lifetime"/> allows, and in the end for certain. Keys with a ttl
/// are not in the histories that are checked for linearizability: their deletion has no client.
/// </summary>
internal sealed class TtlClient(World world, SplitMix random, int id)
{
    private const long DeadlineMicros = 2_000_000;

    private int _round;

    public void Start() => world.After(random.Below(1_000_000), Next);

    private void Next()
    {
        if (world.IsQuiet) return;
        byte[] key = Encoding.ASCII.GetBytes($"t{id}-{_round++}");
        long ttlMillis = 200 + random.Below(world.Options.MaxTtlMillis - 200);
        long putAt = world.Now;
        world.Trace(() => $"ttl client {id} puts {Encoding.ASCII.GetString(key)} for {ttlMillis} ms");
        SimCall.Send(world, world.AnyNode(random), new KvRequest(KvOperation.Put, key, new byte[8], TtlMillis: (ulong)ttlMillis).Encode(), key, DeadlineMicros, told =>
        {
            if (told.Kind != OutcomeKind.Ok)
            {
                world.After(100_000, Next);
                return;
            }

            world.TtlKeysAlive++;
            Watch(key, new Lifetime(world, Encoding.ASCII.GetString(key), KeyHash.Of(key), ttlMillis, putAt));
        });
    }

    private void Watch(byte[] key, Lifetime life) => world.After(1 + random.Below(world.Options.JudgesLateness ? Lifetime.LateMicros : life.TtlMicros / 2), () =>
    {
        SimNode node = world.AnyNode(random);
        world.Trace(() => $"ttl client {id} asks {node.Name} for {life}");
        Action expectNotLate = life.BeginLook();
        SimCall.Send(world, node, new KvRequest(KvOperation.Get, key).Encode(), key, DeadlineMicros, told =>
        {
            if (told != RegisterOutcome.Absent)
            {
                if (told.Kind == OutcomeKind.Ok) expectNotLate();
                Watch(key, life);
                return;
            }

            life.ExpectNotEarly();
            world.TtlKeysAlive--;
            Next();
        });
    });
}
