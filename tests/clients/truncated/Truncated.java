import electionagent.client.Election;

/**
 * Leads with a title as its metadata, and stores the title in two checkpoints. The argument is the
 * number of UTF-16 code units to remove from the end of the title.
 */
final class Truncated {
  public static void main(String[] args) throws InterruptedException {
    String whole = "order " + Character.toString(0x1F4E6);
    String title = whole.substring(0, whole.length() - Integer.parseInt(args[0]));
    Election election = Election.builder("job").metadata(title).build();
    election.supervise(
        lease -> {
          lease.writeCheckpoint("1 " + title);
          lease.writeCheckpoint("2 " + title);
          System.out.println("written");
        });
    Thread.currentThread().join();
  }
}
