package avocet.client;

/**
 * The status of a client, as for a health check.
 *
 * @param state calls are sent at once only while it is CONNECTED
 * @param pending the calls that wait for an answer
 * @param problem why the client is CONNECTING, REFUSED or FAILED, or CONNECTED without a quorum;
 *     otherwise null
 */
public record ClientStatus(State state, int pending, String problem) {
  /** A REFUSED client keeps trying to connect. A FAILED one has had an internal error. */
  public enum State { CONNECTING, REFUSED, CONNECTED, CLOSING, CLOSED, FAILED }

  /** Returns whether it is connected to a node with a quorum. Otherwise nothing can be stored. */
  public boolean hasQuorum() {
    return state == State.CONNECTED && problem == null;
  }
}
