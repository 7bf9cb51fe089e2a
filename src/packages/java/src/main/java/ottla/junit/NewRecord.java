package ottla.junit;

import java.time.Instant;
import java.util.Map;

/**
 * A record for {@link Controls#produce(String, NewRecord)}. It is immutable.
 *
 * <p>As a key or value, a {@code byte[]} or {@code ByteBuffer} is written as it is, and a string as UTF-8. Maps,
 * collections, Java records, numbers and booleans are written as JSON, or encoded with the schema of the subject
 * TOPIC-key or TOPIC-value if that exists.
 */
public final class NewRecord {
    private final RecordFields fields;

    /** Without {@link #value}, the record is a tombstone. */
    public NewRecord() {
        this(new RecordFields());
    }

    private NewRecord(RecordFields fields) {
        this.fields = fields;
    }

    /** Sets the key. */
    public NewRecord key(Object key) {
        return new NewRecord(fields.withData("key", key));
    }

    /** Sets the value. */
    public NewRecord value(Object value) {
        return new NewRecord(fields.withData("value", value));
    }

    /** Adds a header, whose value is a string, a {@code byte[]} or null. */
    public NewRecord header(String name, Object value) {
        return new NewRecord(fields.withHeader(name, value));
    }

    /** By default, the key chooses the partition. */
    public NewRecord partition(int partition) {
        return new NewRecord(fields.with("partition", partition));
    }

    /** By default, the timestamp is the broker's time. */
    public NewRecord timestamp(Instant timestamp) {
        return new NewRecord(fields.with("timestamp", timestamp.toEpochMilli()));
    }

    Map<String, Object> fieldsFor(String topic) {
        return fields.with("create", true).with("retry", true).forTopic(topic);
    }
}
