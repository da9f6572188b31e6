package electionagent.client;

import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.regex.Pattern;

/** A JSON reader and writer (RFC 8259), since the JDK has none. */
final class Json {
  private static final int MAX_DEPTH = 32;
  private static final Pattern LITERAL =
      Pattern.compile("true|false|null|-?(?:0|[1-9]\\d*)(?:\\.\\d+)?(?:[eE][+-]?\\d+)?");

  private final String text;
  private int position;

  private Json(String text) {
    this.text = text;
  }

  /** Writes an object whose values are strings, numbers, booleans or such objects. */
  static String write(Map<?, ?> fields) {
    var out = new StringJoiner(",", "{", "}");
    fields.forEach((k, v) -> out.add(format(k) + ":" + format(v)));
    return out.toString();
  }

  private static String format(Object value) {
    if (value instanceof Map<?, ?> fields) {
      return write(fields);
    }
    return value instanceof String text ? quote(text) : String.valueOf(value);
  }

  static String quote(String value) {
    var out = new StringBuilder("\"");
    for (char c : value.toCharArray()) {
      if (c < ' ') {
        out.append("\\u").append(HexFormat.of().toHexDigits(c));
      } else {
        out.append(c == '"' || c == '\\' ? "\\" : "").append(c);
      }
    }
    return out.append('"').toString();
  }

  /** Parses an object, or throws IllegalArgumentException. Numbers become BigDecimal. */
  static Map<String, Object> parse(String text) {
    var parser = new Json(text);
    parser.require(parser.accept('{'));
    Map<String, Object> fields = parser.object(1);
    parser.skipWhitespace();
    parser.require(parser.position == text.length());
    return fields;
  }

  private Object value(int depth) {
    require(depth < MAX_DEPTH);
    if (accept('{')) {
      return object(depth + 1);
    } else if (accept('[')) {
      return array(depth + 1);
    } else if (accept('"')) {
      return string();
    }
    var literal = LITERAL.matcher(text).region(position, text.length());
    require(literal.lookingAt());
    position = literal.end();
    return switch (literal.group()) {
      case "true" -> true;
      case "false" -> false;
      case "null" -> null;
      default -> new BigDecimal(literal.group());
    };
  }

  private Map<String, Object> object(int depth) {
    var fields = new HashMap<String, Object>();
    while (!accept('}')) {
      require((fields.isEmpty() || accept(',')) && accept('"'));
      String key = string();
      require(accept(':'));
      fields.put(key, value(depth));
    }
    return fields;
  }

  private List<Object> array(int depth) {
    var items = new ArrayList<Object>();
    while (!accept(']')) {
      require(items.isEmpty() || accept(','));
      items.add(value(depth));
    }
    return items;
  }

  private String string() {
    var out = new StringBuilder();
    for (char c = next(); c != '"'; c = next()) {
      require(c >= ' ');
      out.append(c == '\\' ? escape() : c);
    }
    return out.toString();
  }

  private char escape() {
    char c = next();
    if (c == 'u') {
      position += 4;
      require(position <= text.length());
      return (char) HexFormat.fromHexDigits(text, position - 4, position);
    }
    int index = "\"\\/bfnrt".indexOf(c);
    require(index >= 0);
    return "\"\\/\b\f\n\r\t".charAt(index);
  }

  private char next() {
    require(position < text.length());
    return text.charAt(position++);
  }

  private boolean accept(char expected) {
    skipWhitespace();
    boolean found = position < text.length() && text.charAt(position) == expected;
    position += found ? 1 : 0;
    return found;
  }

  private void skipWhitespace() {
    while (position < text.length() && " \t\r\n".indexOf(text.charAt(position)) >= 0) {
      position++;
    }
  }

  private void require(boolean condition) {
    if (!condition) {
      throw new IllegalArgumentException("invalid JSON at offset " + position);
    }
  }
}
