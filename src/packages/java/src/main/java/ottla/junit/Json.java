package ottla.junit;

import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** A JSON value of the test controls. The JDK has no JSON parser, and this package has no dependencies. */
final class Json {
    private static final String STRING = "\"((?:[^\"\\\\]++|\\\\.)*+)\"";
    /** A string, a bracket, or a bare value such as a number. Commas and colons are skipped. */
    private static final Pattern TOKEN = Pattern.compile(STRING + "|[{}\\[\\]]|[\\w.+-]+");
    private static final Pattern ESCAPE = Pattern.compile("\\\\(?:u(\\p{XDigit}{4})|(.))");
    private static final int DEPTH_MAX = 32;

    private final Map<String, Json> fields = new HashMap<>();
    private final List<Json> items = new ArrayList<>();
    private String text = "";

    private Json() {}

    /** Returns an empty value if the field is missing, as it may be with an older binary. */
    Json get(String name) {
        return fields.getOrDefault(name, new Json());
    }

    /** The elements of an array. */
    List<Json> items() {
        return items;
    }

    /** The content of a string, or the digits of a number. */
    String text() {
        return text;
    }

    static Json parse(String json) throws IOException {
        Matcher token = TOKEN.matcher(json);
        advance(token);
        return read(token, 0);
    }

    /** Encodes maps, lists, strings, numbers and booleans. */
    static String encode(Object value) {
        if (value instanceof Map) {
            return ((Map<?, ?>) value).entrySet().stream()
                    .map(field -> encode(field.getKey()) + ":" + encode(field.getValue()))
                    .collect(Collectors.joining(",", "{", "}"));
        }
        if (value instanceof List) {
            return ((List<?>) value).stream().map(Json::encode).collect(Collectors.joining(",", "[", "]"));
        }
        if (!(value instanceof String)) {
            return value.toString();
        }
        return value.toString().chars()
                .mapToObj(c -> c < ' ' || c > '~' || c == '"' || c == '\\' ? String.format("\\u%04x", c) : "" + (char) c)
                .collect(Collectors.joining("", "\"", "\""));
    }

    /** Reads the value that begins at the current token, and stops at its last token. */
    private static Json read(Matcher token, int depth) throws IOException {
        if (depth > DEPTH_MAX) {
            throw new IOException("the JSON is nested more than " + DEPTH_MAX + " levels deep");
        }
        Json value = new Json();
        if (token.group().equals("{")) {
            while (!advance(token).equals("}")) {
                String name = read(token, depth + 1).text;
                advance(token);
                value.fields.put(name, read(token, depth + 1));
            }
        } else if (token.group().equals("[")) {
            while (!advance(token).equals("]")) {
                value.items.add(read(token, depth + 1));
            }
        } else {
            value.text = token.group(1) == null ? token.group() : unescape(token.group(1));
        }
        return value;
    }

    private static String advance(Matcher token) throws IOException {
        if (!token.find()) {
            throw new IOException("the JSON is truncated");
        }
        return token.group();
    }

    private static String unescape(String text) {
        return ESCAPE.matcher(text).replaceAll(escape -> {
            if (escape.group(1) != null) {
                return Matcher.quoteReplacement(Character.toString(Integer.parseInt(escape.group(1), 16)));
            }
            int at = "bfnrt".indexOf(escape.group(2));
            return Matcher.quoteReplacement(at < 0 ? escape.group(2) : "\b\f\n\r\t".substring(at, at + 1));
        });
    }
}
