package electionagent.client;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Resolves host names with a timeout, with one lookup at a time per name. This is thread-safe. */
final class Resolver {
  private static final Map<String, List<InetAddress>> KNOWN = new ConcurrentHashMap<>();

  private final ExecutorService executor;
  private final Map<String, Future<List<InetAddress>>> lookups = new ConcurrentHashMap<>();

  Resolver(ExecutorService executor) {
    this.executor = executor;
  }

  /** Returns the result of the last lookup that succeeded, even if it outlasted its request. */
  static List<InetAddress> lastKnown(String host) {
    return host == null ? List.of() : KNOWN.getOrDefault(host, List.of()); // local:// has no host
  }

  private static List<InetAddress> lookUp(String host) throws UnknownHostException {
    List<InetAddress> addresses = List.of(InetAddress.getAllByName(host));
    KNOWN.put(host, addresses);
    return addresses;
  }

  List<InetAddress> resolve(String host, long timeoutMillis)
      throws UnknownHostException, InterruptedException {
    try {
      return lookups
          .compute(
              host,
              (key, last) ->
                  last == null || last.isDone() ? executor.submit(() -> lookUp(host)) : last)
          .get(timeoutMillis, TimeUnit.MILLISECONDS);
    } catch (OutOfMemoryError e) { // no thread is available
      throw new UnknownHostException(host + ": " + e.getMessage());
    } catch (ExecutionException e) {
      throw new UnknownHostException(e.getCause().getMessage());
    } catch (TimeoutException e) {
      throw new UnknownHostException(host + ": name resolution timed out");
    }
  }
}
