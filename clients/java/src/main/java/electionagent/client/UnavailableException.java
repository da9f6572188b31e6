package electionagent.client;

/** The agent or its store is unavailable. A retry may succeed. */
public final class UnavailableException extends ElectionException {
  private static final long serialVersionUID = 1L;

  UnavailableException(String message) {
    super(message);
  }

  UnavailableException(String message, Throwable cause) {
    super(message, cause);
  }
}
