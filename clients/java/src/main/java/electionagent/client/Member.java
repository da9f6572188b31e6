package electionagent.client;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;

/** Runs one candidate for each assigned shard, for one call of run or supervise. */
final class Member {
  /** Completes once every shard is released. A failure of the work is an ExecutionException. */
  final CompletableFuture<Void> result = new CompletableFuture<>();

  private final Group group;
  private final Client client;
  private final Monitor monitor;
  private final Membership membership;
  private final Task task;
  private final Thread thread = Threads.daemon("election-member", this::run);
  private volatile boolean accepted; // a shard has been led, so later rejections are retried

  // Guarded by this, except that any thread can read the candidates.
  private final Map<Integer, Candidate> candidates = new ConcurrentHashMap<>();
  private final List<Thread> ending = new ArrayList<>(); // of the candidates that finish last
  private Set<Integer> assigned = Set.of();
  private boolean stopped;
  private boolean ended; // by a shard or a rejection
  private Throwable failure;

  record Task(ShardWork work, Shards.OnStop onStop, boolean supervised) {}

  Member(Group group, Client client, Monitor monitor, Task task) {
    this.group = group;
    this.client = client;
    this.monitor = monitor;
    this.task = task;
    membership = new Membership(group, client, monitor, task.supervised());
  }

  void start() {
    thread.start();
  }

  synchronized void stop() {
    if (!stopped) {
      stopped = true;
      thread.interrupt();
    }
  }

  /** Returns false on a timeout. Does not wait on a thread that a candidate is waiting for. */
  boolean awaitStop(long timeoutMillis) throws InterruptedException {
    Thread caller = Thread.currentThread();
    if (snapshot().values().stream().anyMatch(candidate -> candidate.dependsOn(caller))) {
      return true;
    }
    if (!Threads.await(result, timeoutMillis)) {
      return false;
    }
    Threads.join(thread, Lease.TICK_MILLIS);
    return true;
  }

  List<Integer> held() {
    return snapshot().entrySet().stream()
        .filter(entry -> entry.getValue().isLeader())
        .map(Map.Entry::getKey)
        .toList();
  }

  /** Takes no lock, because the member could queue behind the application's virtual threads. */
  private Map<Integer, Candidate> snapshot() {
    return new TreeMap<>(candidates);
  }

  private void run() {
    Resources resources = Resources.acquire();
    try {
      followAssignments();
      leave();
    } catch (InterruptedException | RuntimeException | Error e) {
      end(e);
    } finally {
      resources.close();
    }
    Throwable outcome;
    synchronized (this) {
      outcome = failure;
    }
    if (outcome == null) {
      result.complete(null);
    } else {
      monitor.remember(outcome instanceof ExecutionException ? outcome.getCause() : outcome);
      result.completeExceptionally(outcome);
    }
  }

  private void followAssignments() {
    try {
      while (!isStopped()) {
        try {
          membership.next().ifPresentOrElse(this::apply, this::stopCandidates);
        } catch (RuntimeException | Error e) {
          monitor.shortage.survive(e); // the next assignment starts the missing candidates
        }
      }
    } catch (InterruptedException expected) {
      // From stop().
    } catch (RuntimeException | Error e) {
      end(e);
    }
    Thread.interrupted(); // stop() interrupts only once
  }

  private void leave() throws InterruptedException {
    try {
      // Leave first, so that the successors are already waiting, unless there is an outage.
      membership.leave(this::stopCandidates);
    } finally {
      stopCandidates();
    }
    synchronized (this) {
      while (!candidates.isEmpty()) {
        wait();
      }
    }
    ending.forEach(other -> Threads.join(other, Lease.TICK_MILLIS));
  }

  private synchronized boolean isStopped() {
    return stopped;
  }

  /** Stops the member. The first outcome counts, and is null if the work returned. */
  private synchronized void end(Throwable outcome) {
    if (!ended) {
      ended = true;
      failure = outcome;
    }
    stop();
  }

  private synchronized void stopCandidates() {
    assigned = Set.of();
    candidates.values().forEach(Candidate::stop);
  }

  private synchronized void apply(Set<Integer> shards) {
    assigned = shards;
    candidates.values().removeIf(Candidate::hasDied);
    candidates.forEach((shard, candidate) -> candidate.setRetiring(!shards.contains(shard)));
    shards.forEach(this::startIfDue);
  }

  private synchronized void startIfDue(int shard) {
    if (stopped || !assigned.contains(shard) || candidates.containsKey(shard)) {
      return;
    }
    Work work =
        lease -> {
          accepted = true;
          task.work().run(shard, lease);
        };
    var bound = new Candidate.Task(work, () -> task.onStop().run(shard), task.supervised());
    Config config = group.configFor(group.shardElection(shard), membership.name);
    var candidate =
        new Candidate(config, new Client(config, client), new Monitor(config, monitor), bound);
    candidate.session.accepted = accepted;
    candidate.result.whenComplete((returned, error) -> finished(shard, returned, error));
    Integer key = shard;
    candidates.put(key, candidate);
    try {
      candidate.start();
    } catch (OutOfMemoryError e) {
      candidates.remove(key);
      throw e;
    }
  }

  private synchronized void finished(int shard, Boolean returned, Throwable error) {
    candidates.remove(shard);
    if (error == null ? returned : !(task.supervised() && Shortage.isCauseOf(error))) {
      end(error);
    }
    if (stopped) {
      ending.add(Thread.currentThread());
      notifyAll();
    }
    startIfDue(shard);
  }
}
