package electionagent.client;

/** The agent or its store is unavailable. A retry may succeed. */
public final class UnavailableException extends ElectionException {
  private static final long serialVersionUID = 1L;

  /** Whether an agent responded that it cannot use its store. */
  final boolean ofStore;

  UnavailableException(String message) {
    this(message, false);
  }

  UnavailableException(String message, boolean ofStore) {
    super(message);
    this.ofStore = ofStore;
  }

  UnavailableException(String message, Throwable cause) {
    super(message, cause);
    ofStore = false;
  }
}
