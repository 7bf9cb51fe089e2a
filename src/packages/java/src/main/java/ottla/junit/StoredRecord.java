package ottla.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.time.Instant;
import java.util.AbstractMap;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** A committed record of a topic. A tombstone's value and a missing key are null in every form. */
public final class StoredRecord {
    private final String topic;
    private final RecordPosition position;
    private final Json record;

    StoredRecord(String topic, Json record) {
        this.topic = topic;
        this.position = new RecordPosition(record);
        this.record = record;
    }

    /** The record's topic. */
    public String topic() {
        return topic;
    }

    /** The record's partition. */
    public int partition() {
        return position.partition();
    }

    /** The record's offset. */
    public long offset() {
        return position.offset();
    }

    /** The record's timestamp. */
    public Instant timestamp() {
        return Instant.ofEpochMilli(Long.parseLong(record.get("timestamp").text()));
    }

    /**
     * The decoded value. JSON, also from Avro, Protobuf or JSON Schema, has the types Map, List, String, Boolean, Long,
     * BigInteger and BigDecimal, and -0.0 is a Double. Other text is a String, and other bytes are a {@code byte[]}.
     *
     * @param path names and indexes that select a part, as in {@code value("items", 0, "sku")}
     * @throws IllegalStateException if the value's schema cannot decode it, or if it has no schema id although the
     *     subject TOPIC-value exists
     * @throws AssertionError if there is no such part
     */
    public Object value(Object... path) {
        return select("value", path);
    }

    /** The value as UTF-8, with invalid bytes replaced. */
    public String valueText() {
        return textOf(valueBytes());
    }

    /** The value as it is stored. */
    public byte[] valueBytes() {
        return bytesOf(record.get("value"));
    }

    /**
     * The text of the decoded value, for your own JSON library. It is null if the value is not JSON.
     *
     * @throws IllegalStateException as {@link #value} does
     */
    public String valueJson() {
        return decodedJson("value");
    }

    /** The id of the registered schema that the value was written with, or null. */
    public Integer valueSchemaId() {
        return schemaIdOf("value");
    }

    /** As {@link #value}, for the key. */
    public Object key(Object... path) {
        return select("key", path);
    }

    /** As {@link #valueText}, for the key. */
    public String keyText() {
        return textOf(keyBytes());
    }

    /** The key as it is stored. */
    public byte[] keyBytes() {
        return bytesOf(record.get("key"));
    }

    /** As {@link #valueJson}, for the key. */
    public String keyJson() {
        return decodedJson("key");
    }

    /** As {@link #valueSchemaId}, for the key. */
    public Integer keySchemaId() {
        return schemaIdOf("key");
    }

    /** The headers as text. Of a repeated name, it has the last. */
    public Map<String, String> headers() {
        Map<String, String> headers = new LinkedHashMap<>();
        rawHeaders().forEach(header -> headers.put(header.getKey(), textOf(header.getValue())));
        return headers;
    }

    /** All headers in their order. */
    public List<Map.Entry<String, byte[]>> rawHeaders() {
        List<Map.Entry<String, byte[]>> headers = new ArrayList<>();
        for (Json header : record.get("headers").items()) {
            headers.add(new AbstractMap.SimpleImmutableEntry<>(header.get("name").text(), bytesOf(header.get("value"))));
        }
        return headers;
    }

    @Override
    public String toString() {
        return topic + "-" + position + " key=" + shown("key") + " value=" + shown("value") + " headers=" + headers();
    }

    private Object select(String name, Object[] path) {
        Object part = decode(name);
        for (Object step : path) {
            if (part instanceof Map<?, ?> map && map.containsKey(step)) {
                part = map.get(step);
            } else if (part instanceof List<?> list && step instanceof Integer index && index < list.size()) {
                part = list.get(index);
            } else {
                throw new AssertionError("the " + name + " has nothing at " + Arrays.toString(path) + ": " + this);
            }
        }
        return part;
    }

    private Object decode(String name) {
        String json = decodedJson(name);
        try {
            return json == null ? textOrBytes(bytesOf(record.get(name))) : Json.parse(json).toJava();
        } catch (IOException error) {
            throw undecodable(name, error.getMessage());
        }
    }

    private String decodedJson(String name) {
        String reason = record.get(name).get("decode_error").text();
        if (!reason.isEmpty()) {
            throw undecodable(name, reason);
        }
        return jsonOf(name);
    }

    private IllegalStateException undecodable(String name, String reason) {
        return new IllegalStateException("the " + name + " at offset " + offset() + " of " + topic + "-" + partition()
                + " cannot be decoded: " + reason);
    }

    private Integer schemaIdOf(String name) {
        Json id = record.get(name).get("schema_id");
        return id.isNull() ? null : Integer.valueOf(id.text());
    }

    private String jsonOf(String name) {
        String json = record.get(name).get("json").text();
        return json.isEmpty() ? null : json;
    }

    private String shown(String name) {
        Object content = jsonOf(name) == null ? textOrBytes(bytesOf(record.get(name))) : jsonOf(name);
        return content instanceof byte[] bytes ? Arrays.toString(bytes) : String.valueOf(content);
    }

    private static Object textOrBytes(byte[] bytes) {
        try {
            return bytes == null ? null : UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString();
        } catch (CharacterCodingException isNotText) {
            return bytes;
        }
    }

    private static byte[] bytesOf(Json data) {
        return data.isNull() ? null : Base64.getDecoder().decode(data.get("base64").text());
    }

    private static String textOf(byte[] bytes) {
        return bytes == null ? null : new String(bytes, UTF_8);
    }
}
