package electionagent.client;

/** The agent or its store is unavailable. A retry may succeed. */
public final class UnavailableException extends ElectionException {
  private static final long serialVersionUID = 1L;

  /** Whether an agent responded that it cannot use its store. */
  final boolean ofStore;

  /** Whether an overloaded agent rejected the request without executing it. */
  private final boolean ofOverload;

  private final RateLimit rateLimit;

  /** Whether a rate limit has rejected the request. */
  enum RateLimit {
    NONE,
    /** A proxy's status 503, with which nginx reports its limits. */
    POSSIBLE,
    /** Status 429. */
    CERTAIN
  }

  UnavailableException(String message) {
    this(message, false, false, RateLimit.NONE);
  }

  UnavailableException(String message, boolean ofStore, boolean ofOverload, RateLimit rateLimit) {
    super(message);
    this.ofStore = ofStore;
    this.ofOverload = ofOverload;
    this.rateLimit = rateLimit;
  }

  UnavailableException(String message, Throwable cause) {
    super(message, cause);
    ofStore = false;
    ofOverload = false;
    rateLimit = RateLimit.NONE;
  }

  static boolean isOverload(Exception e) {
    return e instanceof UnavailableException unavailable && unavailable.ofOverload;
  }

  static RateLimit rateLimit(Exception e) {
    return e instanceof UnavailableException unavailable ? unavailable.rateLimit : RateLimit.NONE;
  }
}
