package com.example.shop;

import java.util.concurrent.locks.LockSupport;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.SmartLifecycle;

/** Also stands for a client that the work uses, such as Spring's Redis connection factory. */
@SpringBootApplication
class Shop implements SmartLifecycle {
  private volatile boolean running;

  public static void main(String[] args) {
    var context = SpringApplication.run(Shop.class, args);
    if (System.getenv("RESTART") != null) { // as for a cached test context
      context.stop();
      context.start();
    }
    Runtime.getRuntime().addShutdownHook(new Thread(Shop::reportInterrupt));
    System.out.println("shop is ready");
  }

  /** After SIGTERM, the library's informational messages no longer reach the log. */
  private static void reportInterrupt() {
    System.out.println("shutting down");
    for (var threads = Thread.getAllStackTraces().keySet(); ; LockSupport.parkNanos(10_000_000)) {
      var work = threads.stream().filter(t -> t.isAlive() && t.getName().equals("election-work"));
      var interrupted = work.map(Thread::isInterrupted).toList();
      if (interrupted.isEmpty() || interrupted.contains(true)) {
        System.out.println(interrupted.isEmpty() ? "no work is running" : "work is interrupted");
        return;
      }
    }
  }

  @Override
  public void start() {
    running = true;
  }

  @Override
  public void stop() {
    running = false;
    System.out.println("client has stopped");
  }

  @Override
  public boolean isRunning() {
    return running;
  }

  @Override
  public int getPhase() {
    return 0;
  }
}
