import electionagent.client.Election;
import electionagent.client.Jobs;
import electionagent.client.Lease;
import electionagent.client.Shards;
import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.channels.spi.AbstractInterruptibleChannel;
import java.time.Duration;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import java.util.logging.Logger;

/** A service whose logger, resolver and runtime can fail. See test_client_surroundings.py. */
public class Host {
  // System.in allocates its buffer at first use, when the heap can be full.
  static final FileInputStream IN = new FileInputStream(FileDescriptor.in);
  // These lines are printed while the heap is full. Each starts with a newline, because the JVM
  // reports an uncaught error in several writes to the same pipe.
  static final FileOutputStream OUT = new FileOutputStream(FileDescriptor.out);
  static final byte[] OK = "\nok\n".getBytes();
  static final byte[] STARTED = "\nstarted\n".getBytes();
  static final byte[] CANCELED = "\ncanceled\n".getBytes();
  static final byte[] ON_STOP = "\non_stop\n".getBytes();
  static final Logger LOGGER = Logger.getLogger("electionagent.client");

  // Root is exempt from the limit on threads, so this fails in their constructor instead.
  static final ThreadLocal<String> THREAD_LIMIT = new InheritableThreadLocal<>() {
    @Override
    protected String childValue(String value) {
      if (fault.equals("no_threads")) {
        throw new OutOfMemoryError("unable to create native thread");
      }
      return value;
    }
  };

  static volatile String fault = "";
  static Object[] ballast;

  /** Blocks the thread that interrupts its reader, as a file on an unreachable server does. */
  static final class HungChannel extends AbstractInterruptibleChannel {
    void read() {
      begin();
      System.out.println("reading");
      hang();
    }

    @Override
    protected void implCloseChannel() {
      hang();
    }
  }

  static void hang() {
    new Semaphore(0).acquireUninterruptibly();
  }

  static void work(Lease lease) throws IOException {
    OUT.write(STARTED);
    while (!Thread.interrupted()) {
      LockSupport.park();
    }
    if (ballast == null) {
      System.out.println("reason " + lease.reason());
    }
    OUT.write(CANCELED);
    throw new IOException("cleanup failed");
  }

  static void fillHeapUntilNextLine() throws IOException {
    OUT.write(OK, 0, IN.available()); // loads the classes while that is possible
    try {
      while (true) {
        ballast = new Object[] {ballast};
      }
    } catch (OutOfMemoryError e) {
      OUT.write(OK);
      IN.read();
      ballast = null;
    }
  }

  /** Takes the interface, the term and the hosts file. */
  public static void main(String[] args) throws IOException {
    System.setProperty("jdk.net.hosts.file", args[2]);
    THREAD_LIMIT.set("");
    LOGGER.setFilter(entry -> {
      if (fault.equals("block_log")) {
        hang();
      }
      System.out.println(entry.getMessage());
      return false;
    });
    Duration term = Duration.ofMillis(Long.parseLong(args[1]));
    if (args[0].equals("election")) {
      var election = Election.builder("job").name("a").term(term).build();
      election.supervise(lease -> work(lease), () -> OUT.write(ON_STOP));
    } else if (args[0].equals("shards")) {
      var shards = Shards.builder("job", 1).name("a").term(term).build();
      shards.supervise((shard, lease) -> work(lease), shard -> OUT.write(ON_STOP));
    } else {
      var jobs = Jobs.builder().name("a").term(term).build();
      jobs.add("job", "@every 1s", (lease, at) -> work(lease));
      jobs.supervise();
    }
    var input = new BufferedReader(new InputStreamReader(IN));
    for (String line; (line = input.readLine()) != null; OUT.write(OK)) {
      fault = line;
      if (line.equals("no_memory")) {
        fillHeapUntilNextLine();
      } else if (line.equals("block_interrupt")) {
        var other = Election.builder("other").name("a").term(term.dividedBy(2)).build();
        other.supervise(lease -> new HungChannel().read());
      }
    }
  }
}
