using RaftKv.Kv;

namespace RaftKv.Controller;

/// <summary>Gives out the numbers of one leadership of shard 0, and remembers for which hashes. Pure.</summary>
/// <remarks>Invariant: base ≤ every mark ≤ newest ≤ the durable bound. No earlier sequencer has given a number above the base.</remarks>
/// <param name="bound">As of an entry of this leadership.</param>
/// <param name="since">See <see cref="ClusterState.Since"/>.</param>
public sealed class Sequencer(ulong bound, ulong? since)
{
    /// <summary>The newest mark is the last, so a frame costs only what has changed.</summary>
    private readonly LinkedList<Watermark> _watermarks = [];
    private readonly Dictionary<HashRange, LinkedListNode<Watermark>> _byHashes = [];

    /// <summary>An empty cluster is at revision 1, as etcd is.</summary>
    public SequencerPosition Position { get; private set; } = new(Math.Max(1, bound), Math.Max(1, bound));

    public ulong? Since => since;

    /// <summary>The bound that must be durable before this question is answered.</summary>
    public ulong BoundFor(RevisionRequest request)
    {
        ulong last = request.Reservations.Count == 0 ? 0 : Position.Newest;
        foreach (RevisionReservation reservation in request.Reservations) last = Math.Max(last, reservation.Revision) + reservation.Count;
        return last;
    }

    public RevisionAnswer Answer(RevisionRequest request)
    {
        ulong[] firsts = new ulong[request.Reservations.Count];
        for (int i = 0; i < firsts.Length; i++)
        {
            RevisionReservation reservation = request.Reservations[i];
            firsts[i] = Math.Max(Position.Newest, reservation.Revision) + 1;
            Position = Position with { Newest = firsts[i] + reservation.Count - 1 };
            if (_byHashes.TryGetValue(reservation.Hashes, out LinkedListNode<Watermark>? watermark)) _watermarks.Remove(watermark);
            else _byHashes[reservation.Hashes] = watermark = new LinkedListNode<Watermark>(default);
            watermark.Value = new Watermark(reservation.Hashes, Position.Newest);
            _watermarks.AddLast(watermark);
        }

        return new RevisionAnswer(request.Id, firsts, UpdateAfter(request.Known));
    }

    /// <summary>Whether a node with that frame lacks something.</summary>
    public bool IsAfter(SequencerPosition known) => (Position.Base, Position.Newest).CompareTo((known.Base, known.Newest)) > 0;

    public WatermarkUpdate UpdateAfter(SequencerPosition known)
    {
        ulong newest = known.Base == Position.Base ? known.Newest : 0;
        List<Watermark> changed = [];
        for (LinkedListNode<Watermark>? watermark = _watermarks.Last; watermark?.Value.Revision > newest; watermark = watermark.Previous) changed.Add(watermark.Value);
        return new WatermarkUpdate(Position, since, changed, newest);
    }
}
