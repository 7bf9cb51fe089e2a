package ottla.junit;

import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

/**
 * spring-kafka's {@link EmbeddedKafkaBroker}, served by Ottla, with the test controls. {@link EmbeddedOttla} starts
 * one. As a {@code @Bean} it takes the place of {@code EmbeddedKafkaKraftBroker}.
 */
public final class EmbeddedOttlaBroker extends Controls implements EmbeddedKafkaBroker {
    static final String BOOTSTRAP_SERVERS = "spring.kafka.bootstrap-servers";
    private static final Duration ASSIGNMENT_PATIENCE = Duration.ofSeconds(60);
    private static final Duration ASSIGNMENT_POLL = Duration.ofMillis(10);
    /** The embedded brokers of this JVM that have started and not ended. */
    private static final Set<EmbeddedOttlaBroker> LIVE = ConcurrentHashMap.newKeySet();

    private final Options options;
    private final int count;
    private final int partitions;
    private final Set<String> declaredTopics;
    /** The declared topics, and those of addTopics that no reset has deleted. */
    private final Set<String> topics = ConcurrentHashMap.newKeySet();
    private final Map<String, Set<String>> topicsOfSnapshots = new ConcurrentHashMap<>();
    private final Map<String, String> properties = new HashMap<>();
    private int firstPort;
    private String brokerListProperty = BOOTSTRAP_SERVERS;
    private volatile int adminTimeoutSeconds = DEFAULT_ADMIN_TIMEOUT;
    /** A {@link Broker} or a {@link Cluster}. It is null before the start. */
    private volatile Controls running;

    /** It starts in {@link #afterPropertiesSet}, which Spring calls for a bean. */
    public EmbeddedOttlaBroker(int count, int partitions, String... topics) {
        this(new Options(), count, partitions, topics);
    }

    /** With these options too. */
    public EmbeddedOttlaBroker(Options options, int count, int partitions, String... topics) {
        if (count < 1) {
            throw new IllegalArgumentException("count is " + count + ": expected 1 or more");
        }
        this.options = options;
        this.count = count;
        this.partitions = partitions;
        declaredTopics = topics == null ? Set.of() : Set.copyOf(List.of(topics));
        for (String topic : declaredTopics) {
            if (!topic.matches("[\\w.-]+")) {
                String allowed = "allowed in a name are ASCII letters, digits, '.', '_' and '-'";
                throw new IllegalArgumentException("topics has \"" + topic + "\": " + allowed);
            }
        }
        this.topics.addAll(declaredTopics);
    }

    @Override
    public EmbeddedOttlaBroker kafkaPorts(int... ports) {
        boolean areFree = Arrays.stream(ports).allMatch(port -> port == 0);
        boolean areConsecutive = IntStream.range(0, ports.length).allMatch(at -> ports[at] == ports[0] + at);
        if (ports.length != count || !(areFree || areConsecutive && ports[0] > 0)) {
            throw new IllegalArgumentException("ports is " + Arrays.toString(ports) + ": expected one for each of "
                    + count + " brokers, either consecutive or all 0");
        }
        warnIfStarted("kafkaPorts");
        firstPort = ports[0];
        return this;
    }

    @Override
    public EmbeddedOttlaBroker brokerProperties(Map<String, String> more) {
        warnIfStarted("brokerProperties");
        properties.putAll(more);
        return this;
    }

    /** Sets one key of Kafka's server.properties. */
    public EmbeddedOttlaBroker brokerProperty(String key, Object value) {
        return brokerProperties(Map.of(key, value.toString()));
    }

    @Override
    public EmbeddedOttlaBroker brokerListProperty(String name) {
        warnIfStarted("brokerListProperty");
        brokerListProperty = name;
        return this;
    }

    @Override
    public EmbeddedOttlaBroker adminTimeout(int seconds) {
        adminTimeoutSeconds = seconds;
        return this;
    }

    /** Starts the brokers, and sets the system properties. A second call does nothing. */
    @Override
    public synchronized void afterPropertiesSet() {
        if (running != null) {
            return;
        }
        Options all = options.withPort(portToUse()).withTopics(declaredTopics.stream()
                .map(topic -> topic + ":" + partitions + ":" + count)
                .toArray(String[]::new));
        Map<String, String> settings = EmbeddedOttlaSettings.of(options, count, partitions, properties);
        running = count == 1 ? all.start(settings) : all.startCluster(count, settings);
        LIVE.add(this);
        addressProperties().forEach(System::setProperty);
    }

    /** Ends the brokers and removes their data. */
    @Override
    public void destroy() {
        LIVE.remove(this);
        if (running instanceof Broker) {
            broker().close();
        } else if (running instanceof Cluster) {
            cluster().close();
        }
    }

    /** The one broker, to kill or restart it, or to read its log. */
    public Broker broker() {
        if (count != 1) {
            throw new IllegalStateException("count is " + count + ", so there is no single broker: call cluster()");
        }
        return (Broker) started();
    }

    /** The brokers of a count above 1, to kill, pause or restart one, or to move a leader. */
    public Cluster cluster() {
        if (count == 1) {
            throw new IllegalStateException("count is 1, so there is no cluster: call broker()");
        }
        return (Cluster) started();
    }

    @Override
    public String getBrokersAsString() {
        return count == 1 ? broker().bootstrapServers() : cluster().bootstrapServers();
    }

    /** The value for {@code schema.registry.url}. It is empty without {@link EmbeddedOttla#schemaRegistry}. */
    public String schemaRegistryUrl() {
        return count == 1 ? broker().schemaRegistryUrl() : cluster().schemaRegistryUrl();
    }

    /** {@code http://host:port} of the first broker's admin listener. */
    public String adminUrl() {
        return urls().get(0);
    }

    @Override
    public Set<String> getTopics() {
        return new HashSet<>(topics);
    }

    @Override
    public int getPartitionsPerTopic() {
        return partitions;
    }

    @Override
    public void addTopics(String... names) {
        throwAnyFailure(addTopicsWithResults(names));
    }

    @Override
    public void addTopics(NewTopic... more) {
        throwAnyFailure(addTopicsWithResults(more));
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(String... names) {
        return create(Arrays.stream(names)
                .distinct()
                .map(name -> new NewTopic(name, partitions, (short) count))
                .collect(Collectors.toList()));
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(NewTopic... more) {
        for (NewTopic topic : more) {
            if (topics.contains(topic.name())) {
                throw new IllegalArgumentException("topic already exists: " + topic);
            }
            if (topic.replicationFactor() > count) {
                throw new IllegalArgumentException("the replication factor is above count " + count + ": " + topic);
            }
        }
        return create(List.of(more));
    }

    /** Runs an action with an admin client of these brokers. */
    public void doWithAdmin(java.util.function.Consumer<AdminClient> action) {
        doWithAdminFunction(admin -> {
            action.accept(admin);
            return null;
        });
    }

    /** As {@link #doWithAdmin}, and returns the action's result. */
    public <T> T doWithAdminFunction(Function<AdminClient, T> action) {
        try (AdminClient admin = AdminClient.create(Map.of("bootstrap.servers", getBrokersAsString()))) {
            return action.apply(admin);
        }
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer) {
        consumeFromAllEmbeddedTopics(consumer, false);
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, topics.toArray(String[]::new));
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, String topic) {
        consumeFromEmbeddedTopics(consumer, false, topic);
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, boolean seekToEnd, String topic) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, topic);
    }

    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, String... names) {
        consumeFromEmbeddedTopics(consumer, false, names);
    }

    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd, String... names) {
        List<String> unknown = Arrays.stream(names).filter(name -> !topics.contains(name)).collect(Collectors.toList());
        if (!unknown.isEmpty()) {
            throw new IllegalStateException(unknown + " are not in embedded topic list " + topics);
        }
        Collection<TopicPartition> assigned = subscribe(consumer, List.of(names));
        if (seekToEnd) {
            consumer.seekToEnd(assigned);
            // A seek is lazy, and would skip what the test sends before its next poll.
            assigned.forEach(consumer::position);
        } else {
            consumer.seekToBeginning(assigned);
        }
    }

    @Override
    public void login(String user, String password) {
        super.login(user, password);
        started().login(user, password);
    }

    @Override
    public void reset() {
        super.reset();
        topics.retainAll(declaredTopics);
    }

    @Override
    public void snapshot(String name) {
        super.snapshot(name);
        topicsOfSnapshots.put(name, getTopics());
    }

    @Override
    public void restore(String name) {
        super.restore(name);
        topics.retainAll(declaredTopics);
        topics.addAll(topicsOfSnapshots.getOrDefault(name, Set.of()));
    }

    @Override
    public void restoreKeepingTopics(String name) {
        super.restoreKeepingTopics(name);
        topics.addAll(topicsOfSnapshots.getOrDefault(name, Set.of()));
    }

    @Override
    Optional<Chaos> chaos() {
        return started().chaos();
    }

    @Override
    Starts starts() {
        return started().starts();
    }

    @Override
    String askStart() {
        return started().askStart();
    }

    @Override
    boolean allRun() {
        return started().allRun();
    }

    @Override
    List<String> urls() {
        return started().urls();
    }

    @Override
    Optional<String> runningUrl() {
        return started().runningUrl();
    }

    @Override
    List<String> lastLines() {
        return started().lastLines();
    }

    Map<String, String> addressProperties() {
        return Stream.of(brokerListProperty, SPRING_EMBEDDED_KAFKA_BROKERS)
                .distinct()
                .collect(Collectors.toMap(name -> name, name -> getBrokersAsString()));
    }

    /**
     * In Spring, {@code listeners} win over ports. spring-kafka 4 ignores ports, so its tests may name the same ones in
     * several contexts that are cached at once.
     */
    private int portToUse() {
        if (firstPort == 0 || properties.containsKey("listeners")) {
            return 0;
        }
        boolean isTaken = LIVE.stream()
                .flatMap(other -> Arrays.stream(other.getBrokersAsString().split(",")))
                .mapToInt(address -> Integer.parseInt(address.substring(address.lastIndexOf(':') + 1)))
                .anyMatch(port -> port >= firstPort && port < firstPort + count);
        if (isTaken) {
            System.err.println("ottla: ports begins with " + firstPort + ", but the broker of another context has one"
                    + " of them, so this one takes free ports. @DirtiesContext on the earlier class releases them");
        }
        return isTaken ? 0 : firstPort;
    }

    private Controls started() {
        if (running == null) {
            throw new IllegalStateException("the broker has not started: call afterPropertiesSet() first");
        }
        return running;
    }

    /** Spring's own broker ignores such a call, so tests that make it have to go on. */
    private void warnIfStarted(String method) {
        if (running != null) {
            System.err.println("ottla: " + method + "() has no effect after the broker's start");
        }
    }

    /** A topic that was created has null as its result. */
    private Map<String, Exception> create(List<NewTopic> more) {
        Map<String, Exception> results = new HashMap<>();
        doWithAdmin(admin -> admin.createTopics(more).values()
                .forEach((name, creation) -> results.put(name, failureOf(creation))));
        topics.addAll(results.keySet());
        return results;
    }

    private Exception failureOf(Future<Void> creation) {
        try {
            creation.get(adminTimeoutSeconds, TimeUnit.SECONDS);
            return null;
        } catch (InterruptedException interruption) {
            Thread.currentThread().interrupt();
            return interruption;
        } catch (ExecutionException | TimeoutException failure) {
            return failure;
        }
    }

    private static void throwAnyFailure(Map<String, Exception> results) {
        Optional<Exception> failure = results.values().stream().filter(Objects::nonNull).findFirst();
        if (failure.isPresent()) {
            throw new KafkaException(failure.get());
        }
    }

    /** Returns the consumer's first assignment. */
    private static Collection<TopicPartition> subscribe(Consumer<?, ?> consumer, List<String> names) {
        CompletableFuture<Collection<TopicPartition>> assigned = new CompletableFuture<>();
        consumer.subscribe(names, new ConsumerRebalanceListener() {
            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> assignment) {
                assigned.complete(List.copyOf(assignment));
            }

            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> assignment) {}
        });
        long begin = System.nanoTime();
        while (!assigned.isDone()) {
            if (System.nanoTime() - begin > ASSIGNMENT_PATIENCE.toNanos()) {
                throw new IllegalStateException(
                        "the consumer got no partitions of " + names + " in " + ASSIGNMENT_PATIENCE.toSeconds() + " s");
            }
            consumer.poll(ASSIGNMENT_POLL);
        }
        return assigned.join();
    }
}
