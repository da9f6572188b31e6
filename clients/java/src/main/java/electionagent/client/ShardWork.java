package electionagent.client;

/** The task that only the owner of a shard runs. */
@FunctionalInterface
public interface ShardWork {
  /** Runs until the lease is no longer valid. The thread is interrupted at that moment. */
  void run(int shard, Lease lease) throws Exception;
}
