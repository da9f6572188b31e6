package electionagent.client;

/** The lease has ended, so the agent rejected a checkpoint, or tryRun canceled its work. */
public final class LeaseLostException extends ElectionException {
  private static final long serialVersionUID = 1L;

  LeaseLostException(String message) {
    super(message);
  }

  LeaseLostException(String message, Throwable cause) {
    super(message, cause);
  }
}
