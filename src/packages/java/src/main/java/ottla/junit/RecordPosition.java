package ottla.junit;

/** Where {@link Controls#produce(String, NewRecord)} has written a record. */
public final class RecordPosition {
    private final int partition;
    private final long offset;

    RecordPosition(Json response) {
        partition = Integer.parseInt(response.get("partition").text());
        offset = Long.parseLong(response.get("offset").text());
    }

    /** The record's partition. */
    public int partition() {
        return partition;
    }

    /** The record's offset. */
    public long offset() {
        return offset;
    }

    @Override
    public String toString() {
        return partition + "@" + offset;
    }
}
