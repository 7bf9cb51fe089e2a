import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;

/**
 * The clients of scripts/bench. One JVM serves all brokers of a run, so that the clients are equally warm for each.
 * It answers each line of its input with one line. Tabs separate the words of both.
 * <pre>
 * create KEY=VALUE...          creates the topic, and waits until its partitions are served
 * delete KEY=VALUE...          deletes the topic
 * open NAME CLASS KEY=VALUE... makes a load
 * ask NAME VERB WORD...        has the load do something; its class says what
 * close NAME
 * collect                      collects garbage now, so that the next round need not
 * </pre>
 * The program ends with an error if a record is refused, is changed, arrives twice or does not arrive.
 */
public final class Clients {
    static final Duration PATIENCE = Duration.ofSeconds(120);
    static final Map<String, Load> LOADS = new HashMap<>();
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();

    interface Load {
        List<?> ask(String verb, List<String> words) throws Exception;

        /** Makes the checks that would disturb a round, and closes the clients. */
        void close() throws Exception;
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            List<?> answer = answer(List.of(line.split("\t")));
            System.out.println(answer.stream().map(String::valueOf).collect(Collectors.joining("\t")));
        }
        Runtime.getRuntime().halt(0);
    }

    static List<?> answer(List<String> words) throws Exception {
        int end = words.size();
        switch (words.get(0)) {
            case "create" -> create(new Target(words.subList(1, end)));
            case "delete" -> delete(new Target(words.subList(1, end)));
            case "open" -> LOADS.put(words.get(1), open(words.get(2), new Target(words.subList(3, end))));
            case "ask" -> {
                return LOADS.get(words.get(1)).ask(words.get(2), words.subList(3, end));
            }
            case "close" -> LOADS.remove(words.get(1)).close();
            case "collect" -> System.gc();
            default -> throw new IllegalArgumentException(words.toString());
        }
        return List.of();
    }

    static Load open(String kind, Target target) throws Exception {
        return switch (kind) {
            case "Bulk" -> new Bulk(target);
            case "Commits" -> new Commits(target);
            case "Crowd" -> new Crowd(target);
            case "Shares" -> new Shares(target);
            case "Steady" -> new Steady(target);
            case "Transactions" -> new Transactions(target);
            default -> throw new IllegalArgumentException(kind);
        };
    }

    static void create(Target target) throws Exception {
        var topic = new NewTopic(target.topic, target.partitions.size(), (short) target.number("replicas"));
        if (target.has("segment_bytes")) topic.configs(Map.of("segment.bytes", "" + target.number("segment_bytes")));
        try (Admin admin = target.admin()) {
            admin.createTopics(List.of(topic)).all().get();
        }
        // A partition tells its position once it has a leader that serves it.
        target.consumer(Map.of()).close();
    }

    static void delete(Target target) throws Exception {
        try (Admin admin = target.admin()) {
            admin.deleteTopics(List.of(target.topic)).all().get();
        }
    }

    /** A failure ends the program at once: the caller may be waiting for a record, and not for this result. */
    static <T> Future<T> inBackground(Callable<T> work) {
        return THREADS.submit(() -> {
            try {
                return work.call();
            } catch (Throwable error) {
                fail(error);
                throw error;
            }
        });
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    static void same(String what, Object found, Object wanted) {
        if (!found.equals(wanted)) throw new IllegalStateException(what + ": " + found + " instead of " + wanted);
    }

    /** Waits until the record with this index is due. */
    static void pace(long begin, int index, int rate) {
        long due = begin + index * 1_000_000_000L / rate;
        for (long early; (early = due - System.nanoTime()) > 0; ) LockSupport.parkNanos(early);
    }

    static double secondsSince(long begin) {
        return (System.nanoTime() - begin) / 1e9;
    }

    /** The answer of a paced round: the rate that it reached, and p50 and p99 in milliseconds. */
    static List<Double> paced(long[] nanos, double seconds) {
        Arrays.sort(nanos);
        int count = nanos.length;
        return List.of(count / seconds, nanos[count / 2] / 1e6, nanos[(int) (count * 99L / 100)] / 1e6);
    }
}
