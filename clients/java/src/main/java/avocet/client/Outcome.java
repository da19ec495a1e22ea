package avocet.client;

/** How a message was stored. Both values are a success. */
public enum Outcome {
  ACCEPTED,
  /** An earlier call, or an earlier try of this one, took effect. */
  DUPLICATE
}
