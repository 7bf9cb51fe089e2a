import org.apache.kafka.common.utils.Time;
import org.apache.kafka.coordinator.common.runtime.CoordinatorMetadataImage;
import org.apache.kafka.coordinator.group.streams.MemberTaskOffsets;
import org.apache.kafka.coordinator.group.streams.StreamsGroupMember;
import org.apache.kafka.coordinator.group.streams.TargetAssignmentBuilder;
import org.apache.kafka.coordinator.group.streams.TasksTuple;
import org.apache.kafka.coordinator.group.streams.TasksTupleWithEpochs;
import org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor;
import org.apache.kafka.coordinator.group.streams.topics.ConfiguredInternalTopic;
import org.apache.kafka.coordinator.group.streams.topics.ConfiguredSubtopology;
import org.apache.kafka.coordinator.group.streams.topics.ConfiguredTopology;

import java.io.IOException;
import java.io.Writer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Collectors;

/**
 * As AssignorOracle, for the sticky task assignor of streams groups. Members have reached their last targets, some only in part,
 * and some report state on their disks. They are put into Kafka's hash maps in the order of their ids.
 */
public final class TaskOracle {
    private static final Map<String, Integer> KINDS = new TreeMap<>();

    private final Random random;
    private final TreeMap<String, ConfiguredSubtopology> parts = new TreeMap<>();
    /** Member → process. */
    private final TreeMap<String, String> members = new TreeMap<>();
    private final int threadsMax;
    private Map<String, TasksTuple> last = Map.of();
    private int standbys;

    TaskOracle(Random random) {
        this.random = random;
        boolean isLarge = random.nextInt(40) == 0;
        for (int n = random.nextInt(random.nextInt(5) == 0 ? 14 : 4); n >= 0; n--) resize("" + n, 1 + random.nextInt(isLarge ? 100 : 12), random.nextInt(3) > 0);
        threadsMax = List.of(1, 1, 4, 20).get(random.nextInt(4));
        standbys = random.nextInt(3);
        for (int n = random.nextInt(isLarge ? 100 : 6); n >= 0; n--) startProcess();
    }

    private void resize(String id, int tasks, boolean isStateful) {
        var log = Map.of("log", new ConfiguredInternalTopic("log", tasks, Optional.empty(), Map.of()));
        parts.put(id, new ConfiguredSubtopology(tasks, Set.of("t"), Map.of(), Set.of(), isStateful ? log : Map.of()));
    }

    private String anyOf(Set<String> names) { return new ArrayList<>(names).get(random.nextInt(names.size())); }

    private void startProcess() {
        String process = Long.toHexString(random.nextLong());
        for (int n = random.nextInt(threadsMax); n >= 0; n--) members.put(Long.toHexString(random.nextLong()), process);
    }

    private void change() {
        String member = anyOf(members.keySet()), process = members.get(member), part = anyOf(parts.keySet());
        switch (random.nextInt(8)) {
            case 0, 1 -> startProcess();
            case 2, 3 -> members.values().removeIf(process::equals);
            case 4 -> members.remove(member);
            case 5 -> members.put(Long.toHexString(random.nextLong()), process);
            case 6 -> resize(part, 1 + random.nextInt(20), !parts.get(part).stateChangelogTopics().isEmpty());
            default -> standbys = random.nextInt(4);
        }
        if (members.isEmpty()) startProcess();
    }

    private Map<String, Set<Integer>> most(Map<String, Set<Integer>> tasks, int lostPercent) {
        Map<String, Set<Integer>> kept = new TreeMap<>();
        tasks.forEach((id, all) -> kept.put(id, all.stream().filter(any -> random.nextInt(100) >= lostPercent).collect(Collectors.toSet())));
        return kept;
    }

    private static String text(Map<String, Set<Integer>> tasks) {
        return tasks.entrySet().stream().flatMap(entry -> entry.getValue().stream().map(task -> entry.getKey() + "," + task)).collect(Collectors.joining(" "));
    }

    private void assign(Writer out) throws IOException {
        Map<String, StreamsGroupMember> built = new TreeMap<>();
        Map<String, MemberTaskOffsets> reported = new HashMap<>();
        Map<String, String> lines = new TreeMap<>();
        int lostPercent = random.nextInt(3) == 0 ? 30 : 0, reportsMax = random.nextBoolean() ? 1 : 8;
        members.forEach((id, process) -> {
            TasksTuple target = last.getOrDefault(id, TasksTuple.EMPTY);
            Map<String, Set<Integer>> active = most(target.activeTasks(), lostPercent), standby = most(target.standbyTasks(), lostPercent);
            Map<String, Map<Integer, Integer>> epochs = new HashMap<>();
            active.forEach((part, tasks) -> epochs.put(part, tasks.stream().collect(Collectors.toMap(task -> task, task -> 1))));
            built.put(id, StreamsGroupMember.Builder.withDefaults(id).setProcessId(process).setAssignedTasks(new TasksTupleWithEpochs(epochs, standby, Map.of())).build());
            Map<String, Map<Integer, Long>> offsets = new TreeMap<>();
            for (int n = random.nextInt(reportsMax); n > 0; n--) offsets.computeIfAbsent(anyOf(parts.keySet()), any -> new TreeMap<>()).put(random.nextInt(12), (long) random.nextInt(4));
            reported.put(id, new MemberTaskOffsets(offsets, Map.of()));
            List<String> words = new ArrayList<>();
            offsets.forEach((part, tasks) -> tasks.forEach((task, offset) -> words.add(part + "," + task + "," + offset)));
            lines.put(id, String.join("\t", "member", id, process, text(active), text(standby), String.join(" ", words)));
        });
        KINDS.merge("earlier tasks", last.isEmpty() ? 0 : 1, Integer::sum);
        last = new TargetAssignmentBuilder("g", 1, new StickyTaskAssignor(), Map.of("num.standby.replicas", "" + standbys)).withTime(Time.SYSTEM)
            .withMembers(built).withTaskOffsets(reported).withMetadataImage(CoordinatorMetadataImage.EMPTY).withTargetAssignment(Map.of())
            .withTopology(new ConfiguredTopology(0, 0, Optional.of(parts), Map.of(), Optional.empty())).build().targetAssignment();
        for (var part : parts.entrySet()) {
            out.write("subtopology\t" + part.getKey() + "\t" + part.getValue().numberOfTasks() + "\t" + !part.getValue().stateChangelogTopics().isEmpty() + "\n");
        }
        for (var line : lines.entrySet()) {
            TasksTuple target = last.get(line.getKey());
            out.write(String.join("\t", line.getValue(), text(target.activeTasks()), text(target.standbyTasks())) + "\n");
        }
        out.write("assign\t" + standbys + "\n");
        Map.of("standbys", standbys > 0, "threads", threadsMax > 1, "reported state", reportsMax > 1, "over 100 threads", members.size() > 100)
            .forEach((kind, is) -> KINDS.merge(kind, is ? 1 : 0, Integer::sum));
    }

    public static void main(String[] args) throws IOException {
        Random random = new Random(Long.parseLong(args[2]));
        TaskOracle group = new TaskOracle(random);
        try (Writer out = Files.newBufferedWriter(Path.of(args[0]))) {
            for (int left = Integer.parseInt(args[1]); left > 0; left--) {
                group.assign(out);
                if (random.nextInt(6) == 0) group = new TaskOracle(random);
                else group.change();
            }
        }
        KINDS.forEach((kind, count) -> System.out.println(kind + "\t" + count));
    }
}
