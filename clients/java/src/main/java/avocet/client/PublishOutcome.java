package avocet.client;

/** What has become of a message of {@link AvocetClient#publish(Message)}. */
public enum PublishOutcome {
  ACCEPTED,
  /** An earlier call, or an earlier try of this one, took effect. */
  DUPLICATE,
  /** No session, queue or subscriber has got it. */
  UNMATCHED
}
