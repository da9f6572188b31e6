package electionagent.client;

/** The election is vacant or has another leader. Never thrown to the application. */
final class NotLeaderException extends ElectionException {
  private static final long serialVersionUID = 1L;

  NotLeaderException(String message) {
    super(message);
  }
}
