package ottla.junit;

import java.io.IOException;
import java.lang.reflect.Array;
import java.lang.reflect.Field;
import java.lang.reflect.RecordComponent;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.temporal.Temporal;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** A JSON value of the test controls. The JDK has no JSON parser, and this package has no dependencies. */
final class Json {
    private static final String STRING = "\"((?:[^\"\\\\]++|\\\\.)*+)\"";
    /** A string, a bracket, or a bare value such as a number. Commas and colons are skipped. */
    private static final Pattern TOKEN = Pattern.compile(STRING + "|[{}\\[\\]]|[\\w.+-]+");
    private static final Pattern ESCAPE = Pattern.compile("\\\\(?:u(\\p{XDigit}{4})|(.))");
    private static final Pattern NUMBER = Pattern.compile("-?\\d[\\d.eE+-]*");
    private static final int DEPTH_MAX = 256;

    private final Map<String, Json> fields = new LinkedHashMap<>();
    private final List<Json> items = new ArrayList<>();
    private String text = "";
    /** The first character, which tells the type. A missing value counts as null. */
    private char first = 'n';

    private Json() {}

    /** Returns an empty value if the field is missing. */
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

    boolean isNull() {
        return first == 'n';
    }

    /** As maps, lists, strings, booleans and numbers that are not rounded. */
    Object toJava() {
        return switch (first) {
            case '{' -> {
                Map<String, Object> map = new LinkedHashMap<>();
                fields.forEach((name, field) -> map.put(name, field.toJava()));
                yield map;
            }
            case '[' -> items.stream().map(Json::toJava).collect(Collectors.toList());
            case '"' -> text;
            case 'n' -> null;
            case 't', 'f' -> first == 't';
            default -> toNumber();
        };
    }

    private Number toNumber() {
        if (!text.matches("-?\\d+")) {
            BigDecimal decimal = new BigDecimal(text);
            // BigDecimal has no negative zero.
            return decimal.signum() == 0 && text.startsWith("-") ? (Number) Double.valueOf(-0.0) : decimal;
        }
        BigInteger integer = new BigInteger(text);
        return integer.bitLength() < Long.SIZE ? Long.valueOf(integer.longValue()) : integer;
    }

    static Json parse(String json) throws IOException {
        Matcher token = TOKEN.matcher(json);
        advance(token);
        return read(token, 0);
    }

    /**
     * Encodes maps, collections, arrays, Java records, text, numbers, booleans and null.
     *
     * @throws IllegalArgumentException for anything else
     */
    static String encode(Object value) {
        return switch (value) {
            case null -> "null";
            case Map<?, ?> map -> map.entrySet().stream()
                    .map(field -> quote(String.valueOf(field.getKey())) + ":" + encode(field.getValue()))
                    .collect(Collectors.joining(",", "{", "}"));
            case Collection<?> items -> items.stream().map(Json::encode).collect(Collectors.joining(",", "[", "]"));
            case Object text when isText(text) -> quote(text.toString());
            case BigDecimal decimal -> decimal.toPlainString();
            case Boolean flag -> flag.toString();
            case Number number when NUMBER.matcher(number.toString()).matches() -> number.toString();
            case Object array when array.getClass().isArray() && !(array instanceof byte[]) ->
                    encode(IntStream.range(0, Array.getLength(array)).mapToObj(at -> Array.get(array, at)).toList());
            case Record record -> encode(componentsOf(record));
            default -> throw new IllegalArgumentException("the " + value.getClass().getSimpleName() + " " + value
                    + " cannot be written as JSON: expected a Map, a Collection, a record, a String, a finite number"
                    + " or a Boolean");
        };
    }

    /** Whether a value is written as its {@code toString}. */
    static boolean isText(Object value) {
        return value instanceof CharSequence || value instanceof Character || value instanceof Enum
                || value instanceof UUID || value instanceof Temporal;
    }

    private static Map<String, Object> componentsOf(Record record) {
        Class<?> type = record.getClass();
        Map<String, Object> components = new LinkedHashMap<>();
        try {
            for (RecordComponent component : type.getRecordComponents()) {
                Field field = type.getDeclaredField(component.getName());
                field.setAccessible(true);
                components.put(field.getName(), field.get(record));
            }
        } catch (ReflectiveOperationException error) {
            throw new IllegalArgumentException("the components of " + type.getName() + " cannot be read", error);
        }
        return components;
    }

    private static String quote(String text) {
        StringBuilder quoted = new StringBuilder("\"");
        for (char c : text.toCharArray()) {
            int at = "\"\\\b\f\n\r\t".indexOf(c);
            if (at >= 0) {
                quoted.append('\\').append("\"\\bfnrt".charAt(at));
            } else if (c < ' ') {
                quoted.append(String.format("\\u%04x", (int) c));
            } else {
                quoted.append(c);
            }
        }
        return quoted.append('"').toString();
    }

    /** Reads the value that begins at the current token, and stops at its last token. */
    private static Json read(Matcher token, int depth) throws IOException {
        if (depth > DEPTH_MAX) {
            throw new IOException("the JSON is nested more than " + DEPTH_MAX + " levels deep");
        }
        Json value = new Json();
        value.first = token.group().charAt(0);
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
