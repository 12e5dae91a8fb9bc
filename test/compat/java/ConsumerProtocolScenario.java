// Tests groups with the consumer protocol (KIP-848, group.protocol=consumer).

import java.util.*;
import java.util.concurrent.*;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;

class ConsumerProtocolScenario extends Scenario {
    static Admin admin;
    static final Map<String, Integer> seen = new ConcurrentHashMap<>();
    static int sent;

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        for (String assignor : List.of("uniform", "range")) twoMembers(assignor);
        staticMember();
        pattern();
        migration();
        System.out.println("passed");
        System.exit(0);
    }

    static String[] config(String group, String... more) {
        List<String> pairs = new ArrayList<>(List.of("group.id", group, "group.protocol", "consumer"));
        pairs.addAll(List.of(more));
        return pairs.toArray(new String[0]);
    }

    static void create(String topic, int partitions) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, partitions, (short) -1))).all().get();
    }

    // readOnce produces records and checks that the members read each of them once.
    static void readOnce(String topic, int partitions) throws Exception {
        int first = sent;
        sent += RECORDS;
        try (KafkaProducer<String, String> producer = producer()) {
            for (int i = first; i < sent; i++) producer.send(new ProducerRecord<>(topic, i % partitions, null, "" + i));
        }
        until("all records are read", () -> seen.size() == sent);
        for (Map.Entry<String, Integer> e : seen.entrySet()) is(e.getValue(), 1, "reads of record " + e.getKey());
    }

    // shared waits until each partition is assigned to one member, and the partitions are evenly distributed.
    static void shared(String what, int partitions, Member... members) throws Exception {
        until(what, () -> {
            Set<TopicPartition> all = new HashSet<>();
            int sum = 0;
            for (Member m : members) {
                if (m.failure != null) throw new AssertionError("a member failed", m.failure);
                if (m.assigned.size() < partitions / members.length) return false;
                all.addAll(m.assigned);
                sum += m.assigned.size();
            }
            return all.size() == partitions && sum == partitions;
        });
    }

    static ConsumerGroupDescription describe(String group) throws Exception {
        return admin.describeConsumerGroups(List.of(group)).all().get().get(group);
    }

    static void twoMembers(String assignor) throws Exception {
        step("group with two members, " + assignor);
        String topic = "new-" + assignor, group = "g-new-" + assignor;
        create(topic, 4);
        String[] config = config(group, "group.remote.assignor", assignor);
        Member one = new Member(topic, seen, config);
        shared("the first member has all partitions", 4, one);
        Member two = new Member(topic, seen, config);
        shared("each member has half of the partitions", 4, one, two);
        readOnce(topic, 4);

        // The group becomes stable once the members have acknowledged the assignment in their next heartbeats.
        until("the group is stable", () -> describe(group).groupState() == GroupState.STABLE);
        ConsumerGroupDescription d = describe(group);
        is(d.type(), GroupType.CONSUMER, "type");
        is(d.partitionAssignor(), assignor, "assignor");
        is(d.members().size(), 2, "members");
        for (MemberDescription m : d.members()) {
            is(m.assignment().topicPartitions().size(), 2, "assigned partitions");
            is(m.targetAssignment().get(), m.assignment(), "target assignment");
            is(m.memberEpoch(), d.groupEpoch(), "member epoch");
        }
        fails(GroupNotEmptyException.class, () -> admin.deleteConsumerGroups(List.of(group)).all().get());
        fails(GroupSubscribedToTopicException.class, () -> admin.deleteConsumerGroupOffsets(group, Set.of(new TopicPartition(topic, 0))).all().get());

        two.shutDown();
        shared("the first member has all partitions again", 4, one);
        readOnce(topic, 4);
        one.shutDown();
        Map<TopicPartition, OffsetAndMetadata> committed = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
        for (TopicPartition tp : partitions(topic, 4)) is(committed.get(tp).offset(), (long) RECORDS / 2, "committed offset of " + tp);
        is(describe(group).groupState(), GroupState.EMPTY, "state");
    }

    static void staticMember() throws Exception {
        step("static member returns without a rebalance");
        create("new-static", 2);
        String[] config = config("g-new-static", "group.instance.id", "i1");
        Member one = new Member("new-static", seen, config);
        shared("the member has all partitions", 2, one);
        int epoch = describe("g-new-static").groupEpoch().get();
        one.shutDown();
        is(describe("g-new-static").members().iterator().next().groupInstanceId(), Optional.of("i1"), "instance id of the stopped member");
        Member again = new Member("new-static", seen, config);
        shared("the member has all partitions again", 2, again);
        is(describe("g-new-static").groupEpoch().get(), epoch, "group epoch");
        readOnce("new-static", 2);
        again.shutDown();
    }

    static void pattern() throws Exception {
        step("regular expressions");
        create("pattern-1", 2);
        create("other-pattern-1", 2);
        for (boolean broker : List.of(true, false)) {
            String group = "g-pattern-" + broker;
            Map<String, Integer> ignored = new ConcurrentHashMap<>();
            Member m = new Member(broker ? c -> c.subscribe(new SubscriptionPattern("pattern-[0-9]")) : c -> c.subscribe(Pattern.compile("pattern-[0-9]")),
                ignored, config(group, "metadata.max.age.ms", "1000"));
            int topics = broker ? 1 : 2; // pattern-2 is left over from the first iteration
            shared("the member has the partitions of matching topics", 2 * topics, m);
            // The broker looks for new topics that match the expression at most once every ten seconds.
            create("pattern-" + (1 + topics), 2);
            shared("the member has the partitions of the new topic", 2 * topics + 2, m);
            m.shutDown();
        }
    }

    static void migration() throws Exception {
        step("members switch to the consumer protocol one at a time");
        create("migration", 4);
        String[] classic = {"group.id", "g-migration", "heartbeat.interval.ms", "300", "session.timeout.ms", "10000",
            "partition.assignment.strategy", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"};
        Member one = new Member("migration", seen, classic), two = new Member("migration", seen, classic);
        shared("two classic members share the partitions", 4, one, two);
        is(describe("g-migration").type(), GroupType.CLASSIC, "type");
        Member three = new Member("migration", seen, config("g-migration"));
        until("the third member has a partition", () -> three.assigned.size() == 1);
        is(describe("g-migration").type(), GroupType.CONSUMER, "type");
        two.shutDown();
        shared("a classic member and a consumer-protocol member share the partitions", 4, one, three);
        readOnce("migration", 4);
        three.shutDown();
        shared("the classic member has all partitions", 4, one);
        until("the group is classic again", () -> describe("g-migration").type() == GroupType.CLASSIC);
        readOnce("migration", 4);
        one.shutDown();
    }
}
