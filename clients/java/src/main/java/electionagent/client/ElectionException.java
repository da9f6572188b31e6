package electionagent.client;

/** Base class of the exceptions in this package. */
public abstract class ElectionException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  ElectionException(String message) {
    super(message);
  }

  ElectionException(String message, Throwable cause) {
    super(message, cause);
  }
}
