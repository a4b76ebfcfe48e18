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
    /// Asks the sequencer to send its watermarks as soon as it has assigned a revision newer than the one in <paramref name="known"/>. The
    /// sequencer does not first confirm that it is still the leader, so an update may be stale and must not be used for a linearizable
    /// read.
    /// </summary>
    void AwaitUpdate(SequencerPosition known, bool isRepeated);
}
