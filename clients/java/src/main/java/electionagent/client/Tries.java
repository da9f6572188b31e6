package electionagent.client;

import electionagent.client.Clocks.Stopwatch;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** The calls of tryRun on one election. This class is thread-safe. */
final class Tries {
  private final Monitor monitor;
  private final Set<Try> active = ConcurrentHashMap.newKeySet();
  private volatile Client latest; // of the last call, which knows the endpoint that works
  private volatile boolean closed;

  Tries(Config config, Monitor monitor) {
    this.monitor = monitor;
    // A failure replaces the connections of its purpose, and a leader must keep its own.
    latest = new Client(config, "try");
  }

  <E extends Exception> boolean run(Election.Job<E> job) throws E, InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    Client client = latest.fork();
    var call = new Try(client, monitor);
    active.add(call);
    try {
      if (closed) { // after add(), so that close() cannot miss the call
        throw Try.closed();
      }
      return call.run(job);
    } finally {
      latest = client;
      active.remove(call);
    }
  }

  void close() {
    closed = true;
    active.forEach(Try::stop);
  }

  /** Returns whether a call cannot end before the thread continues. */
  boolean dependsOn(Thread thread) {
    return active.stream().anyMatch(call -> call.dependsOn(thread));
  }

  /** Returns false if a call has not ended within the timeout, which counts from began. */
  boolean awaitStop(Stopwatch began, long timeoutMillis) throws InterruptedException {
    for (Try call : List.copyOf(active)) {
      if (!call.awaitStop(timeoutMillis - began.elapsedMillis())) {
        return false;
      }
    }
    return true;
  }
}
