package electionagent.client;

import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;

/** A JSON object from the test vectors that all client libraries share. */
record Vectors(Map<?, ?> members) {
  static final long SEED = Long.parseLong(System.getenv().getOrDefault("EA_TEST_SEED", "1"));

  /** In the files, a time such as "@2 02:00:00" is on that day of March 2025, in UTC. */
  static Vectors load(String name) {
    try {
      String text =
          Files.readString(Path.of("../testdata", name))
              .replaceAll("@(\\d )", "@0$1")
              .replaceAll("(@\\d\\d [\\d:]{8})(?!\\.)", "$1.000")
              .replaceAll("@(\\d\\d) ([\\d:.]+)", "2025-03-$1T$2Z");
      return new Vectors(Json.parse(text));
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Returns a test for each element of an array, or each member of an object. */
  Stream<DynamicTest> each(String name, Consumer<Vectors> check) {
    if (members.get(name) instanceof Map<?, ?> cases) {
      return cases.keySet().stream()
          .map(String::valueOf)
          .map(title -> dynamicTest(title, () -> check.accept(object(name).object(title))));
    }
    return rows(name).stream().map(row -> dynamicTest("" + row.members, () -> check.accept(row)));
  }

  List<Vectors> rows(String name) {
    return ((List<?>) members.get(name)).stream().map(row -> new Vectors((Map<?, ?>) row)).toList();
  }

  Vectors object(String name) {
    return new Vectors((Map<?, ?>) members.get(name));
  }

  boolean has(String name) {
    return members.containsKey(name);
  }

  boolean flag(String name) {
    return Boolean.TRUE.equals(members.get(name));
  }

  String string(String name) {
    return (String) members.get(name);
  }

  long number(String name) {
    return ((Number) members.get(name)).longValue();
  }

  long millis(String name) {
    return Instant.parse(string(name)).toEpochMilli();
  }
}
