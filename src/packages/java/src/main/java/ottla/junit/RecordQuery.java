package ottla.junit;

import java.time.Duration;
import java.util.Map;

/** Which records {@link Controls#records(String, RecordQuery)} returns. It is immutable. */
public final class RecordQuery {
    private final RecordFields fields;
    private final boolean isFromBeginning;

    /** Without {@link #count}, the records that are there are returned at once. */
    public RecordQuery() {
        this(new RecordFields(), false);
    }

    private RecordQuery(RecordFields fields, boolean isFromBeginning) {
        this.fields = fields;
        this.isFromBeginning = isFromBeginning;
    }

    /** Waits until this many records match. More are returned if they are there. */
    public RecordQuery count(int count) {
        return new RecordQuery(fields.with("count", count), isFromBeginning);
    }

    /** Selects the records with this key, which is encoded as in a {@link NewRecord}. */
    public RecordQuery key(Object key) {
        return new RecordQuery(fields.withData("key", key), isFromBeginning);
    }

    /** Selects the records that have this header. Each call adds a condition. */
    public RecordQuery header(String name, Object value) {
        return new RecordQuery(fields.withHeader(name, value), isFromBeginning);
    }

    /** Includes the records of earlier tests, of the seed and of a restored snapshot. */
    public RecordQuery fromBeginning() {
        return new RecordQuery(fields, true);
    }

    /** The timeout is 30 seconds by default, and at most 10 minutes. */
    public RecordQuery timeout(Duration timeout) {
        return new RecordQuery(fields.with("timeout_ms", timeout.toMillis()), isFromBeginning);
    }

    Map<String, Object> fieldsFor(String topic, String start) {
        return fields.with("since", isFromBeginning || start.isEmpty() ? null : start).forTopic(topic);
    }
}
