import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.StreamsGroupDescription;
import org.apache.kafka.clients.admin.StreamsGroupMemberAssignment.TaskIds;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.state.HostInfo;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** The word count of Frameworks with group.protocol=streams, on a node that gives one standby to each task with state. */
final class StreamsGroup {
    static void run(String bootstrap, String state) throws Exception {
        var expected = new TreeMap<String, Long>();
        try (var admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            Frameworks.create(admin, "streams-in", 3, Map.of());
            Frameworks.create(admin, "streams-out", 2, Map.of("cleanup.policy", "compact"));
            Frameworks.words(bootstrap, expected);
            KafkaStreams first = instance(bootstrap, state, "first"), second = instance(bootstrap, state, "second");
            Frameworks.check("two instances share the tasks and have standbys", () -> settled(admin, "4 members, 6 active, 3 standby"));
            Frameworks.check("words are counted", () -> Frameworks.counted(bootstrap, expected));
            Frameworks.check("the broker has made the internal topics", () -> {
                var topics = admin.describeTopics(List.of("words-counts-changelog", "words-by-word-repartition")).allTopicNames().get();
                return Frameworks.equal(List.of(3, 3), topics.values().stream().map(topic -> topic.partitions().size()).toList());
            });
            Frameworks.check("an instance knows who answers queries for a key", () -> Frameworks.within(40, () -> {
                var found = first.queryMetadataForKey("counts", "ant", new StringSerializer());
                if (found == null) return "nobody";
                var hosts = new java.util.TreeSet<>(found.standbyHosts().stream().map(HostInfo::host).toList());
                hosts.add(found.activeHost().host());
                return Frameworks.equal("[first, second]", hosts.toString());
            }));
            Frameworks.leave(first);
            Frameworks.words(bootstrap, expected);
            Frameworks.check("one stops, and the other takes all tasks", () -> settled(admin, "2 members, 6 active, 0 standby"));
            Frameworks.check("and counts on from its standbys", () -> Frameworks.counted(bootstrap, expected));
            Frameworks.leave(second);
            Frameworks.check("the group is empty", () -> Frameworks.within(40, () -> Frameworks.equal("Empty", describe(admin).groupState().toString())));
        }
    }

    /** Nobody connects to its endpoint. */
    private static KafkaStreams instance(String bootstrap, String state, String name) {
        return Frameworks.counting(bootstrap, state + "/" + name, Map.of("group.protocol", "streams", "application.server", name + ":1"));
    }

    private static StreamsGroupDescription describe(Admin admin) throws Exception {
        return admin.describeStreamsGroups(List.of("words")).all().get().get("words");
    }

    private static String settled(Admin admin, String expected) throws Exception {
        return Frameworks.within(90, () -> {
            if (admin.listGroups().all().get().isEmpty()) return "there is no group";
            var group = describe(admin);
            int active = group.members().stream().mapToInt(member -> count(member.assignment().activeTasks())).sum();
            int standby = group.members().stream().mapToInt(member -> count(member.assignment().standbyTasks())).sum();
            return Frameworks.equal("Stable, " + expected, "%s, %d members, %d active, %d standby".formatted(group.groupState(), group.members().size(), active, standby));
        });
    }

    private static int count(List<TaskIds> tasks) {
        return tasks.stream().mapToInt(ids -> ids.partitions().size()).sum();
    }
}
