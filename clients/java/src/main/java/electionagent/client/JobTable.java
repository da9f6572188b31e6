package electionagent.client;

import java.lang.System.Logger;
import java.util.Collection;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The jobs of one instance, by name. A name keeps its runner through every put and remove, so that
 * its runs cannot overlap. A removed job stays until its record is retired. This is thread-safe.
 */
final class JobTable {
  private final Config config;
  private final Client client;
  private final String kind;
  private final JobRunner.Shared shared;
  private final Map<String, JobRunner> jobs = new ConcurrentHashMap<>(); // changed under the lock

  JobTable(Config config, String kind, JobRunner.Shared shared) {
    this.config = config;
    this.kind = kind;
    this.shared = shared;
    client = new Client(config, "lease");
  }

  /** Returns null if there is no such job. */
  JobRunner get(String name) {
    return jobs.get(name);
  }

  Collection<JobRunner> all() {
    return jobs.values();
  }

  void put(String name, JobDefinition.Rules rules, JobCall.Code code, boolean mayReplace) {
    JobSchedule schedule;
    JobRunner job;
    synchronized (this) {
      JobDefinition old = jobs.containsKey(name) ? jobs.get(name).changes.latest() : null;
      if (old != null && !mayReplace) {
        throw new ConfigException("name: job \"" + name + "\" has already been added");
      } else if (old != null && old.rules().equals(rules)) {
        jobs.get(name).changes.setCode(code);
        return;
      }
      schedule = parse(name, rules);
      job = findOrCreate(name);
      job.changes.put(new JobDefinition(rules, schedule, code, shared.clock().millis()));
      jobs.put(name, job);
    }
    job.markStale();
    new Limits(job.config).check(kind, name, false);
    String rule = schedule.mustMatch();
    if (rule != null) {
      String next = schedule.nextTimes(shared.clock().millis() / 1000);
      String fields = " must_match=" + rule + " next=" + next;
      job.config.logFields(Logger.Level.WARNING, JobSchedule.DAY_FIELDS_WARNING, fields, null);
    }
  }

  synchronized void remove(String name) {
    JobRunner job = findOrCreate(name);
    if (job.changes.removal() == null) {
      job.remove();
      jobs.put(name, job);
      job.markStale();
    }
  }

  /** Forgets a removed job that needs no further check. Returns whether the job is gone. */
  boolean dropIfRetired(JobRunner job) {
    if (job.changes.removal() != null) {
      synchronized (this) {
        JobRemoval removal = job.changes.removal();
        if (removal != null && removal.isFinal()) {
          jobs.remove(job.name, job);
        }
      }
    }
    return jobs.get(job.name) != job;
  }

  /** Returns a client for the election of a job. The suffix follows the candidate's name. */
  Client newClient(String name, String suffix) {
    Config.require(!name.isEmpty(), "name: must not be empty");
    return new Client(new Config(config, "/election/", kind, name, config.name + suffix), client);
  }

  private JobRunner findOrCreate(String name) {
    JobRunner job = jobs.get(name);
    return job != null ? job : new JobRunner(name, newClient(name, ""), shared);
  }

  private JobSchedule parse(String name, JobDefinition.Rules rules) {
    try {
      var schedule = new JobSchedule(rules.schedule(), rules.zone());
      long now = shared.clock().millis();
      new JobPlan(schedule, "", 1, now).decide(JobRecord.NONE, now); // fails if no time matches
      return schedule;
    } catch (ConfigException e) {
      throw new ConfigException("invalid schedule for job \"" + name + "\": " + e.getMessage());
    }
  }
}
