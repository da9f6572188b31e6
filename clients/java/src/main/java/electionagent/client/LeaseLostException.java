package electionagent.client;

/** The agent rejected a checkpoint, because the lease has ended. */
public final class LeaseLostException extends ElectionException {
  private static final long serialVersionUID = 1L;

  LeaseLostException(String message) {
    super(message);
  }
}
