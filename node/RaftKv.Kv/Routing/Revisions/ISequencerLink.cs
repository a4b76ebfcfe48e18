namespace RaftKv.Kv;

/// <summary>How a node reaches the sequencer. Whatever is sent may be lost, late or doubled. On the STEP thread.</summary>
public interface ISequencerLink
{
    /// <param name="isRepeated">There was no answer: every node that may lead shard 0 should get it.</param>
    void Ask(RevisionRequest request, bool isRepeated);

    /// <summary>Asks for one frame, as soon as there is a newer one. It needs no proof of leadership.</summary>
    void AwaitUpdate(SequencerPosition known, bool isRepeated);
}
