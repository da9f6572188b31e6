package electionagent.client;

/** An option is invalid, or the agent rejected its value. */
public final class ConfigException extends ElectionException {
  private static final long serialVersionUID = 1L;

  ConfigException(String message) {
    super(message);
  }

  ConfigException(String message, Throwable cause) {
    super(message, cause);
  }
}
