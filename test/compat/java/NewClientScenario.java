// Tests features that exist in kafka-clients 4 but not in 2.8.

import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;

class NewClientScenario implements Scenario.Action {
    private final Admin admin;

    NewClientScenario(Admin admin) { this.admin = admin; }

    public void run() throws Exception {
        Scenario.step("topic ids, maximum timestamp, log directories, quorum, features, groups");
        Uuid id = admin.describeTopics(List.of("times")).allTopicNames().get().get("times").topicId();
        Scenario.is(admin.describeTopics(TopicCollection.ofTopicIds(List.of(id))).allTopicIds().get().get(id).name(), "times", "name by id");
        TopicPartition tp = new TopicPartition("times", 0);
        Scenario.is(admin.listOffsets(Map.of(tp, OffsetSpec.maxTimestamp())).partitionResult(tp).get().offset(), 999L, "offset of the latest record");
        Scenario.is(admin.listOffsets(Map.of(tp, OffsetSpec.earliestLocal())).partitionResult(tp).get().offset(), 10L, "earliest local");
        Scenario.is(admin.listOffsets(Map.of(tp, OffsetSpec.latestTiered())).partitionResult(tp).get().offset(), -1L, "latest tiered");
        TopicPartition once = new TopicPartition("once", 0);
        Scenario.is(admin.describeProducers(List.of(once)).partitionResult(once).get().activeProducers().get(0).lastSequence(), 5 * Scenario.RECORDS - 1, "last sequence");
        LogDirDescription dir = admin.describeLogDirs(List.of(0)).allDescriptions().get().get(0).values().iterator().next();
        Scenario.isTrue(dir.replicaInfos().get(tp).size() > 0, "the replica has no size");
        Scenario.isTrue(dir.totalBytes().getAsLong() > 0, "the volume has no size");
        QuorumInfo quorum = admin.describeMetadataQuorum().quorumInfo().get();
        Scenario.is(quorum.leaderId(), 0, "quorum leader");
        Scenario.isTrue(admin.describeFeatures().featureMetadata().get().supportedFeatures().containsKey("metadata.version"), "the metadata.version feature is missing");
        Scenario.isTrue(admin.listGroups().all().get().stream().anyMatch(g -> g.groupId().equals("g-static")), "group g-static is not listed");
        Scenario.isTrue(admin.describeClassicGroups(List.of("g-static")).all().get().get("g-static").members().isEmpty(), "group g-static has members");
        Scenario.is(admin.listPartitionReassignments().reassignments().get().size(), 0, "reassignments");
        admin.listConfigResources(Set.of(ConfigResource.Type.TOPIC), new ListConfigResourcesOptions()).all().get();
        Scenario.isTrue(admin.electLeaders(ElectionType.PREFERRED, Set.of(tp)).partitions().get().get(tp).isPresent(), "an unnecessary election succeeded");
        admin.deleteTopics(TopicCollection.ofTopicIds(List.of(id))).all().get();
        Scenario.isTrue(!admin.listTopics().names().get().contains("times"), "the topic still exists after being deleted by id");
    }
}
