import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.coordinator.common.runtime.CoordinatorMetadataDelta;
import org.apache.kafka.coordinator.common.runtime.CoordinatorMetadataImage;
import org.apache.kafka.coordinator.group.api.assignor.MemberAssignment;
import org.apache.kafka.coordinator.group.api.assignor.PartitionAssignor;
import org.apache.kafka.coordinator.group.api.assignor.SubscriptionType;
import org.apache.kafka.coordinator.group.assignor.RangeAssignor;
import org.apache.kafka.coordinator.group.assignor.SimpleAssignor;
import org.apache.kafka.coordinator.group.assignor.UniformAssignor;
import org.apache.kafka.coordinator.group.generated.ConsumerGroupTargetAssignmentMemberValue;
import org.apache.kafka.coordinator.group.modern.Assignment;
import org.apache.kafka.coordinator.group.modern.TargetAssignmentBuilder.ConsumerTargetAssignmentBuilder;
import org.apache.kafka.coordinator.group.modern.TargetAssignmentBuilder.ShareTargetAssignmentBuilder;
import org.apache.kafka.coordinator.group.modern.consumer.ConsumerGroupMember;
import org.apache.kafka.coordinator.group.modern.consumer.ResolvedRegularExpression;
import org.apache.kafka.coordinator.group.modern.share.ShareGroupMember;

import java.io.IOException;
import java.io.Writer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.stream.IntStream;

/**
 * Kafka's assignors, called through the coordinator's own builder, assign random groups that change from round to round.
 * Arguments: file, cases of consumer groups, seed, cases of share groups. Prints how often each kind of case came up. tests/node/assignors.rs reads the file.
 *
 * Results depend on the order of hash maps, and so on the order in which they were filled. Here that is the sorted one.
 */
public final class AssignorOracle implements CoordinatorMetadataImage {
    record Topic(String name, Uuid id, int partitionCount) implements TopicMetadata {
        public List<String> partitionRacks(int partition) { return List.of(); }
    }

    /** The pattern is a prefix, or empty. */
    record Subscription(List<String> names, String pattern) {}

    record Member(String instance, Subscription subscription) {}

    private static final Map<String, Integer> SEEN = new TreeMap<>();

    private final Random random;
    private final TreeMap<String, Topic> topics = new TreeMap<>();
    private final Map<Uuid, Topic> byId = new HashMap<>();
    private final TreeMap<String, Member> members = new TreeMap<>();
    private final List<String> names = new ArrayList<>();
    private final List<Subscription> shared = new ArrayList<>();
    private final int partitionsMax;
    private final int staticPercent;
    private Map<String, MemberAssignment> last = Map.of();
    private boolean isRange;
    private final boolean isShare;
    /** How many partitions of each topic a share group may assign. */
    private final Map<Uuid, Integer> initialized = new HashMap<>();

    AssignorOracle(Random random, boolean isShare) {
        this.isShare = isShare;
        this.random = random;
        boolean isLarge = oneIn(40);
        int count = 1 + random.nextInt(!isLarge && oneIn(8) ? 50 : 6);
        for (int n = 0; n < count; n++) names.add("abc".charAt(random.nextInt(3)) + "-" + n + "-" + random.nextInt(1000));
        partitionsMax = isLarge ? 400 : count <= 6 && oneIn(4) ? 200 : 12;
        staticPercent = new int[] {0, 30, 100}[random.nextInt(3)];
        isRange = oneIn(3);
        for (String name : names) if (!oneIn(8)) create(name);
        for (int n = new int[] {1, 1, 3, 0}[random.nextInt(4)]; n > 0; n--) shared.add(subscription());
        for (int n = 1 + random.nextInt(isLarge ? 400 : oneIn(5) ? 40 : 8); n > 0; n--) join();
    }

    private boolean oneIn(int n) { return random.nextInt(n) == 0; }

    private <T> T any(List<T> list) { return list.get(random.nextInt(list.size())); }

    private Uuid uuid() { return new Uuid(random.nextLong(), random.nextLong()); }

    private void create(String name) { put(new Topic(name, uuid(), 1 + random.nextInt(partitionsMax))); }

    private void put(Topic topic) {
        topics.put(topic.name, topic);
        byId.put(topic.id, topic);
    }

    private Subscription subscription() {
        String pattern = !isShare && oneIn(4) ? any(List.of("a", "b", "c")) : "";
        int percent = !pattern.isEmpty() && oneIn(2) ? 0 : any(List.of(30, 70, 100));
        return new Subscription(names.stream().filter(name -> random.nextInt(100) < percent).sorted().toList(), pattern);
    }

    private void join() {
        String instance = random.nextInt(100) < staticPercent ? "i" + random.nextLong() : null;
        members.put(uuid().toString(), new Member(instance, shared.isEmpty() ? subscription() : any(shared)));
    }

    private void change() {
        for (int n = 1 + random.nextInt(oneIn(4) ? 2 + members.size() : 3); n > 0; n--) {
            String id = any(new ArrayList<>(members.keySet()));
            Topic topic = topics.get(any(names));
            switch (random.nextInt(16)) {
                case 0, 1, 2, 3, 4 -> join();
                case 5, 6, 7, 8 -> { if (members.size() > 1) members.remove(id); }
                case 9, 10 -> { if (topic != null) put(new Topic(topic.name, topic.id, topic.partitionCount + 1 + random.nextInt(8))); }
                case 11 -> { if (topic != null) byId.remove(topics.remove(topic.name).id); }
                case 12 -> names.stream().filter(name -> !topics.containsKey(name)).findFirst().ifPresent(this::create);
                case 13 -> { if (shared.size() != 1 || oneIn(4)) members.put(id, new Member(members.get(id).instance, subscription())); }
                case 14 -> {
                    if (!oneIn(3)) break;
                    shared.clear();
                    shared.add(subscription());
                    members.replaceAll((any, member) -> new Member(member.instance, shared.get(0)));
                }
                default -> isRange ^= oneIn(2);
            }
        }
    }

    private List<String> matched(String pattern) {
        return topics.keySet().stream().filter(name -> !pattern.isEmpty() && name.startsWith(pattern)).toList();
    }

    private static ConsumerGroupTargetAssignmentMemberValue sorted(MemberAssignment assignment) {
        var value = new ConsumerGroupTargetAssignmentMemberValue();
        if (assignment == null) return value;
        Map<String, Uuid> unsigned = new TreeMap<>();
        assignment.partitions().keySet().forEach(id -> unsigned.put(hex(id), id));
        for (Uuid id : unsigned.values()) {
            List<Integer> partitions = new ArrayList<>(new TreeSet<>(assignment.partitions().get(id)));
            if (partitions.isEmpty()) continue;
            value.topicPartitions().add(new ConsumerGroupTargetAssignmentMemberValue.TopicPartition().setTopicId(id).setPartitions(partitions));
        }
        return value;
    }

    private static String hex(Uuid id) {
        var format = java.util.HexFormat.of();
        return format.toHexDigits(id.getMostSignificantBits()) + format.toHexDigits(id.getLeastSignificantBits());
    }

    private static String text(ConsumerGroupTargetAssignmentMemberValue value) {
        StringBuilder out = new StringBuilder();
        for (var topic : value.topicPartitions()) {
            out.append(hex(topic.topicId()));
            topic.partitions().forEach(partition -> out.append(',').append(partition));
            out.append(' ');
        }
        return out.toString();
    }

    private void assign(Writer out) throws IOException {
        Map<String, ConsumerGroupMember> built = new TreeMap<>();
        Map<String, Assignment> before = new HashMap<>();
        Map<String, String> texts = new HashMap<>();
        Map<Uuid, Map<Integer, String>> owners = new HashMap<>();
        Map<String, ResolvedRegularExpression> resolved = new HashMap<>();
        members.forEach((id, member) -> {
            Subscription its = member.subscription;
            built.put(id, new ConsumerGroupMember.Builder(id).setInstanceId(member.instance)
                .setSubscribedTopicNames(its.names).setSubscribedTopicRegex(its.pattern).build());
            resolved.computeIfAbsent(its.pattern, pattern -> new ResolvedRegularExpression(new HashSet<>(matched(pattern)), 0, 0));
            var record = sorted(last.get(id));
            texts.put(id, text(record));
            before.put(id, Assignment.fromRecord(record));
            record.topicPartitions().forEach(topic -> topic.partitions().forEach(partition ->
                owners.computeIfAbsent(topic.topicId(), any -> new HashMap<>()).put(partition, id)));
        });
        Subscription first = members.firstEntry().getValue().subscription;
        boolean isHomogeneous = members.values().stream().allMatch(member -> member.subscription.equals(first))
            && (first.names.isEmpty() || first.pattern.isEmpty());
        PartitionAssignor assignor = isShare ? new SimpleAssignor() : isRange ? new RangeAssignor() : new UniformAssignor();
        var type = isHomogeneous ? SubscriptionType.HOMOGENEOUS : SubscriptionType.HETEROGENEOUS;
        last = isShare ? shareOut(assignor, type, before) : new ConsumerTargetAssignmentBuilder("g", 1, assignor).withTime(Time.SYSTEM).withMembers(built)
            .withSubscriptionType(type).withTargetAssignment(before).withInvertedTargetAssignment(owners).withMetadataImage(this)
            .withResolvedRegularExpressions(resolved).build().targetAssignment();

        for (Topic topic : topics.values()) {
            out.write("topic\t" + topic.name + "\t" + hex(topic.id) + "\t" + initialized.getOrDefault(topic.id, topic.partitionCount) + "\n");
        }
        for (var entry : members.entrySet()) {
            Member member = entry.getValue();
            var target = sorted(last.get(entry.getKey()));
            // Kafka leaves topics that nobody has any more in the targets of a share group, and takes them out before it tells a member.
            target.topicPartitions().removeIf(it -> isShare && !(byId.containsKey(it.topicId()) && member.subscription.names.contains(byId.get(it.topicId()).name)));
            out.write(String.join("\t", "member", entry.getKey(), member.instance == null ? "" : member.instance,
                String.join(" ", member.subscription.names), String.join(" ", matched(member.subscription.pattern)),
                texts.get(entry.getKey()), text(target)) + "\n");
        }
        out.write("assign\t" + assignor.name() + "\t" + isHomogeneous + "\n");

        saw(assignor.name() + (isHomogeneous ? ", homogeneous" : ", heterogeneous"), true);
        saw("over 100 members", members.size() > 100);
        saw("static members", members.values().stream().anyMatch(member -> member.instance != null));
        saw("names and a pattern", !first.names.isEmpty() && !first.pattern.isEmpty());
        saw("a missing topic", !topics.keySet().containsAll(first.names));
        saw("earlier targets", !owners.isEmpty());
        saw("earlier targets of a deleted topic", !byId.keySet().containsAll(owners.keySet()));
    }

    private Map<String, MemberAssignment> shareOut(PartitionAssignor assignor, SubscriptionType type, Map<String, Assignment> before) {
        Map<String, ShareGroupMember> built = new TreeMap<>();
        members.forEach((id, member) -> built.put(id, new ShareGroupMember.Builder(id).maybeUpdateSubscribedTopicNames(Optional.of(member.subscription.names)).build()));
        Map<Uuid, Set<Integer>> assignable = new HashMap<>();
        for (Topic topic : topics.values()) {
            int count = initialized.compute(topic.id, (id, known) -> !oneIn(6) ? topic.partitionCount : known == null ? 0 : known);
            assignable.put(topic.id, new HashSet<>(IntStream.range(0, count).boxed().toList()));
        }
        saw("partitions that are not initialized", topics.values().stream().anyMatch(topic -> initialized.get(topic.id) < topic.partitionCount));
        saw("more members than partitions", members.size() > assignable.values().stream().mapToInt(Set::size).sum());
        return new ShareTargetAssignmentBuilder("g", 1, assignor).withTime(Time.SYSTEM).withMembers(built).withSubscriptionType(type)
            .withTargetAssignment(before).withTopicAssignablePartitionsMap(assignable).withMetadataImage(this).build().targetAssignment();
    }

    private static void saw(String what, boolean is) { SEEN.merge(what, is ? 1 : 0, Integer::sum); }

    public Set<Uuid> topicIds() { return byId.keySet(); }
    public Set<String> topicNames() { return topics.keySet(); }
    public Optional<TopicMetadata> topicMetadata(String name) { return Optional.ofNullable(topics.get(name)); }
    public Optional<TopicMetadata> topicMetadata(Uuid id) { return Optional.ofNullable(byId.get(id)); }
    public CoordinatorMetadataDelta emptyDelta() { throw new UnsupportedOperationException(); }
    public long version() { return 0; }
    public boolean isEmpty() { return false; }

    public static void main(String[] args) throws IOException {
        try (Writer out = Files.newBufferedWriter(Path.of(args[0]))) {
            for (boolean isShare : List.of(false, true)) {
                Random random = new Random(Long.parseLong(args[2]));
                AssignorOracle group = null;
                for (int n = Integer.parseInt(args[isShare ? 3 : 1]); n > 0; n--) {
                    if (group == null || random.nextInt(6) == 0) group = new AssignorOracle(random, isShare);
                    else group.change();
                    group.assign(out);
                }
            }
        }
        SEEN.forEach((what, count) -> System.out.println(what + "\t" + count));
    }
}
