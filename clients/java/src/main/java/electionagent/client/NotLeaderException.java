package electionagent.client;

/** The election is vacant or has another leader. Never thrown to the application. */
final class NotLeaderException extends ElectionException {
  private static final long serialVersionUID = 1L;

  final String code;

  NotLeaderException(String message, String code) {
    super(message);
    this.code = code;
  }
}
