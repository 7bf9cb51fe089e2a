import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The loads of the benchmark of share groups. Reads lines "BOOTSTRAP TOPIC WHAT ARGUMENTS", and answers each with a list of numbers. */
public class Shares {
    public static void main(String[] args) throws Exception {
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = lines.readLine()) != null; ) {
            String[] words = line.split(" ");
            Map<String, Object> config = Map.of("bootstrap.servers", words[0]);
            int count = Integer.parseInt(words[3]);
            System.out.println(switch (words[2]) {
                case "create" -> create(config, words[1], count);
                case "fill" -> fill(config, words[1], count);
                default -> drain(config, words[1], count, Long.parseLong(words[4]));
            });
        }
    }

    static List<Double> create(Map<String, Object> config, String topic, int partitions) throws Exception {
        try (Admin admin = Admin.create(config)) {
            admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 1))).all().get();
        }
        return List.of();
    }

    static List<Double> fill(Map<String, Object> config, String topic, int records) {
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            var record = new ProducerRecord<byte[], byte[]>(topic, new byte[100]);
            for (int sent = 0; sent < records; sent++) {
                producer.send(record);
            }
        }
        return List.of();
    }

    /** A new group takes all records. Answers with records per second, from the first to the last. */
    static List<Double> drain(Map<String, Object> common, String topic, int members, long records) throws Exception {
        String group = "group-" + System.nanoTime();
        try (Admin admin = Admin.create(common)) {
            var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), List.of(earliest))).all().get();
        }
        Map<String, Object> config = new HashMap<>(common);
        config.put("group.id", group);
        AtomicLong taken = new AtomicLong(), first = new AtomicLong(), last = new AtomicLong();
        long deadline = System.nanoTime() + Duration.ofMinutes(5).toNanos();
        List<Thread> threads = new ArrayList<>();
        for (int member = 0; member < members; member++) {
            threads.add(new Thread(() -> {
                try (var consumer = new KafkaShareConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                    consumer.subscribe(List.of(topic));
                    while (taken.get() < records && System.nanoTime() < deadline) {
                        int count = consumer.poll(Duration.ofMillis(100)).count();
                        if (count > 0) {
                            first.compareAndSet(0, System.nanoTime());
                            last.set(System.nanoTime());
                            taken.addAndGet(count);
                        }
                    }
                    consumer.commitSync();
                }
            }));
        }
        threads.forEach(Thread::start);
        for (Thread thread : threads) {
            thread.join();
        }
        if (taken.get() != records) {
            throw new IllegalStateException(taken + " records of " + records + " were delivered");
        }
        return List.of(records * 1e9 / Math.max(1, last.get() - first.get()));
    }
}
