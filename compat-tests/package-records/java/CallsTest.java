import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import ottla.junit.*;

class CallsTest {
    private static final long LONG = 9007199254740993L;
    private static final byte[] BINARY = {0, -1, -2, 10};
    private static final Options SEEDED = new Options().withSeed(Path.of(System.getenv("SEED")));

    @RegisterExtension
    static final OttlaExtension KAFKA = new OttlaExtension(SEEDED, Map.of());

    private final Broker broker = KAFKA.broker();

    record Payment(long id, BigDecimal amount) {}

    @Test
    void keepBytesTextEmptyFieldsAndTombstones() {
        String text = "é \"\\\n\u0001🙂".repeat(5000);
        for (Object value : Arrays.asList(BINARY, ByteBuffer.wrap(BINARY), text, "", "123", null)) {
            broker.produce("plain", value, value);
        }
        List<StoredRecord> records = broker.records("plain");
        Object[] expected = {BINARY, BINARY, text, "", "123", null};
        assertArrayEquals(expected, records.stream().map(StoredRecord::key).toArray());
        assertArrayEquals(expected, values(records).toArray());
        assertEquals("\0\ufffd\ufffd\n", records.get(0).keyText());
        assertArrayEquals(new byte[0], records.get(3).valueBytes());
        assertNull(records.get(5).valueBytes());
    }

    @Test
    void keepHeadersThePartitionAndTheTime() {
        NewRecord sent = new NewRecord().header("a", BINARY).header("none", null).header("a", "é").partition(2);
        RecordPosition position = broker.produce("wide", sent);
        assertEquals(List.of(2, 0L), List.of(position.partition(), position.offset()));
        StoredRecord record = broker.records("wide").get(0);
        assertEquals("wide-2@0 key=null value=null headers={a=é, none=null}", record.toString());
        assertEquals(0, Duration.between(record.timestamp(), Instant.now()).toHours());
        assertEquals(List.of("a", "none", "a"), record.rawHeaders().stream().map(Map.Entry::getKey).toList());
        assertArrayEquals(BINARY, record.rawHeaders().get(0).getValue());
    }

    @Test
    void roundNoNumber() {
        List<Object> numbers = Arrays.asList(LONG, Long.MIN_VALUE, BigInteger.ONE.shiftLeft(63),
                new BigDecimal("0.12345678901234567890120"), -0.0, true, null, "null", Map.of(), List.of());
        broker.produce("numbers", new int[] {1, 2}, Map.of("é", numbers));
        StoredRecord record = broker.records("numbers").get(0);
        assertEquals(Map.of("é", numbers), record.value());
        assertEquals(List.of(LONG, 2L, "[1,2]"), List.of(record.value("é", 0), record.key(1), record.keyJson()));
        fails(AssertionError.class, "the value has nothing at \\[total]: numbers-0@0", () -> record.value("total"));
    }

    @Test
    void useTheTopicsSchema() {
        broker.produce("payments", null, new Payment(LONG, new BigDecimal("12345678901234567890.10")));
        broker.produce("payments", null, new byte[] {0, 0, 0, 0, 1, -1});
        fails(IllegalStateException.class, "does not match schema 1", () -> broker.produce("payments", null, Map.of("id", "x")));
        List<StoredRecord> records = broker.records("payments");
        assertEquals(Map.of("id", LONG, "amount", "12345678901234567890.10"), records.get(0).value());
        assertEquals(0, records.get(0).valueBytes()[0]);
        fails(IllegalStateException.class, "the value at offset 1 of payments-0 cannot be decoded: .", records.get(1)::value);
        assertEquals(Arrays.asList(null, 1), Arrays.asList(records.get(0).keySchemaId(), records.get(0).valueSchemaId()));

        broker.produce("payments", null, new byte[] {'{', '}'});
        StoredRecord record = broker.records("payments").get(2);
        fails(IllegalStateException.class, "it has no schema id", record::value);
        fails(IllegalStateException.class, "it has no schema id", record::valueJson);
        assertEquals("{}", record.valueText());
        assertNull(record.valueSchemaId());
    }

    @Test
    void setATimestamp() {
        Instant yesterday = Instant.ofEpochMilli(System.currentTimeMillis()).minus(Duration.ofDays(1));
        broker.produce("events", new NewRecord().timestamp(yesterday));
        assertEquals(yesterday, broker.records("events").get(0).timestamp());
    }

    @Test
    void filterByKeyAndHeader() {
        NewRecord keyed = new NewRecord().key(Map.of("id", LONG));
        broker.produce("filtered", new NewRecord().key("a").value("one").header("trace", BINARY));
        broker.produce("filtered", keyed.value("two").header("trace", null));
        broker.produce("filtered", keyed.value("three").header("trace", BINARY));
        RecordQuery both = new RecordQuery().count(1).key(Map.of("id", LONG)).header("trace", BINARY);
        assertEquals(List.of("three"), values(broker.records("filtered", both)));
        assertEquals(List.of("one"), values(broker.records("filtered", new RecordQuery().key("a"))));
        assertEquals(List.of("two"), values(broker.records("filtered", new RecordQuery().header("trace", null))));
    }

    @Test
    void explainATimeoutAndNeverReturnATruncatedList() {
        broker.produce("invoice", null, "misplaced");
        fails(AssertionError.class, "(?s)^Expected 1 record in topic \"invoices\", but found 0 within 1 ms\\.\n.*invoice\\b",
                () -> broker.records("invoices", new RecordQuery().count(1).timeout(Duration.ofMillis(1))));
        fails(IllegalStateException.class, "limited to 10000 records", () -> broker.records("many", new RecordQuery().fromBeginning()));
    }

    @Test
    void rejectWhatHasNoJsonForm() {
        for (Object value : List.of(new Object(), Double.NaN, Map.of("raw", BINARY))) {
            fails(IllegalArgumentException.class, "cannot be written as JSON", () -> new NewRecord().value(value));
        }
        fails(IllegalArgumentException.class, "the header attempt is a java.lang.Integer", () -> new NewRecord().header("attempt", 1));
    }

    @RepeatedTest(2)
    void seeOnlyTheRecordsOfTheirTest(RepetitionInfo repetition) {
        String own = "test " + repetition.getCurrentRepetition();
        broker.produce("shared", null, own);
        assertEquals(List.of(own), values(broker.records("shared")));
        assertEquals(List.of(own), values(CompletableFuture.supplyAsync(() -> broker.records("shared")).join()));
        assertEquals("test 1", broker.records("shared", new RecordQuery().fromBeginning()).get(0).value());
    }

    @Test
    void leaveOutTheSeedAlsoAfterAResetOrARestore() {
        try (Broker own = SEEDED.start(Map.of())) {
            own.snapshot("seeded");
            for (Runnable rewind : List.<Runnable>of(() -> {}, own::reset, () -> own.restore("seeded"))) {
                rewind.run();
                own.produce("seeded", null, "new");
                assertEquals(List.of("new"), values(own.records("seeded")));
                assertEquals(List.of("old", "new"), values(own.records("seeded", new RecordQuery().fromBeginning())));
            }
        }
    }

    @Test
    void workOnACluster() {
        try (Cluster cluster = SEEDED.startCluster(3, Map.of())) {
            List.of(0, 1, 2).forEach(partition -> cluster.produce("wide", new NewRecord().partition(partition)));
            assertEquals(List.of(0, 1, 2), cluster.records("wide", 3).stream().map(StoredRecord::partition).sorted().toList());
            assertEquals(List.of(), cluster.records("seeded"));
        }
    }

    @Test
    void produceFromManyThreads() {
        Runnable write = () -> broker.produce("parallel", null, "v");
        Stream.generate(() -> CompletableFuture.runAsync(write, task -> new Thread(task).start()))
                .limit(200).toList().forEach(CompletableFuture::join);
        assertEquals(200, broker.records("parallel").size());
    }

    @Test
    void leaveOutTheSeedAfterALogin() {
        Map<String, Object> sasl = Map.of(
                "listeners", "SASL_PLAINTEXT://127.0.0.1:0",
                "inter.broker.listener.name", "SASL_PLAINTEXT",
                "sasl.enabled.mechanisms", "PLAIN",
                "sasl.mechanism.inter.broker.protocol", "PLAIN",
                "listener.name.sasl_plaintext.plain.sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"ann\" password=\"a\" user_ann=\"a\";");
        try (Broker own = SEEDED.start(sasl)) {
            own.login("ann", "a");
            own.produce("seeded", null, "new");
            assertEquals(List.of("new"), values(own.records("seeded")));
        }
    }

    @RepeatedTest(2)
    void seeNoEarlierTestIfTheyBeginWithTheBrokerDown(RepetitionInfo repetition) {
        broker.restart();
        broker.produce("restarted", null, "v");
        assertEquals(List.of("v"), values(broker.records("restarted")));
        if (repetition.getCurrentRepetition() == 1) {
            broker.kill();
        }
    }

    static List<Object> values(List<StoredRecord> records) {
        return records.stream().map(StoredRecord::value).toList();
    }

    private static void fails(Class<? extends Throwable> type, String pattern, Executable call) {
        String message = assertThrows(type, call).getMessage();
        assertTrue(Pattern.compile(pattern).matcher(message).find(), message);
    }
}
