package electionagent.client;

/** The agent rejected the credentials, or a certificate could not be verified. */
public final class AuthException extends ElectionException {
  private static final long serialVersionUID = 1L;

  AuthException(String message) {
    super(message);
  }

  AuthException(String message, Throwable cause) {
    super(message, cause);
  }
}
