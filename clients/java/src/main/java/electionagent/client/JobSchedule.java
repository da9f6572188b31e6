package electionagent.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.math.BigInteger;
import java.time.Instant;
import java.time.LocalDate;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.zone.ZoneOffsetTransition;
import java.time.zone.ZoneRules;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Locale;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.LongStream;

/**
 * A cron expression of {@code electctl run --schedule}, or an interval. Times are Unix times in
 * seconds. A local time is a Unix time plus the zone's UTC offset. This class is immutable.
 */
final class JobSchedule {
  static final String DAY_FIELDS_WARNING =
      "schedule restricts both day of month and day of week, which other schedulers combine"
          + " differently; restrict only the day of week, and check the date in the function";

  private static final int MAX_BYTES = 200;
  private static final long DAY = 86_400;
  // February 29 can take 40 years to fall on a given day of the week.
  private static final long HORIZON = 41 * 366 * DAY;
  private static final long NEVER = Long.MAX_VALUE;
  private static final int SUNDAY = 7;
  private static final Pattern WORD = Pattern.compile("\\S+");
  private static final Pattern INTERVAL = Pattern.compile("(?:(\\d+)h)?(?:(\\d+)m)?(?:(\\d+)s)?");
  private static final String EXTRA_FIELDS_HINT =
      "; remove the seconds field (first in Spring and Quartz) and the year field (sixth in"
          + " EventBridge, seventh in Quartz), and write days of the week as names, because 1 is"
          + " Sunday in Quartz and EventBridge; for an interval in seconds, use @every, as in"
          + " @every 10s";
  private static final String MONTHS =
      "january february march april may june july august september october november december";
  private static final String WEEKDAYS = "sunday monday tuesday wednesday thursday friday saturday";

  /** The text as stored in the record. */
  final String text;

  final ZoneId zone;
  private final Times times;
  private final boolean namesZone;

  private interface Times {
    /** Returns the first scheduled time from start on. Any result after end means "none". */
    long first(long start, long end);
  }

  /** The zone's name is null if the option is not set. */
  JobSchedule(String expression, String zoneName) {
    List<String> words =
        new ArrayList<>(WORD.matcher(expression).results().map(MatchResult::group).toList());
    if (zoneName != null) {
      words.add(0, "CRON_TZ=" + zoneName);
    }
    text = String.join(" ", words);
    int size = text.getBytes(UTF_8).length;
    Config.require(size <= MAX_BYTES, "must be at most " + MAX_BYTES + " bytes, got " + size);
    String prefix = startsWithZone(words) ? words.remove(0) : null;
    Config.require(!startsWithZone(words), "the time zone is specified twice");
    namesZone = prefix != null;
    zone = prefix == null ? ZoneOffset.UTC : loadZone(prefix.substring(prefix.indexOf('=') + 1));
    if (!words.isEmpty() && words.get(0).equalsIgnoreCase("@every")) {
      Config.require(prefix == null, "@every takes no time zone");
      times = every(String.join(" ", words.subList(1, words.size())));
    } else {
      times = new Cron(expandMacro(words), zone.getRules());
    }
  }

  /** Returns the first scheduled time after the given time. */
  long next(long time) {
    long found = times.first(time + 1, time + HORIZON);
    Config.require(found <= time + HORIZON, "the expression never matches in this time zone");
    return found;
  }

  /** Returns the last scheduled time at or before the given time. */
  long latest(long time) {
    long found = NEVER;
    for (long low = time - HORIZON, high = time; low <= high; ) {
      long middle = low + (high - low) / 2;
      long later = times.first(middle, high);
      if (later > high) {
        high = middle - 1;
      } else {
        found = later;
        low = later + 1;
      }
    }
    Config.require(found != NEVER, "the expression never matches in this time zone");
    return found;
  }

  /** Returns the local time of a scheduled time, or 0 for other times and without a zone. */
  long localTime(long time) {
    if (times instanceof Cron cron && namesZone && next(time - 1) == time) {
      return cron.localTime(time);
    }
    return 0;
  }

  /** Returns whether a local time that occurs twice runs only once. */
  boolean isFixed() {
    return times instanceof Cron cron && cron.fixed;
  }

  /** Returns how the day fields combine, or null unless both are restricted. */
  String mustMatch() {
    if (times instanceof Cron cron && cron.restrictsBothDays) {
      return cron.needsBothDays ? "both" : "either";
    }
    return null;
  }

  /** Lists the first three scheduled times after the given time. */
  String nextTimes(long time) {
    var found = LongStream.iterate(next(time), this::next).limit(3);
    return String.join(", ", found.mapToObj(at -> Instant.ofEpochSecond(at).toString()).toList());
  }

  private static boolean startsWithZone(List<String> words) {
    return !words.isEmpty() && words.get(0).matches("(?s)(CRON_)?TZ=.*");
  }

  private static ZoneId loadZone(String quoted) {
    String name = quoted.replaceFirst("^([\"'])(.*)\\1$", "$2");
    // ZoneId.of also accepts offsets, which electctl and the other libraries do not.
    Config.require(
        ZoneId.getAvailableZoneIds().contains(name),
        "unknown time zone \"" + name + "\"; use a name such as Europe/Berlin");
    return ZoneId.of(name);
  }

  /** Returns the multiples of an interval since 1970. */
  private static Times every(String text) {
    var match = INTERVAL.matcher(text);
    long seconds = 0;
    for (int unit = 1; unit <= 3 && match.matches(); unit++) {
      seconds = seconds * 60 + (match.group(unit) == null ? 0 : number(match.group(unit)));
    }
    long interval = seconds;
    Config.require(
        0 < interval && interval <= 366 * DAY,
        "@every: expected integers with the units h, m and s, such as 90s or 1h30m, from 1s to"
            + " 8784h, got "
            + Json.quote(text));
    return (start, end) -> start + Math.floorMod(-start, interval);
  }

  private static List<String> expandMacro(List<String> words) {
    String text = String.join(" ", words).toLowerCase(Locale.ROOT);
    if (words.size() != 1 && !text.startsWith("@")) {
      return words;
    }
    return switch (text) {
      case "@hourly" -> List.of("0", "*", "*", "*", "*");
      case "@daily", "@midnight" -> List.of("0", "0", "*", "*", "*");
      case "@weekly" -> List.of("0", "0", "*", "*", "0");
      case "@monthly" -> List.of("0", "0", "1", "*", "*");
      case "@yearly", "@annually" -> List.of("0", "0", "1", "1", "*");
      default ->
          throw new ConfigException(
              "expected 5 fields, @hourly, @daily, @midnight, @weekly, @monthly, @yearly,"
                  + " @annually or @every");
    };
  }

  /** Returns -1 unless the text consists of ASCII digits. Large values do not overflow. */
  private static int number(String text) {
    return text.matches("[0-9]+")
        ? new BigInteger(text).min(BigInteger.valueOf(1 << 30)).intValue()
        : -1;
  }

  /**
   * Five fields, with the daylight saving rules of cron(8). If the minute or hour field starts with
   * "*", the job follows the wall clock. Otherwise its time is fixed: a skipped time runs at the
   * moment of the change, and a repeated time runs once.
   */
  private static final class Cron implements Times {
    private final BitSet minutesOfDay = new BitSet();
    private final BitSet days;
    private final BitSet months;
    private final BitSet weekdays;
    private final boolean fixed;
    private final boolean needsBothDays;
    private final boolean restrictsBothDays;
    private final ZoneRules rules;

    Cron(List<String> fields, ZoneRules rules) {
      Config.require(
          fields.size() == 5,
          "expected 5 fields (minute, hour, day of month, month, day of week), got "
              + fields.size()
              + (fields.size() == 6 || fields.size() == 7 ? EXTRA_FIELDS_HINT : ""));
      List<String> words = fields.stream().map(word -> word.equals("?") ? "*" : word).toList();
      BitSet minutes = new Field("minute", 0, 59, "").parse(words.get(0));
      BitSet hours = new Field("hour", 0, 23, "").parse(words.get(1));
      hours.stream().forEach(h -> minutes.stream().forEach(m -> minutesOfDay.set(h * 60 + m)));
      days = new Field("day of month", 1, 31, "").parse(words.get(2));
      months = new Field("month", 1, 12, MONTHS).parse(words.get(3));
      weekdays = new Field("day of week", 0, SUNDAY, WEEKDAYS).parse(words.get(4));
      weekdays.set(SUNDAY, weekdays.get(0) || weekdays.get(SUNDAY));
      fixed = !words.get(0).startsWith("*") && !words.get(1).startsWith("*");
      needsBothDays = words.get(2).startsWith("*") || words.get(4).startsWith("*");
      List<String> everyDay = List.of("*", "*/1");
      restrictsBothDays = !everyDay.contains(words.get(2)) && !everyDay.contains(words.get(4));
      this.rules = rules;
      // Dates and days of the week repeat every 28 years.
      Config.require(
          LongStream.range(0, 28 * 366).anyMatch(this::matchesDay),
          "no month in the expression has that day");
    }

    /** Each iteration advances to a match, to midnight or to a clock change. */
    @Override
    public long first(long start, long end) {
      long offset = offset(start - 1);
      while (start <= end) {
        long local = start + offset;
        long match = firstInDay(local);
        long target = Math.min(match, endOfDay(local)) - offset;
        if (offset(target) != offset) {
          start = lastChange(target).toEpochSecond();
          if (fixed && matchesBetween(start + offset, start + offset(start))) {
            return start;
          }
          offset = offset(start);
        } else if (match == NEVER) {
          start = target;
        } else if (fixed && isRepeated(target)) {
          start = target + 1;
        } else {
          return target;
        }
      }
      return NEVER;
    }

    /** If a clock change has skipped the match, it precedes the time that the clock shows. */
    long localTime(long scheduled) {
      long local = Math.floorDiv(scheduled + offset(scheduled), 60) * 60;
      while (!matchesBetween(local, local + 1)) {
        local -= 60;
      }
      return local;
    }

    private boolean matchesDay(long epochDay) {
      LocalDate date = LocalDate.ofEpochDay(epochDay);
      boolean day = days.get(date.getDayOfMonth());
      boolean weekday = weekdays.get(date.getDayOfWeek().getValue());
      return (needsBothDays ? day && weekday : day || weekday) && months.get(date.getMonthValue());
    }

    private long firstInDay(long local) {
      long day = Math.floorDiv(local, DAY);
      int minute = minutesOfDay.nextSetBit((int) (local - day * DAY + 59) / 60);
      return minute >= 0 && matchesDay(day) ? day * DAY + minute * 60L : NEVER;
    }

    private boolean matchesBetween(long local, long end) {
      return local < end && (firstInDay(local) < end || matchesBetween(endOfDay(local), end));
    }

    private static long endOfDay(long local) {
      return local - Math.floorMod(local, DAY) + DAY;
    }

    private long offset(long time) {
      return rules.getOffset(Instant.ofEpochSecond(time)).getTotalSeconds();
    }

    /** Returns the last clock change at or before the time, or null. */
    private ZoneOffsetTransition lastChange(long time) {
      return rules.previousTransition(Instant.ofEpochSecond(time + 1));
    }

    /** Returns whether the local time occurs for the second time, after a clock change. */
    private boolean isRepeated(long time) {
      ZoneOffsetTransition change = lastChange(time);
      return change != null && time < change.toEpochSecond() - change.getDuration().toSeconds();
    }
  }

  /** The names are those of the values from min on. */
  private record Field(String name, int min, int max, String names) {
    /** Each item is "*", "A" or "A-B", with an optional "/STEP". */
    BitSet parse(String text) {
      var values = new BitSet();
      for (String item : text.split(",", -1)) {
        check(!item.contains("~"), item, "random ranges are not supported; choose one value");
        String[] parts = item.split("/", 2);
        int step = parts.length == 2 ? number(parts[1]) : 1;
        check(step > 0, item, "the step must be a positive integer");
        int low = min;
        int high = max;
        if (!parts[0].equals("*")) {
          String[] ends = parts[0].split("-", 2);
          low = value(item, ends[0]);
          high = ends.length == 2 ? value(item, ends[1]) : parts.length == 2 ? max : low;
        }
        if (names.equals(WEEKDAYS) && high == 0 && low > 0) {
          high = SUNDAY; // as in fri-sun
        }
        check(low <= high, item, "the range ends before it starts; use a list of two ranges");
        for (int value = low; value <= high; value += step) {
          values.set(value);
        }
      }
      return values;
    }

    private int value(String item, String text) {
      String word = text.toLowerCase(Locale.ROOT);
      String[] known = names.isEmpty() ? new String[0] : names.split(" ");
      for (int i = 0; i < known.length; i++) {
        if (word.equals(known[i]) || word.equals(known[i].substring(0, 3))) {
          return min + i;
        }
      }
      int value = number(text);
      String expected = "expected values from " + min + " to " + max;
      check(min <= value && value <= max, item, expected + (names.isEmpty() ? "" : ", or names"));
      return value;
    }

    private void check(boolean condition, String item, String cause) {
      Config.require(condition, name + " \"" + item + "\": " + cause);
    }
  }
}
