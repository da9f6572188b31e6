package electionagent.client;

import javax.net.ssl.SSLContext;

/**
 * A TLS configuration. Elections with equal configurations share connections.
 *
 * @param source the certificates from the files, or the application's context
 */
record Trust(Object source, SSLContext context) {
  @Override
  public boolean equals(Object other) {
    return other instanceof Trust trust && source.equals(trust.source);
  }

  @Override
  public int hashCode() {
    return source.hashCode();
  }
}
