package electionagent.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.regex.Pattern;

/**
 * Warns on local:// about values that every agent rejects, whatever its settings. An exception
 * would break programs that only ever run on local://. With agents, warns about altered metadata.
 */
record Limits(Config config) {
  private static final int MAX_NAME_BYTES = 253;
  private static final int MAX_GROUP_BYTES = 230;
  private static final int MAX_CHECKPOINT_BYTES = 1024;
  private static final int SUFFIX_BYTES = 13;
  private static final long MAX_PRIORITY = 1_000_000;
  private static final long MAX_OPTION_MILLIS = 3_600_000;
  private static final long MIN_TERM_MILLIS = 100;
  private static final long MAX_TERM_MILLIS = 24 * 24 * 3_600_000L;
  private static final Pattern NOT_IN_NAMES = Pattern.compile("[\\p{Cc}\\p{Cs}]");
  private static final Pattern NOT_IN_TEXT = Pattern.compile("[\\x00\\p{Cs}]");

  /** Checks the options of an election or of a group of shards. */
  void check(String kind, String election, boolean sharded) {
    if (!config.local) {
      warnIfAltered("metadata", (String) config.campaignFields.get("metadata"));
      return;
    }
    if (!kind.matches("[A-Za-z0-9._-]{1,63}")) {
      warn("kind: must be 1 to 63 characters of A-Z a-z 0-9 . _ -");
    }
    if (sharded && (election.getBytes(UTF_8).length > MAX_GROUP_BYTES || election.contains("/"))) {
      warn("group: must be at most " + MAX_GROUP_BYTES + " bytes without \"/\"");
    }
    checkName("election", election, MAX_NAME_BYTES);
    int suffixes = config.exactName ? 0 : sharded ? 2 : 1;
    checkName("name", config.name, MAX_NAME_BYTES - suffixes * SUFFIX_BYTES);
    checkRange("priority", config.priority, 0, MAX_PRIORITY, "");
    checkRange("term", config.termMillis, MIN_TERM_MILLIS, MAX_TERM_MILLIS, " ms");
    checkOption("failBackDelay", "fail_back_delay");
    checkOption("minTenure", "min_tenure");
    checkOption("lockDelay", "lock_delay");
    checkText("metadata", (String) config.campaignFields.get("metadata"));
  }

  /** Returns whether an agent would store the text unchanged. */
  boolean checkText(String option, String text) {
    boolean invalid = NOT_IN_TEXT.matcher(text).find();
    if (invalid) {
      warn(option + ": must be valid Unicode without NUL");
    }
    return !invalid;
  }

  /**
   * Rejects what an agent would not store exactly. The JDK would replace an unpaired surrogate
   * before an agent could reject it. local:// can store any characters.
   */
  static void requireCheckpoint(String value, boolean local) {
    int size = value.getBytes(UTF_8).length;
    Config.require(
        size >= 1 && size <= MAX_CHECKPOINT_BYTES,
        "value: must be between 1 and " + MAX_CHECKPOINT_BYTES + " bytes, got " + size);
    Config.require(
        local || !NOT_IN_TEXT.matcher(value).find(),
        "value: must be valid Unicode without NUL; "
            + "encode binary data, and do not truncate text inside a character");
  }

  /** The JDK replaces invalid text before an agent can reject it. */
  private void warnIfAltered(String option, String text) {
    if (!UTF_8.newEncoder().canEncode(text)) {
      String problem = " is not valid Unicode; storing \"?\" for each unpaired surrogate";
      config.log(System.Logger.Level.WARNING, option + problem);
    }
  }

  private void checkName(String option, String name, int limit) {
    if (name.getBytes(UTF_8).length > limit || NOT_IN_NAMES.matcher(name).find()) {
      warn(option + ": must be 1 to " + limit + " bytes of UTF-8 without control characters");
    }
  }

  private void checkOption(String option, String field) {
    checkRange(option, (Long) config.campaignFields.get(field), 0, MAX_OPTION_MILLIS, " ms");
  }

  private void checkRange(String option, long value, long min, long max, String unit) {
    if (value < min || value > max) {
      warn(option + ": must be between " + min + " and " + max + unit + ", got " + value);
    }
  }

  private void warn(String problem) {
    config.log(System.Logger.Level.WARNING, "value works only with local://", "error", problem);
  }
}
