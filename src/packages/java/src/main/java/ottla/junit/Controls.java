package ottla.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.time.Duration;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/**
 * The test controls that {@link Broker} and {@link Cluster} have in common. A control that is refused throws an
 * {@link IllegalStateException} with the broker's message.
 */
public abstract class Controls {
    private static final int PATIENCE_MS = 120_000;
    /** The longest timeout that the broker accepts for {@link #waitFor} and {@link #records}. */
    private static final int WAIT_MS_MAX = 600_000;

    /** Nodes that are down are not tried: another test's broker may have their port by now. */
    final Set<Integer> silentNodes = ConcurrentHashMap.newKeySet();
    /** A paused node would delay every test by seconds, so no start is taken while there is one. */
    final Set<Integer> pausedNodes = ConcurrentHashMap.newKeySet();
    /** The broker limits the number of controls in progress, and writes one record at a time anyway. */
    private final Object producing = new Object();
    /** A restarted broker may give out an id again, which then belongs to the newer handle. */
    private final Map<String, Fault> faults = new ConcurrentHashMap<>();
    private final Starts starts = new Starts();
    private volatile String authorization;
    /** False once a node was killed, paused or restarted, because its count of faults is then lost or out of reach. */
    volatile boolean isFaultCountComplete = true;

    Controls() {}

    /** The admin listeners of the nodes 1, 2, and so on. */
    abstract List<String> urls();

    /** What is shown if no node can return the report. */
    abstract List<String> lastLines();

    /** Empty if chaos is off. */
    abstract Optional<Chaos> chaos();

    Starts starts() {
        return starts;
    }

    /** Sets the PLAIN or SCRAM user of later controls, for a broker that requires authentication. */
    public void login(String user, String password) {
        authorization = "Basic " + Base64.getEncoder().encodeToString((user + ":" + password).getBytes(UTF_8));
        completeStarts();
    }

    /** Writes a record with a key and a value as {@link NewRecord} describes them. A null value is a tombstone. */
    public RecordPosition produce(String topic, Object key, Object value) {
        return produce(topic, new NewRecord().key(key).value(value));
    }

    /** Writes a record, and creates a missing topic where a producer would. */
    public RecordPosition produce(String topic, NewRecord record) {
        synchronized (producing) {
            return new RecordPosition(post("produce", record.fieldsFor(topic)));
        }
    }

    /** Returns at once the records that are there, as {@link #records(String, RecordQuery)} describes them. */
    public List<StoredRecord> records(String topic) {
        return records(topic, new RecordQuery());
    }

    /** As {@link #records(String)}, but waits up to 30 seconds until there are at least {@code count} records. */
    public List<StoredRecord> records(String topic, int count) {
        return records(topic, new RecordQuery().count(count));
    }

    /**
     * Returns a topic's committed records, oldest first. It leaves out what was written before the last reset and, with
     * {@link OttlaExtension} or {@link EmbeddedOttla}, before the test began.
     *
     * @throws AssertionError after the timeout, with what was found instead
     */
    public List<StoredRecord> records(String topic, RecordQuery query) {
        Json response = post("records", query.fieldsFor(topic, starts().current()));
        if (!response.get("truncated").isNull()) {
            throw new IllegalStateException(response.get("truncated").text());
        }
        return response.get("records").items().stream()
                .map(record -> new StoredRecord(topic, record))
                .collect(Collectors.toList());
    }

    /** Begins a fault for the requests of an API, such as "Produce". The call that names its effect sets it. */
    public FaultBuilder fault(String api) {
        return new FaultBuilder(Map.of("api", api));
    }

    /** Removes all faults. */
    public void clearFaults() {
        call("DELETE", "faults", null);
    }

    /** Makes a consumer group rebalance. Returns when that has begun. */
    public void rebalance(String group) {
        post("rebalance", Map.of("group", group));
    }

    /** Removes every member from a group, so that uncommitted records are delivered again. Returns their ids. */
    public List<String> evict(String group) {
        return evictMatching(Map.of("group", group));
    }

    /** As {@link #evict(String)}, for the members with a given member id, group.instance.id or client id. */
    public List<String> evict(String group, String member) {
        return evictMatching(Map.of("group", group, "member", member));
    }

    /** Waits up to 30 seconds until a group is stable with at least one member. */
    public void waitFor(String group) {
        waitFor(group, new Until());
    }

    /** Waits until a group is stable or has caught up. After the timeout, the exception says what is still missing. */
    public void waitFor(String group, Until until) {
        post("wait", until.fieldsFor(group));
    }

    /** Fences a producer as a second one with its id would, and aborts its open transaction. */
    public void fence(String transactionalId) {
        post("fence", Map.of("transactional_id", transactionalId));
    }

    /** Moves the broker's clock forward. What became due, such as retention, has happened when this returns. */
    public void advance(Duration by) {
        post("clock", Map.of("advance_ms", by.toMillis()));
    }

    /**
     * Deletes all topics, groups, transactions and faults, and sets the clock back. Declared topics and the seed come
     * back. Snapshots stay.
     */
    public void reset() {
        resetWith(Map.of());
    }

    /** As {@link #reset}, but the topics stay. They have only the records of the seed. */
    public void resetKeepingTopics() {
        resetWith(Map.of("keep_topics", true));
    }

    /** Keeps topics, records and committed offsets for {@link #restore}. */
    public void snapshot(String name) {
        post("snapshots", Map.of("name", name));
    }

    /** Resets, and then brings back what a snapshot has. */
    public void restore(String name) {
        resetWith(Map.of("snapshot", name));
    }

    /** As {@link #restore}, but topics that the snapshot lacks stay, without their records. */
    public void restoreKeepingTopics(String name) {
        resetWith(Map.of("snapshot", name, "keep_topics", true));
    }

    /** The diagnoses, the last warnings, errors and failed requests, and the chaos report. Empty if there are none. */
    public String report() {
        // Tests check that this is empty, so it omits the activity, which never is.
        return askReport("problems", Optional.empty());
    }

    private String askReport(String field, Optional<String> mark) {
        String text;
        try {
            text = call("GET", mark.map(since -> "report/" + since).orElse("report"), null).get(field).text();
        } catch (IllegalStateException error) {
            // This must not hide the test's own failure.
            text = "ottla: there is no report (" + error.getMessage() + "). The last warnings, and the end of the output:\n"
                    + lastLines().stream().map(line -> "  " + line + "\n").collect(Collectors.joining());
        }
        return text + chaos().map(chaos -> chaos.howToRepeat() + "\n").orElse("");
    }

    /**
     * Prints the {@link #report} and what happened to the records on standard error, and with OTTLA_UI_ON_FAILURE waits
     * while the user looks at the web UI. {@link OttlaExtension} and {@link EmbeddedOttla} call this themselves.
     */
    public void showFailure(String test) {
        showFailure(test, Optional.empty());
    }

    /** Returns the broker's mark for this moment, with which a later report leaves out earlier records. */
    Optional<String> mark() {
        try {
            // A paused node would delay every test by seconds.
            return allRun() ? Optional.of(post("mark", Map.of()).get("mark").text()) : Optional.empty();
        } catch (IllegalStateException error) {
            // The test must run even if the broker requires a login.
            return Optional.empty();
        }
    }

    /** Returns the broker's start for this moment, with which {@link #records} leaves out earlier records. */
    String askStart() {
        return askStart(Map.of(), Starts.UNKNOWN);
    }

    /** Takes what is unknown of each start. Call this when a node has returned, or after a login. */
    void completeStarts() {
        starts.complete(start -> askStart(Map.of("complete", start), start));
    }

    private String askStart(Map<String, ?> fields, String fallback) {
        try {
            return pausedNodes.isEmpty() ? post("start", fields).get("start").text() : fallback;
        } catch (IllegalStateException error) {
            // The test must run even if the broker requires a login.
            return fallback;
        }
    }

    /** Makes {@link #records} leave out what the seed has written. */
    void skipSeed(Options options) {
        if (options.seed != null) {
            starts().replaceAll(askStart());
        }
    }

    boolean allRun() {
        return silentNodes.isEmpty();
    }

    void showFailure(String test, Optional<String> mark) {
        String report = askReport("text", mark);
        if (!report.isEmpty()) {
            System.err.print("ottla: " + test + " failed\n" + report);
        }
        runningUrl().ifPresent(url -> Ui.keepOpen(test, url));
    }

    /** Call this before the nodes stop. A second call does nothing. */
    void warnIfNoFault() {
        if (chaos().isEmpty() || !isFaultCountComplete) {
            return;
        }
        isFaultCountComplete = false;
        try {
            Json response = call("GET", "chaos", null);
            if (response.get("count").text().equals("0")) {
                System.err.println("ottla: " + response.get("text").text().strip());
            }
        } catch (IllegalStateException ignored) {
            // The broker must stop even if it rejects the request, for example because it requires a login.
        }
    }

    private void resetWith(Map<String, ?> fields) {
        starts().replaceAll(post("reset", fields).get("start").text());
    }

    private List<String> evictMatching(Map<String, ?> fields) {
        return post("evict", fields).get("evicted").items().stream().map(Json::text).collect(Collectors.toList());
    }

    /** A fault that is not set yet. A request must match all that is selected. Each call returns a new builder. */
    public final class FaultBuilder {
        private final Map<String, Object> fields;

        private FaultBuilder(Map<String, Object> fields) {
            this.fields = fields;
        }

        /** Selects a topic. */
        public FaultBuilder topic(String topic) {
            return with("topic", topic);
        }

        /** Selects a partition of the topic. */
        public FaultBuilder partition(int partition) {
            return with("partition", partition);
        }

        /** Selects a group. */
        public FaultBuilder group(String group) {
            return with("group", group);
        }

        /** Selects a transactional id. */
        public FaultBuilder transactionalId(String transactionalId) {
            return with("transactional_id", transactionalId);
        }

        /** Selects a client id. */
        public FaultBuilder clientId(String clientId) {
            return with("client_id", clientId);
        }

        /** Selects the requests that one node gets. */
        public FaultBuilder node(int node) {
            return with("node", node);
        }

        /** Ends the fault after this many requests. */
        public FaultBuilder times(int times) {
            return with("times", times);
        }

        /** Ends the fault after this much real time. */
        public FaultBuilder duration(Duration duration) {
            return with("for_ms", duration.toMillis());
        }

        /** Sets the fault: the work is not done, and gets an error such as "NOT_ENOUGH_REPLICAS". */
        public Fault error(String name) {
            return with("error", name).set();
        }

        /** Sets the fault: the work is done at once, and the response comes later. */
        public Fault delay(Duration delay) {
            return with("delay_ms", delay.toMillis()).set();
        }

        /** Sets the fault: the work is not done, and the connection closes. */
        public Fault disconnect() {
            return with("disconnect", true).set();
        }

        /** Sets the fault: the work is done, and the connection closes. */
        public Fault loseReply() {
            return with("lose_reply", true).set();
        }

        private FaultBuilder with(String name, Object value) {
            Map<String, Object> more = new HashMap<>(fields);
            more.putAll(Map.of(name, value));
            return new FaultBuilder(more);
        }

        private Fault set() {
            Fault fault = new Fault(post("faults", fields).get("id").text());
            faults.put(fault.id, fault);
            return fault;
        }
    }

    /** A fault that is set. */
    public final class Fault implements AutoCloseable {
        private final String id;
        private Long finalHits;

        private Fault(String id) {
            this.id = id;
        }

        /** How many requests it has hit. {@link #close} keeps the count; clearFaults, reset and a restart lose it. */
        public synchronized long hits() {
            return Optional.ofNullable(finalHits).or(this::askHits).orElseThrow(() -> new IllegalStateException(
                    "the fault and its hits are gone: the broker was cleared, reset, killed or stopped"));
        }

        /** Ends the fault. It does nothing if the fault is gone already. */
        @Override
        public synchronized void close() {
            if (finalHits == null && askHits().isPresent()) {
                finalHits = Long.valueOf(call("DELETE", "faults/" + id, null).get("hits").text());
            }
        }

        private Optional<Long> askHits() {
            if (faults.get(id) != this || runningUrl().isEmpty()) {
                return Optional.empty();
            }
            return call("GET", "faults", null).get("faults").items().stream()
                    .filter(fault -> id.equals(fault.get("id").text()))
                    .map(fault -> Long.valueOf(fault.get("hits").text()))
                    .findFirst();
        }
    }

    Json post(String path, Map<String, ?> fields) {
        return call("POST", path, Json.encode(fields));
    }

    Optional<String> runningUrl() {
        return IntStream.range(0, urls().size())
                .filter(at -> !silentNodes.contains(at + 1))
                .mapToObj(urls()::get)
                .findFirst();
    }

    private Json call(String method, String path, String body) {
        String url = runningUrl()
                .orElseThrow(() -> new IllegalStateException("no broker runs that could take a test control"));
        try {
            var http = (HttpURLConnection) URI.create(url + "/control/" + path).toURL().openConnection(Proxy.NO_PROXY);
            http.setRequestMethod(method);
            http.setConnectTimeout(PATIENCE_MS);
            http.setReadTimeout(PATIENCE_MS + (path.equals("wait") || path.equals("records") ? WAIT_MS_MAX : 0));
            http.setRequestProperty("Connection", "close");
            if (authorization != null) {
                http.setRequestProperty("Authorization", authorization);
            }
            if (body != null) {
                http.setDoOutput(true);
                http.getOutputStream().write(body.getBytes(UTF_8));
            }
            boolean isDone = http.getResponseCode() == HttpURLConnection.HTTP_OK;
            try (InputStream input = isDone ? http.getInputStream() : http.getErrorStream()) {
                String content = input == null ? "" : new String(input.readAllBytes(), UTF_8);
                if (!content.startsWith("{")) {
                    throw new IOException("status " + http.getResponseCode() + " without JSON");
                }
                Json response = Json.parse(content);
                if (path.equals("records") && http.getResponseCode() == HttpURLConnection.HTTP_GATEWAY_TIMEOUT) {
                    throw new AssertionError(response.get("error").text());
                }
                if (!isDone) {
                    throw new IllegalStateException(response.get("error").text());
                }
                return response;
            }
        } catch (IOException error) {
            throw new IllegalStateException(url + " did not answer a test control: " + error.getMessage(), error);
        }
    }
}
