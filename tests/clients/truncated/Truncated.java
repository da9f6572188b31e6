import electionagent.client.ConfigException;
import electionagent.client.Election;

/**
 * Leads with a title as its metadata, and stores the title in its second checkpoint. The argument
 * is the number of UTF-16 code units to remove from the end of the title.
 */
final class Truncated {
  public static void main(String[] args) throws InterruptedException {
    String whole = "order " + Character.toString(0x1F4E6);
    String title = whole.substring(0, whole.length() - Integer.parseInt(args[0]));
    Election election = Election.builder("job").metadata(title).build();
    election.supervise(
        lease -> {
          lease.writeCheckpoint("previous");
          try {
            lease.writeCheckpoint(title);
          } catch (ConfigException e) {
            System.out.println("rejected: " + e.getMessage());
          }
          System.out.println("exact: " + lease.readCheckpoint().orElseThrow().equals(title));
        });
    Thread.currentThread().join();
  }
}
