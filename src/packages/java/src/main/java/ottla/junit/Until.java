package ottla.junit;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** What {@link Controls#waitFor(String, Until)} waits for, such as {@code new Until().members(2)}. It is immutable. */
public final class Until {
    private final Map<String, Object> fields = new HashMap<>();

    /** Without {@link #members} and {@link #caughtUp}, the group must be stable with at least one member. */
    public Until() {}

    /** The group is stable with exactly this many members, each with its assignment. 0 means that it is empty. */
    public Until members(int count) {
        return with("members", count);
    }

    /** The committed offsets have reached the end of the group's topics. */
    public Until caughtUp() {
        return with("caught_up", true);
    }

    /** The topics that {@link #caughtUp} checks instead of the group's own. */
    public Until topics(String... topics) {
        return with("topics", List.of(topics));
    }

    /** The timeout is 30 seconds by default, and at most 10 minutes. */
    public Until timeout(Duration timeout) {
        return with("timeout_ms", timeout.toMillis());
    }

    Map<String, Object> fieldsFor(String group) {
        return with("group", group).fields;
    }

    private Until with(String name, Object value) {
        Until more = new Until();
        more.fields.putAll(fields);
        more.fields.put(name, value);
        return more;
    }
}
