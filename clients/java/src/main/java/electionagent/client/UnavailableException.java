package electionagent.client;

/** The agent or its store is unavailable. A retry may succeed. */
public final class UnavailableException extends ElectionException {
  private static final long serialVersionUID = 1L;

  /** Whether an agent responded that it cannot use its store. */
  final boolean ofStore;

  /** Whether an overloaded agent rejected the request without executing it. */
  private final boolean ofOverload;

  UnavailableException(String message) {
    this(message, false, false);
  }

  UnavailableException(String message, boolean ofStore, boolean ofOverload) {
    super(message);
    this.ofStore = ofStore;
    this.ofOverload = ofOverload;
  }

  UnavailableException(String message, Throwable cause) {
    super(message, cause);
    ofStore = false;
    ofOverload = false;
  }

  static boolean isOverload(Exception e) {
    return e instanceof UnavailableException unavailable && unavailable.ofOverload;
  }
}
