namespace RaftKv.Kv;

/// <summary>Sends messages to the sequencer from the STEP thread. A message may be lost, delayed or duplicated.</summary>
public interface ISequencerLink
{
    /// <param name="isRepeated">
    /// Whether the request has gone unanswered before. It is then sent to every member of the controller, because the leader may have
    /// changed.
    /// </param>
    void Ask(RevisionRequest request, bool isRepeated);

    /// <summary>
    /// Asks the sequencer to send one watermark update as soon as it has moved past <paramref name="known"/>. The sequencer does not
    /// confirm its leadership first, so the update cannot serve a linearizable read.
    /// </summary>
    void AwaitUpdate(SequencerPosition known, bool isRepeated);
}
