package electionagent.client;

/** The task that only the leader runs. */
@FunctionalInterface
public interface Work {
  /** Runs until the lease is no longer valid. The thread is interrupted at that moment. */
  void run(Lease lease) throws Exception;
}
