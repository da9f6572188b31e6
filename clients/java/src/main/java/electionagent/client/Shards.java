package electionagent.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import java.lang.System.Logger;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import javax.net.ssl.SSLContext;

/**
 * A member of a group that spreads numbered shards evenly over its running processes. Each shard is
 * an election, and its work runs on a thread of its own. This class is thread-safe.
 *
 * <pre>{@code
 * var shards = Shards.builder("orders", 64).build();
 * Runtime.getRuntime().addShutdownHook(new Thread(shards::close));
 * shards.supervise((shard, lease) -> {
 *   while (lease.isValid()) {
 *     publish(shard, lease.fencingToken());
 *     Thread.sleep(1000);
 *   }
 * });
 * }</pre>
 */
public final class Shards implements AutoCloseable {
  private static final int MAX_SHARDS = 256;
  private static final Pattern UNPAIRED_SURROGATE = Pattern.compile("\\p{Cs}");
  private static final String REPLACEMENT_CHARACTER = Character.toString(0xfffd);

  private final Group group;
  private final Config config;
  private final Client client;
  private final Client[] lookups; // for each shard; they share connections that renewals do not use
  private final Monitor monitor;
  private volatile Member member;
  private Resources resources; // held from the first lookup until close, to keep its connection
  private boolean closed;

  private Shards(Group group) {
    this.group = group;
    config = group.config();
    client = new Client(config, "lease");
    monitor = new Monitor(config, true);
    var template = new Client(config, "lookup");
    lookups = new Client[group.count()];
    for (int shard = 0; shard < lookups.length; shard++) {
      lookups[shard] = new Client(group.configFor(group.shardElection(shard), ""), template);
    }
  }

  /** Returns a builder. All members specify the same group name and count, from 1 to 256. */
  public static Builder builder(String group, int count) {
    return new Builder(group, count);
  }

  /**
   * Returns the shard of a key, from 0 to count - 1. Every client library gives the same result:
   * the first four bytes of the SHA-256 of the key in UTF-8, as a big-endian unsigned integer,
   * modulo the count.
   *
   * @throws ConfigException unless the count is between 1 and 256
   */
  public static int shardOf(String key, int count) {
    checkRange("count", count, 1, MAX_SHARDS);
    String text = UNPAIRED_SURROGATE.matcher(key).replaceAll(REPLACEMENT_CHARACTER);
    try {
      byte[] digest = MessageDigest.getInstance("SHA-256").digest(text.getBytes(UTF_8));
      return Integer.remainderUnsigned(ByteBuffer.wrap(digest).getInt(), count);
    } catch (NoSuchAlgorithmException e) {
      throw new AssertionError("every Java runtime provides SHA-256", e);
    }
  }

  /**
   * Holds shards in the background without running any work, for {@link #held}.
   */
  public void supervise() {
    supervise((shard, lease) -> {});
  }

  /**
   * Like {@link #supervise(ShardWork, OnStop)}, for work that needs no separate cleanup.
   */
  public void supervise(ShardWork work) {
    supervise(work, shard -> {});
  }

  /**
   * Joins the group on daemon threads until {@link #close}, and runs the work for each shard that
   * this process gains. If the work returns, the shard is kept. If it throws, the stack trace is
   * logged, and only that shard is released and retried. Every failed request is retried.
   *
   * @param onStop runs after a shard's work and before the shard is released
   * @throws IllegalStateException if the shards are already running
   */
  public void supervise(ShardWork work, OnStop onStop) {
    begin(work, requireNonNull(onStop, "onStop"), true).result.exceptionally(this::report);
  }

  /**
   * Joins the group, and runs the work on a new thread for each shard that this process gains. That
   * thread is interrupted when the shard is lost.
   *
   * <p>This method stops all shards, leaves the group and returns if the work returns while its
   * lease is valid, and after {@link #close}. Failures after the first accepted requests are logged
   * and retried.
   *
   * @throws ExecutionException if the work throws while its lease is valid
   * @throws InterruptedException if this thread is interrupted, which first stops the work
   * @throws ConfigException if the first requests are rejected because of an option
   * @throws AuthException if the first requests are rejected because of the credentials
   */
  public void run(ShardWork work) throws InterruptedException, ExecutionException {
    Member running = begin(work, shard -> {}, false);
    try {
      running.result.get();
    } catch (InterruptedException e) {
      running.stop();
      running.awaitStop(defaultCloseMillis());
      throw e;
    } catch (ExecutionException e) {
      if (e.getCause() instanceof ElectionException rejection) {
        throw rejection;
      }
      throw e.getCause() instanceof ExecutionException workFailure ? workFailure : e;
    }
  }

  /** Returns the shards that have a valid lease here, in ascending order. Sends no request. */
  public List<Integer> held() {
    return member == null ? List.of() : member.held();
  }

  /** Returns the state for health checks. It counts as leading if any shard is held. */
  public Election.Status status() {
    return monitor.status(member != null && !member.result.isDone(), !held().isEmpty());
  }

  /**
   * Requests the owner of a shard from an agent. Returns an empty value if the shard is vacant.
   *
   * @throws UnavailableException if every endpoint fails
   */
  public Optional<Leader> owner(int shard) throws InterruptedException {
    checkRange("shard", shard, 0, group.count() - 1);
    synchronized (this) {
      if (resources == null && !closed) {
        resources = Resources.acquire();
      }
    }
    return Observer.lookUp(lookups[shard]);
  }

  /**
   * Leaves the group and interrupts all work, then waits about one term at most until every shard
   * has been released. If the wait times out, each lease is held until its work returns or the JVM
   * exits. A call from the work or from onStop does not wait.
   */
  @Override
  public void close() {
    closeWithin(Duration.ofMillis(defaultCloseMillis()));
  }

  /**
   * Like {@link #close}, but waits for at most the given time.
   *
   * @throws ConfigException if the timeout is negative
   */
  public void closeWithin(Duration timeout) {
    if (timeout.isNegative()) {
      throw new ConfigException("timeout: must not be negative, got " + timeout);
    }
    Resources held;
    synchronized (this) {
      closed = true;
      held = resources;
      resources = null;
    }
    if (member != null) {
      member.stop();
      if (!timeout.isZero()) {
        awaitStop(TimeUnit.MILLISECONDS.convert(timeout));
      }
    }
    if (held != null) {
      held.close();
    }
  }

  private void awaitStop(long timeoutMillis) {
    // Callers often restore the interrupt status just before try-with-resources calls close().
    boolean interrupted = Thread.interrupted();
    try {
      if (!member.awaitStop(timeoutMillis)) {
        config.log(
            Logger.Level.WARNING,
            "close timed out; the lease is held until the work returns or the process exits");
      }
    } catch (InterruptedException e) {
      interrupted = true;
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** Returns one term for the work, plus a round of resignations before it and one after it. */
  private long defaultCloseMillis() {
    return config.termMillis + 2 * (config.urls.size() + 1) * config.resignTimeoutMillis;
  }

  private synchronized Member begin(ShardWork work, OnStop onStop, boolean supervised) {
    if (member != null && !member.result.isDone()) {
      throw new IllegalStateException("the shards are already running");
    }
    var task = new Member.Task(requireNonNull(work, "work"), onStop, supervised);
    var next = new Member(group, client, monitor, task);
    if (closed) {
      monitor.startedAfterClose();
      next.result.complete(null);
    } else {
      next.start();
    }
    member = next;
    return next;
  }

  private Void report(Throwable failure) {
    config.log(Logger.Level.ERROR, "election stopped", failure);
    return null;
  }

  private static void checkRange(String name, int value, int min, int max) {
    if (value < min || value > max) {
      throw new ConfigException(
          name + ": must be between " + min + " and " + max + ", got " + value);
    }
  }

  /** Stops whatever the work of a shard has started. It is never interrupted. */
  @FunctionalInterface
  public interface OnStop {
    /** Returns once nothing depends on the shard's lease. A failure is logged. */
    void run(int shard) throws Exception;
  }

  /** The options of a member. All of them are optional. */
  public static final class Builder {
    private final Election.Builder options;
    private final int count;
    private Duration failBackDelay;

    private Builder(String group, int count) {
      options = Election.builder(requireNonNull(group, "group")).priority(0);
      this.count = count;
    }

    /**
     * Sets the agent URLs. Default: $ELECTION_ENDPOINTS, or localhost:8080. "local://" needs no
     * agent, and is for development and tests only.
     */
    public Builder endpoints(String... endpoints) {
      options.endpoints(endpoints);
      return this;
    }

    /** Sets the namespace of the group. Default: "default". */
    public Builder kind(String kind) {
      options.kind(kind);
      return this;
    }

    /** Sets the member name, which gets a random suffix. Default: the host name. */
    public Builder name(String name) {
      options.name(name);
      return this;
    }

    /** Omits the suffix, for agents that bind names to credentials. */
    public Builder exactName(boolean exactName) {
      options.exactName(exactName);
      return this;
    }

    /** Sets the lease duration. Default: 15 seconds. */
    public Builder term(Duration term) {
      options.term(term);
      return this;
    }

    /** Sets how long before a lease expires its work is interrupted. Default: term / 6. */
    public Builder grace(Duration grace) {
      options.grace(grace);
      return this;
    }

    /** Sets text that others can read for this member's shards, such as its address. */
    public Builder metadata(String metadata) {
      options.metadata(metadata);
      return this;
    }

    /** Sets how long a member waits before a running shard moves to it. Default: one term. */
    public Builder failBackDelay(Duration failBackDelay) {
      this.failBackDelay = requireNonNull(failBackDelay, "failBackDelay");
      return this;
    }

    /** Sets how long a shard stays with a new owner at least. */
    public Builder minTenure(Duration minTenure) {
      options.minTenure(minTenure);
      return this;
    }

    /** Sets how long a shard stays vacant after its lease expires. */
    public Builder lockDelay(Duration lockDelay) {
      options.lockDelay(lockDelay);
      return this;
    }

    /** Sets a bearer token. Default: $ELECTION_BEARER. */
    public Builder bearer(String bearer) {
      options.bearer(bearer);
      return this;
    }

    /** Sets a token file, which is reread after a 401. Default: $ELECTION_BEARER_FILE. */
    public Builder bearerFile(Path bearerFile) {
      options.bearerFile(bearerFile);
      return this;
    }

    /** Sets a PEM file of CA certificates, reread after a failure. Default: $ELECTION_TLS_CA. */
    public Builder caFile(Path caFile) {
      options.caFile(caFile);
      return this;
    }

    /** Replaces the CA file, $ELECTION_TLS_CERT and $ELECTION_TLS_KEY. */
    public Builder sslContext(SSLContext sslContext) {
      options.sslContext(sslContext);
      return this;
    }

    /** Sets the logger. Default: the system logger "electionagent.client". */
    public Builder logger(Logger logger) {
      options.logger(logger);
      return this;
    }

    /**
     * Validates the options without contacting an agent.
     *
     * @throws ConfigException if an option is invalid
     */
    public Shards build() {
      checkRange("count", count, 1, MAX_SHARDS);
      options.failBackDelay(failBackDelay == null ? options.term : failBackDelay);
      var config = new Config(options);
      new Limits(config).check(options.kind, options.election, true);
      return new Shards(new Group(options.kind, options.election, count, config));
    }
  }
}
