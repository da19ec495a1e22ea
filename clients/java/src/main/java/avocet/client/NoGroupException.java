package avocet.client;

/** No group stores jobs of this topic. The call had no effect. */
public final class NoGroupException extends AvocetException {
  private static final long serialVersionUID = 1;

  /** Names the topic in the message. */
  public NoGroupException(String topic) {
    super("no group stores " + topic + "; start a worker, or declare the group");
  }
}
