package electionagent.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.math.BigDecimal;
import java.time.DateTimeException;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeFormatterBuilder;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.LongSupplier;
import java.util.regex.Pattern;

/**
 * The record of a job, as {@code electctl run} stores it in the checkpoint. Times are Unix times in
 * milliseconds, and 0 if they are unknown. The success and the attempts can be null. Only a new
 * {@link #copy} may be modified.
 */
final class JobRecord implements Cloneable {
  static final JobRecord NONE = new JobRecord();
  static final String RUNNER = "service";

  private static final int CANDIDATE_BYTES = 240;
  private static final int ERROR_BYTES = 120;
  private static final int SHORT_ERROR_BYTES = 40;
  private static final int MAX_BYTES = 1024;
  private static final BigDecimal MAX_NUMBER = BigDecimal.valueOf(1L << 40);
  private static final Pattern TIME =
      Pattern.compile("(\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d)(?:\\.(\\d{3})\\d*)?Z");
  private static final DateTimeFormatter TIME_FORMAT =
      new DateTimeFormatterBuilder().appendInstant(3).toFormatter();

  // Omit more and more of the members that no decision needs, until the record fits.
  private static final List<Consumer<JobRecord>> SHORTENINGS =
      List.of(
          record -> record.cutErrors(SHORT_ERROR_BYTES),
          record -> record.shortenSuccess(true),
          record -> record.lastFailure = null,
          record -> {
            record.cutErrors(0);
            record.history = "";
            record.nextAt = 0;
            record.overdueAt = 0;
            record.clearRetry();
          },
          record -> record.shortenSuccess(false));

  String schedule = "";
  long dueAt; // the job is overdue after this time
  long overdueAt; // for readers: replaces dueAt, from which 1.2 infers a missed run
  Success success;
  Attempt attempt;
  String runner = ""; // "service" or "command"
  long nextAt; // the next scheduled time, for readers that cannot evaluate the schedule
  long requestedAt; // one more time, from `electctl jobs run` or the previous schedule
  long pausedUntil;
  long retryAt; // for readers: the earliest retry, unless the attempt succeeds
  long maxAttempts; // for readers: the limit, if the attempt has reached it
  Attempt lastFailure; // before the attempt, and only while that has not failed
  String history = ""; // a letter for each time that ran before that of the attempt
  boolean forgotten; // retired, so lists and alerts omit the job

  record Success(long invokedAt, long finishedAt, String host, String candidate) {}

  /**
   * The period is the scheduled time, and the number counts the attempts for it from 1. The local
   * time is the period in the runner's time zone data, if the schedule names a zone.
   */
  record Attempt(
      String result,
      long status,
      long number,
      String host,
      long period,
      long invokedAt,
      long startedAt,
      long durationMillis,
      String error,
      long localTime) {
    Attempt with(String result, String error) {
      return with(result, error, localTime);
    }

    private Attempt with(String result, String error, long local) {
      return new Attempt(
          result, status, number, host, period, invokedAt, startedAt, durationMillis, error, local);
    }

    Attempt withoutLocalTime() {
      return with(result, error, 0);
    }

    /** Number 0 marks a retry that an operator has requested. */
    Attempt withoutNumber() {
      return new Attempt(
          result, status, 0, host, period, invokedAt, startedAt, durationMillis, error, localTime);
    }

    private Attempt cutError(int maxBytes) {
      return with(result, cut(error, maxBytes));
    }

    private Map<String, Object> members() {
      var members = new LinkedHashMap<String, Object>();
      members.put("result", result);
      members.put("status", status);
      members.put("number", number);
      members.put("host", host);
      members.put("period", formatTime(period));
      members.put("invoked_at", formatTime(invokedAt));
      members.put("started_at", formatTime(startedAt));
      members.put("duration_ms", durationMillis);
      if (!error.isEmpty()) {
        members.put("error", error);
      }
      if (localTime != 0 && result.equals("succeeded")) { // it would only take space in a failure
        members.put("local_time", formatTime(localTime));
      }
      return members;
    }
  }

  /** The election or its checkpoint does not belong to a job, or the record is damaged. */
  static final class InvalidException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    InvalidException(String message) {
      super(message);
    }
  }

  /** Returns NONE if there is no record. Retries while millisLeft is positive. */
  static JobRecord read(Session session, LongSupplier millisLeft) throws InterruptedException {
    return session.checkpoint().read(millisLeft).map(JobRecord::parse).orElse(NONE);
  }

  /** Ignores unknown members, as electctl does. Errors do not quote the text of a checkpoint. */
  static JobRecord parse(String text) {
    Members root;
    try {
      root = new Members(Json.parse(text));
    } catch (IllegalArgumentException e) {
      throw new InvalidException("the checkpoint is not a job record: it is not a JSON object");
    }
    Members job = root.object("job");
    var success =
        new Success(
            root.time("invoked_at"),
            root.time("finished_at"),
            root.string("host"),
            root.string("candidate"));
    boolean succeeded = success.invokedAt != 0;
    check(succeeded == (success.finishedAt != 0), succeeded ? "finished_at" : "invoked_at");
    long dueAt = job.time("due_at");
    // The first format has only the success. An application can store these times too.
    boolean namesHost = root.values.containsKey("host") && root.values.containsKey("candidate");
    check(dueAt != 0 || succeeded && namesHost, "due_at");
    var record = new JobRecord();
    record.schedule = job.string("schedule");
    record.dueAt = dueAt;
    record.overdueAt = job.time("overdue_at");
    record.success = succeeded ? success : null;
    record.attempt = parseAttempt(job, "attempt");
    record.runner = job.string("runner");
    record.nextAt = job.time("next_at");
    record.requestedAt = job.time("requested_at");
    record.pausedUntil = job.time("paused_until");
    record.retryAt = job.time("retry_at");
    record.maxAttempts = job.number("max_attempts");
    record.lastFailure = parseAttempt(job, "last_failure");
    record.history = job.string("history");
    record.forgotten = Boolean.TRUE.equals(job.values.get("forgotten"));
    return record;
  }

  static boolean isRetired(String text) {
    try {
      return parse(text).forgotten;
    } catch (InvalidException e) {
      return false;
    }
  }

  private static Attempt parseAttempt(Members job, String name) {
    if (!job.values.containsKey(name)) {
      return null;
    }
    Members members = job.object(name);
    check(!members.string("result").isEmpty(), "result");
    check(!members.string("period").isEmpty(), "period");
    return new Attempt(
        members.string("result"),
        members.number("status"),
        members.number("number"),
        members.string("host"),
        members.time("period"),
        members.time("invoked_at"),
        members.time("started_at"),
        members.number("duration_ms"),
        members.string("error"),
        members.time("local_time"));
  }

  JobRecord copy() {
    try {
      return (JobRecord) clone();
    } catch (CloneNotSupportedException e) {
      throw new AssertionError(e);
    }
  }

  void clearRetry() {
    retryAt = 0;
    maxAttempts = 0;
  }

  String format() {
    JobRecord shorter = copy();
    String text = toJson();
    for (var shortening : SHORTENINGS) {
      if (text.getBytes(UTF_8).length > MAX_BYTES) {
        shortening.accept(shorter);
        text = shorter.toJson();
      }
    }
    return text;
  }

  private void cutErrors(int maxBytes) {
    attempt = attempt == null ? null : attempt.cutError(maxBytes);
    lastFailure = lastFailure == null ? null : lastFailure.cutError(maxBytes);
  }

  private void shortenSuccess(boolean keepHost) {
    if (success != null) {
      String host = keepHost ? success.host : "";
      success = new Success(success.invokedAt, success.finishedAt, host, "");
    }
  }

  private String toJson() {
    var root = new LinkedHashMap<String, Object>();
    if (success != null) {
      root.put("invoked_at", formatTime(success.invokedAt));
      root.put("finished_at", formatTime(success.finishedAt));
      root.put("host", success.host);
      root.put("candidate", cut(success.candidate, CANDIDATE_BYTES));
    }
    var job = new LinkedHashMap<String, Object>();
    root.put("job", job);
    job.put("schedule", schedule);
    job.put("due_at", formatTime(dueAt));
    job.put("overdue_at", overdueAt == 0 ? "" : formatTime(overdueAt));
    job.put("forgotten", forgotten ? true : "");
    job.put("runner", runner);
    job.put("next_at", nextAt == 0 ? "" : formatTime(nextAt));
    job.put("requested_at", requestedAt == 0 ? "" : formatTime(requestedAt));
    job.put("paused_until", pausedUntil == 0 ? "" : formatTime(pausedUntil));
    job.put("retry_at", retryAt == 0 ? "" : formatTime(retryAt));
    job.put("max_attempts", maxAttempts == 0 ? "" : maxAttempts);
    job.put("history", history);
    job.put("attempt", attempt == null ? "" : attempt.members());
    job.put("last_failure", lastFailure == null ? "" : lastFailure.members());
    job.values().removeIf(""::equals);
    return Json.write(root);
  }

  /** Returns the first line. Control characters become spaces, because agents reject a NUL. */
  static String errorLine(String text) {
    return cut(text, ERROR_BYTES).lines().findFirst().orElse("").replaceAll("\\p{Cntrl}", " ");
  }

  static String formatTime(long time) {
    return TIME_FORMAT.format(Instant.ofEpochMilli(time));
  }

  /** Returns at most that many bytes of the text, without splitting a character. */
  static String cut(String text, int maxBytes) {
    byte[] bytes = text.getBytes(UTF_8);
    int end = Math.min(maxBytes, bytes.length);
    while (end < bytes.length && (bytes[end] & 0xc0) == 0x80) {
      end--;
    }
    return new String(bytes, 0, end, UTF_8);
  }

  private static void check(boolean condition, String member) {
    if (!condition) {
      throw invalid(member);
    }
  }

  private static InvalidException invalid(String member) {
    return new InvalidException(
        "the checkpoint is not a job record: \"" + member + "\" is missing or invalid");
  }

  /** A JSON object. A missing member is empty or 0. */
  private record Members(Map<?, ?> values) {
    Members object(String name) {
      return new Members(get(name, Map.class, Map.of()));
    }

    String string(String name) {
      return get(name, String.class, "");
    }

    long number(String name) {
      BigDecimal value = get(name, BigDecimal.class, BigDecimal.ZERO);
      check(value.scale() == 0 && value.signum() >= 0 && value.compareTo(MAX_NUMBER) <= 0, name);
      return value.longValue();
    }

    long time(String name) {
      var match = TIME.matcher(get(name, String.class, formatTime(0)));
      check(match.matches(), name);
      try {
        long seconds = LocalDateTime.parse(match.group(1)).toEpochSecond(ZoneOffset.UTC);
        return seconds * 1000 + (match.group(2) == null ? 0 : Integer.parseInt(match.group(2)));
      } catch (DateTimeException e) {
        throw invalid(name);
      }
    }

    private <T> T get(String name, Class<T> type, T missing) {
      Object value = values.containsKey(name) ? values.get(name) : missing;
      check(type.isInstance(value), name);
      return type.cast(value);
    }
  }
}
