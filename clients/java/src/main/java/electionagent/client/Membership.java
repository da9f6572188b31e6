package electionagent.client;

import electionagent.client.Clocks.Stopwatch;
import java.util.HashMap;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;

/**
 * The protocol between one member and the agents: join, wait for an assignment, and leave. Only the
 * member's thread uses it.
 */
final class Membership {
  private static final long MAX_WAIT_MILLIS = 20_000; // below the idle timeout of common proxies
  private static final long MIN_MARGIN_MILLIS = 2_000;
  private static final long MAX_MARGIN_MILLIS = 5_000;
  private static final long MIN_BACKOFF_MILLIS = 100;
  private static final int MIN_STARTUP_ATTEMPTS = 3;

  final String name;
  private final Group group;
  private final Config config;
  private final Client client;
  private final Monitor monitor;
  private final Monitor mismatches;
  private final Cadence cadence;
  private boolean persistent;
  private boolean isSteady; // the last call has ended without a change
  private Stopwatch responded;
  private Reply last; // null without a slot
  private long pauseMillis; // before the next request

  /** A persistent membership retries even if its first requests are rejected. */
  Membership(Group group, Client client, Monitor monitor, boolean persistent) {
    this.group = group;
    this.client = client;
    this.monitor = monitor;
    this.persistent = persistent;
    config = group.options();
    mismatches = new Monitor(config, monitor);
    cadence = new Cadence(config);
    responded = config.clocks.start();
    name = config.name + (config.exactName ? "" : "." + UUID.randomUUID().toString().substring(24));
  }

  /** Returns the next assignment, or an empty value while another shard count is in force. */
  Optional<Set<Integer>> next() throws InterruptedException {
    ElectionException rejection = null;
    for (int failures = 0; ; ) {
      Thread.sleep(pauseMillis);
      pauseMillis = 0;
      try {
        Reply previous = last;
        last = assign(failures);
        isSteady = previous != null && previous.string("version").equals(last.string("version"));
        responded = config.clocks.start();
        succeeded();
        return Optional.of(assignedShards());
      } catch (ElectionException e) {
        isSteady = false;
        String code = e instanceof NotLeaderException refusal ? refusal.code : "";
        if (code.equals("HELD")) {
          last = null;
          succeeded(); // a rolling update waits for this process to be healthy
          mismatches.requestFailed(new ConfigException(e.getMessage()));
          pauseMillis = config.termMillis / 6;
          return Optional.empty();
        }
        if (code.equals("NOT_FOUND") && last != null) {
          last = null; // the next call takes a new slot
          continue;
        }
        if (e instanceof ConfigException || e instanceof AuthException) {
          rejection = e;
        }
        boolean lastTry = ++failures >= Math.max(MIN_STARTUP_ATTEMPTS, client.targets());
        if (rejection != null && lastTry && !persistent) {
          throw rejection;
        }
        if (cadence.failed(e) && responded.elapsedMillis() < config.termMillis / 6) {
          monitor.burstRejected(e);
        } else {
          monitor.requestFailed(e);
        }
        pauseMillis = backoffMillis(failures);
      }
    }
  }

  /** Gives up the slot, and calls the function before each backoff. */
  void leave(Runnable meanwhile) throws InterruptedException {
    cadence.close();
    if (last != null) {
      Config slot = group.configFor(last.string("slot"), name);
      var slotMonitor = new Monitor(slot, monitor);
      new Resignation(slot, new Client(slot, client), slotMonitor, name, last.number("token"))
          .send(() -> true, meanwhile);
    }
  }

  private Reply assign(int failures) throws InterruptedException {
    var body = new HashMap<String, Object>();
    body.put("member", name);
    body.put("shards", group.count());
    body.put("term", config.termMillis);
    if (last == null) {
      return client.call("POST", body, MAX_MARGIN_MILLIS);
    }
    long batchWait = cadence.batchWaitMillis(); // the previous call's wait has allowed for it
    if (batchWait > 0 && isSteady && Pacing.isHealthy(client.latencyMillis(), failures)) {
      body.put("batch_wait", batchWait);
    }
    long wait = planWaitMillis();
    body.put("wait", wait);
    body.put("slot", last.string("slot"));
    body.put("token", last.number("token"));
    body.put("version", last.string("version"));
    long margin = config.partOfTerm(6, MIN_MARGIN_MILLIS, MAX_MARGIN_MILLIS);
    return client.call("POST", body, wait + margin);
  }

  /** Returns the wait of a call that begins now. The next call renews the slot at its end. */
  private long planWaitMillis() {
    long wait = config.partOfTerm(3, 0, MAX_WAIT_MILLIS);
    cadence.plan(config.clocks.monotonicMillis(), client.isPrivate());
    return cadence.batchWaitMillis() > 0 ? Math.min(wait, cadence.intervalMillis()) : wait;
  }

  private Set<Integer> assignedShards() {
    var shards = new TreeSet<Integer>();
    if (last.fields().get("assigned") instanceof List<?> items) {
      for (Object item : items) {
        if (item instanceof Number shard) {
          shards.add(shard.intValue());
        }
      }
    }
    shards.removeIf(shard -> shard < 0 || shard >= group.count());
    return shards;
  }

  private void succeeded() {
    monitor.requestSucceeded();
    persistent = true;
  }

  /** Returns 0 until every endpoint has failed. */
  private long backoffMillis(int failures) {
    if (failures % config.urls.size() != 0) {
      return 0;
    }
    int rounds = Math.min(failures / config.urls.size(), 16);
    long limit = Math.min(MIN_BACKOFF_MILLIS << rounds, config.maxBackoffMillis());
    if (last != null) {
      limit = Math.min(limit, Session.MAX_RENEWAL_BACKOFF_MILLIS);
    }
    return Session.jitter(limit);
  }
}
