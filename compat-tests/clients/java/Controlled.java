import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.ApiException;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.serialization.*;

/** Takes the steps that standard input names, side by side. See compat/suites/controls/programs.py. */
public class Controlled {
    static final ObjectMapper JSON = new ObjectMapper();
    static final Duration POLL = Duration.ofMillis(100);
    static final Map<String, Client> CLIENTS = new ConcurrentHashMap<>();

    interface Client {
        Object take(String step, JsonNode with) throws Exception;
    }

    public static void main(String[] args) throws Exception {
        var threads = Executors.newCachedThreadPool();
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> threads.submit(() -> answer(line)));
        System.exit(0);
    }

    static Void answer(String line) throws Exception {
        JsonNode with = JSON.readTree(line);
        var answer = new HashMap<String, Object>(Map.of("id", with.get("id")));
        try {
            answer.put("result", take(with.get("step").asText(), with.get("client").asText(), with));
        } catch (Exception error) {
            answer.put("error", nameOf(error));
        }
        System.out.println(JSON.writeValueAsString(answer));
        return null;
    }

    static Object take(String step, String client, JsonNode with) throws Exception {
        switch (step) {
            case "admin" -> CLIENTS.put(client, new Administrator(with));
            case "producer" -> CLIENTS.put(client, new Writer(with));
            case "consumer" -> CLIENTS.put(client, new Reader(with));
            case "share_consumer" -> CLIENTS.put(client, new ShareReader(with));
            case "close" -> CLIENTS.remove(client).take(step, with);
            default -> {
                return CLIENTS.get(client).take(step, with);
            }
        }
        return null;
    }

    static String nameOf(Throwable error) {
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            if (cause instanceof ApiException) return Errors.forException(cause).name() + ": " + cause.getMessage();
        }
        return error.toString();
    }

    static Map<String, Object> settings(JsonNode with) {
        return new HashMap<>(Map.of("bootstrap.servers", with.get("bootstrap").asText(),
            "client.id", with.get("client_id").asText(), "enable.metrics.push", false, "metric.reporters", "",
            "retry.backoff.ms", 20, "retry.backoff.max.ms", 100, "reconnect.backoff.ms", 20, "reconnect.backoff.max.ms", 100));
    }

    static List<Object> shown(ConsumerRecords<String, String> records) {
        var shown = new ArrayList<Object>();
        for (var r : records) {
            shown.add(Arrays.asList(r.partition(), r.offset(), r.key(), r.value(), r.timestamp(), r.deliveryCount().orElse((short) 0)));
        }
        return shown;
    }

    static class Administrator implements Client {
        final Admin admin;

        Administrator(JsonNode with) {
            admin = Admin.create(settings(with));
        }

        public Object take(String step, JsonNode with) throws Exception {
            var partition = new TopicPartition(with.path("topic").asText(), with.path("partition").asInt());
            switch (step) {
                case "create" -> {
                    var configs = new HashMap<String, String>();
                    with.get("configs").properties().forEach(config -> configs.put(config.getKey(), config.getValue().asText()));
                    var topic = new NewTopic(partition.topic(), Optional.of(with.get("partitions").asInt()), Optional.empty());
                    admin.createTopics(List.of(topic.configs(configs))).all().get();
                }
                case "topics" -> {
                    return admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get();
                }
                case "offset" -> {
                    String which = with.get("which").asText();
                    var spec = which.equals("start") ? OffsetSpec.earliest() : OffsetSpec.latest();
                    var level = which.equals("stable") ? IsolationLevel.READ_COMMITTED : IsolationLevel.READ_UNCOMMITTED;
                    return admin.listOffsets(Map.of(partition, spec), new ListOffsetsOptions(level)).all().get().get(partition).offset();
                }
                case "committed" -> {
                    var offset = admin.listConsumerGroupOffsets(with.get("group").asText()).partitionsToOffsetAndMetadata().get().get(partition);
                    return offset == null ? null : offset.offset();
                }
                case "close" -> admin.close(Duration.ZERO);
                default -> throw new IllegalArgumentException(step);
            }
            return null;
        }
    }

    static class Writer implements Client {
        final KafkaProducer<String, String> producer;

        Writer(JsonNode with) {
            var settings = settings(with);
            // Records wait for the flush, so those of a step share a request.
            settings.putAll(Map.of("linger.ms", 60_000, "enable.idempotence", with.get("idempotent").asBoolean()));
            if (!with.get("retries").asBoolean()) settings.put("retries", 0);
            if (with.hasNonNull("transactional_id")) {
                settings.put("transactional.id", with.get("transactional_id").asText());
                settings.put("transaction.timeout.ms", with.get("timeout_ms").asInt());
            }
            producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
            if (with.hasNonNull("transactional_id")) producer.initTransactions();
        }

        public Object take(String step, JsonNode with) throws Exception {
            switch (step) {
                case "send" -> {
                    return send(with.get("records"));
                }
                case "begin" -> producer.beginTransaction();
                case "commit" -> producer.commitTransaction();
                case "abort" -> producer.abortTransaction();
                case "close" -> producer.close(Duration.ZERO);
                default -> throw new IllegalArgumentException(step);
            }
            return null;
        }

        List<Object> send(JsonNode records) throws InterruptedException {
            var sent = new ArrayList<java.util.concurrent.Future<RecordMetadata>>();
            for (JsonNode r : records) {
                Long timestamp = r.hasNonNull("timestamp") ? r.get("timestamp").asLong() : null;
                sent.add(producer.send(new ProducerRecord<>(r.get("topic").asText(), r.get("partition").asInt(), timestamp,
                    r.get("key").textValue(), r.get("value").textValue())));
            }
            producer.flush();
            var outcomes = new ArrayList<Object>();
            for (var future : sent) {
                try {
                    outcomes.add(future.get().offset());
                } catch (ExecutionException error) {
                    outcomes.add(nameOf(error));
                }
            }
            return outcomes;
        }
    }

    static class Reader implements Client, ConsumerRebalanceListener {
        final KafkaConsumer<String, String> consumer;
        final List<String> events = new ArrayList<>();

        Reader(JsonNode with) {
            var settings = settings(with);
            String topic = with.get("topic").asText();
            settings.putAll(Map.of("auto.offset.reset", "earliest", "enable.auto.commit", false, "fetch.max.wait.ms", 100,
                "isolation.level", with.get("isolation").asText(), "max.poll.interval.ms", with.get("timeout_ms").asInt()));
            if (with.hasNonNull("group")) {
                settings.putAll(Map.of("group.id", with.get("group").asText(), "group.protocol", with.get("protocol").asText()));
                if (with.get("protocol").asText().equals("classic")) {
                    settings.putAll(Map.of("session.timeout.ms", with.get("timeout_ms").asInt(), "heartbeat.interval.ms", 100));
                }
            }
            consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
            if (with.hasNonNull("group")) consumer.subscribe(List.of(topic), this);
            else consumer.assign(List.of(new TopicPartition(topic, with.get("partition").asInt())));
        }

        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            partitions.forEach(partition -> events.add("assigned " + partition.partition()));
        }

        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            partitions.forEach(partition -> events.add("revoked " + partition.partition()));
        }

        public void onPartitionsLost(Collection<TopicPartition> partitions) {
            partitions.forEach(partition -> events.add("lost " + partition.partition()));
        }

        public Object take(String step, JsonNode with) {
            switch (step) {
                case "poll" -> {
                    var polled = Map.of("records", shown(consumer.poll(POLL)), "events", List.copyOf(events));
                    events.clear();
                    return polled;
                }
                case "commit" -> consumer.commitSync();
                case "close" -> consumer.close(CloseOptions.timeout(Duration.ofMillis(with.get("wait_ms").asInt())));
                default -> throw new IllegalArgumentException(step);
            }
            return null;
        }
    }

    static class ShareReader implements Client {
        final KafkaShareConsumer<String, String> consumer;

        ShareReader(JsonNode with) {
            var settings = settings(with);
            settings.putAll(Map.of("group.id", with.get("group").asText(), "fetch.max.wait.ms", 100));
            consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
            consumer.subscribe(List.of(with.get("topic").asText()));
        }

        public Object take(String step, JsonNode with) {
            switch (step) {
                case "poll" -> {
                    return Map.of("records", shown(consumer.poll(POLL)), "events", List.of());
                }
                case "commit" -> consumer.commitSync();
                case "close" -> consumer.close(Duration.ofMillis(with.get("wait_ms").asInt()));
                default -> throw new IllegalArgumentException(step);
            }
            return null;
        }
    }
}
