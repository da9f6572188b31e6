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
import java.util.Map;
import java.util.regex.Pattern;

/**
 * The record of a job, as {@code electctl run} stores it in the checkpoint. Times are Unix times in
 * milliseconds, and 0 if they are unknown. The success and the attempt can be null. There is no
 * member "forgotten", so every write clears it.
 */
record JobRecord(String schedule, long dueAt, Success success, Attempt attempt) {
  static final JobRecord NONE = new JobRecord("", 0, null, null);

  private static final int CANDIDATE_BYTES = 240;
  private static final int MAX_BYTES = 1024;
  private static final BigDecimal MAX_NUMBER = BigDecimal.valueOf(1L << 40);
  private static final Pattern TIME =
      Pattern.compile("(\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d)(?:\\.(\\d{3})\\d*)?Z");
  private static final DateTimeFormatter TIME_FORMAT =
      new DateTimeFormatterBuilder().appendInstant(3).toFormatter();

  record Success(long invokedAt, long finishedAt, String host, String candidate) {}

  /** The period is the scheduled time, and the number counts the attempts for it from 1. */
  record Attempt(
      String result,
      long status,
      long number,
      String host,
      long period,
      long invokedAt,
      long startedAt,
      long durationMillis) {}

  /** The election or its checkpoint does not belong to a job, or the record is damaged. */
  static final class InvalidException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    InvalidException(String message) {
      super(message);
    }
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
    check(dueAt != 0 || succeeded, "due_at"); // an older electctl stores only the success
    return new JobRecord(
        job.string("schedule"),
        dueAt,
        succeeded ? success : null,
        job.values.containsKey("attempt") ? parseAttempt(job.object("attempt")) : null);
  }

  private static Attempt parseAttempt(Members members) {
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
        members.number("duration_ms"));
  }

  JobRecord withAttempt(Attempt other) {
    return new JobRecord(schedule, dueAt, success, other);
  }

  String format() {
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
    if (attempt != null) {
      var members = new LinkedHashMap<String, Object>();
      members.put("result", attempt.result);
      members.put("status", attempt.status);
      members.put("number", attempt.number);
      members.put("host", attempt.host);
      members.put("period", formatTime(attempt.period));
      members.put("invoked_at", formatTime(attempt.invokedAt));
      members.put("started_at", formatTime(attempt.startedAt));
      members.put("duration_ms", attempt.durationMillis);
      job.put("attempt", members);
    }
    if (Json.write(root).getBytes(UTF_8).length > MAX_BYTES) { // long names with many escapes
      root.put("candidate", "");
    }
    return Json.write(root);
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
