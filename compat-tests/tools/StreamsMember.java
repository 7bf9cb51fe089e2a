import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData.Subtopology;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData.TopicInfo;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData.Topology;
import org.apache.kafka.common.requests.StreamsGroupHeartbeatRequest;

import java.util.List;
import java.util.Map;

/**
 * GROUP MEMBER EPOCH --bootstrap-server ADDRESS: one heartbeat of a member that runs nothing, to a single node. Its application reads
 * the topic `in`, and has the internal topics GROUP-key-repartition and GROUP-store-changelog.
 */
public final class StreamsMember {
    private StreamsMember() {
    }

    public static void main(String[] args) throws Exception {
        String group = args[0], address = args[4], between = group + "-key-repartition";
        var data = new StreamsGroupHeartbeatRequestData().setGroupId(group).setMemberId(args[1]).setMemberEpoch(Integer.parseInt(args[2]))
            .setActiveTasks(List.of()).setStandbyTasks(List.of()).setWarmupTasks(List.of());
        if (data.memberEpoch() == 0) {
            try (var admin = Admin.create(Map.of("bootstrap.servers", address))) {
                // It waits for the coordinator.
                admin.listConsumerGroupOffsets(group).all().get();
            }
            data.setRebalanceTimeoutMs(600_000).setProcessId("process-" + args[1]).setTopology(new Topology().setSubtopologies(List.of(
                new Subtopology().setSubtopologyId("0").setSourceTopics(List.of("in")).setRepartitionSinkTopics(List.of(between)),
                new Subtopology().setSubtopologyId("1").setRepartitionSourceTopics(List.of(new TopicInfo().setName(between)))
                    .setStateChangelogTopics(List.of(new TopicInfo().setName(group + "-store-changelog"))))));
        }
        Transact.send(address, new StreamsGroupHeartbeatRequest(data, (short) 1));
    }
}
