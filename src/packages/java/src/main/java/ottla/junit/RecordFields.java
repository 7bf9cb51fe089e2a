package ottla.junit;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/** The body of the controls {@code produce} and {@code records}, which encode keys and headers alike. It is immutable. */
final class RecordFields {
    private final Map<String, Object> fields = new HashMap<>();
    private final List<Object> headers = new ArrayList<>();

    /** The broker treats null as an absent field. */
    RecordFields with(String name, Object value) {
        RecordFields more = copy();
        more.fields.put(name, value);
        return more;
    }

    /** Sets a key or a value, with its format. */
    RecordFields withData(String name, Object data) {
        String format = name + "_format";
        if (data == null) {
            return with(name, null).with(format, null);
        }
        if (isBytes(data)) {
            return with(name, base64(data)).with(format, "base64");
        }
        if (Json.isText(data)) {
            return with(name, data.toString()).with(format, "string");
        }
        return with(name, Json.encode(data)).with(format, "json");
    }

    RecordFields withHeader(String name, Object value) {
        if (value != null && !isBytes(value) && !Json.isText(value)) {
            throw new IllegalArgumentException("the header " + name + " is a " + value.getClass().getName()
                    + ": expected a String, a byte[] or null");
        }
        RecordFields more = copy();
        more.headers.add(Arrays.asList(Objects.requireNonNull(name, "the name of a header"),
                isBytes(value) ? Map.of("base64", base64(value)) : Objects.toString(value, null)));
        return more;
    }

    Map<String, Object> forTopic(String topic) {
        return with("topic", topic).with("headers", headers).fields;
    }

    private RecordFields copy() {
        RecordFields copy = new RecordFields();
        copy.fields.putAll(fields);
        copy.headers.addAll(headers);
        return copy;
    }

    private static boolean isBytes(Object data) {
        return data instanceof byte[] || data instanceof ByteBuffer;
    }

    private static String base64(Object data) {
        ByteBuffer buffer = data instanceof byte[] bytes ? ByteBuffer.wrap(bytes) : ((ByteBuffer) data).duplicate();
        byte[] bytes = new byte[buffer.remaining()];
        buffer.get(bytes);
        return Base64.getEncoder().encodeToString(bytes);
    }
}
