import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/** Tests Java's share consumer (KIP-932, KIP-1191, KIP-1206, KIP-1222). Arguments: BOOTSTRAP gregor|kafka. */
public class ShareScenario {
    static String bootstrap;
    static Admin admin;

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        try (Admin a = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            admin = a;
            twoConsumersShareOnePartition();
            if (args[1].equals("gregor")) releasesRejectsAndDeadLetters(); // Kafka has dead letters since 4.4
            recordLimitAndRenewal();
            abortedRecordsAreSkipped();
        }
        System.out.println("share groups: ok");
    }

    static void twoConsumersShareOnePartition() throws Exception {
        create("implicit", Map.of());
        try (var producer = producer(Map.of("batch.size", 200))) {
            for (int i = 0; i < 1000; i++) producer.send(new ProducerRecord<>("implicit", "" + i));
        }
        Set<String> seen = new HashSet<>();
        Map<String, Object> small = Map.of("max.poll.records", 20);
        try (var a = consumer("implicit", small); var b = consumer("implicit", small)) {
            var both = List.of(a, b);
            for (int i = 0; i < 2; i++) { // each consumer gets records before either polls again
                for (var r : poll(both.get(i))) check(seen.add(r.value()), "duplicate " + r);
            }
            long deadline = System.currentTimeMillis() + 60_000;
            for (int i = 0; seen.size() < 1000; i++) {
                check(System.currentTimeMillis() < deadline, "only " + seen.size() + " records arrived");
                for (var r : both.get(i % 2).poll(Duration.ofMillis(50))) check(seen.add(r.value()), "duplicate " + r);
            }
            for (var c : both) commit(c);
        }
    }

    static void releasesRejectsAndDeadLetters() throws Exception {
        admin.createTopics(List.of(new NewTopic("dlq.explicit", Optional.of(1), Optional.empty())
            .configs(Map.of("errors.deadletterqueue.group.enable", "true")))).all().get();
        create("explicit", Map.of("share.delivery.count.limit", "2", "errors.deadletterqueue.topic.name", "dlq.explicit",
            "errors.deadletterqueue.copy.record.enable", "true"));
        send("explicit", "ACCEPT", "REJECT", "RELEASE");
        List<String> deliveries = new ArrayList<>();
        try (var c = consumer("explicit", Map.of("share.acknowledgement.mode", "explicit"))) {
            while (deliveries.size() < 4) {
                for (var r : poll(c)) {
                    deliveries.add(r.value() + r.deliveryCount().get());
                    c.acknowledge(r, AcknowledgeType.valueOf(r.value()));
                }
                commit(c);
            }
            check(c.poll(Duration.ofSeconds(1)).isEmpty(), "a record has exceeded the delivery limit");
        }
        same(deliveries, List.of("ACCEPT1", "REJECT1", "RELEASE1", "RELEASE2"));
        configure("dlq.explicit", Map.of());
        List<String> letters = new ArrayList<>();
        try (var c = consumer("dlq.explicit", Map.of())) {
            while (letters.size() < 2) {
                for (var r : poll(c)) {
                    letters.add(r.value() + new String(r.headers().lastHeader("__dlq.errors.delivery.count").value()));
                }
            }
        }
        same(letters, List.of("REJECT1", "RELEASE2"));
    }

    static void recordLimitAndRenewal() throws Exception {
        create("limited", Map.of());
        send("limited", "a", "b", "c", "d", "e");
        try (var c = consumer("limited", Map.of("share.acknowledgement.mode", "explicit",
                "share.acquire.mode", "record_limit", "max.poll.records", 2))) {
            var first = poll(c);
            same(values(first), List.of("a", "b"));
            same(c.acquisitionLockTimeoutMs(), Optional.of(30_000));
            for (var r : first) c.acknowledge(r, r.offset() == 0 ? AcknowledgeType.ACCEPT : AcknowledgeType.RENEW);
            commit(c);
            var renewed = poll(c);
            same(values(renewed), List.of("b"));
            for (var r : renewed) c.acknowledge(r);
            commit(c);
            same(values(poll(c)), List.of("c", "d"));
        }
        try (var c = consumer("limited", Map.of())) { // closing the previous consumer released "c" and "d"
            var r = poll(c).iterator().next();
            same(r.value() + r.deliveryCount().get(), "c2");
        }
    }

    static void abortedRecordsAreSkipped() throws Exception {
        create("committed", Map.of("share.isolation.level", "read_committed"));
        try (var producer = producer(Map.of("transactional.id", "sharer"))) {
            producer.initTransactions();
            for (String value : List.of("first", "aborted", "last")) {
                producer.beginTransaction();
                producer.send(new ProducerRecord<>("committed", value)).get();
                if (value.equals("aborted")) producer.abortTransaction(); else producer.commitTransaction();
            }
        }
        List<String> seen = new ArrayList<>();
        try (var c = consumer("committed", Map.of())) {
            while (!seen.contains("last")) seen.addAll(values(poll(c)));
        }
        same(seen, List.of("first", "last"));
    }

    /** Creates a topic with one partition, and configures the group with the same name. */
    static void create(String name, Map<String, String> configs) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, Optional.of(1), Optional.empty()))).all().get();
        configure(name, configs);
    }

    static void configure(String group, Map<String, String> configs) throws Exception {
        Map<String, String> all = new HashMap<>(configs);
        all.put("share.auto.offset.reset", "earliest");
        List<AlterConfigOp> changes = new ArrayList<>();
        all.forEach((key, value) -> changes.add(new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET)));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), changes)).all().get();
    }

    static KafkaProducer<String, String> producer(Map<String, Object> configs) {
        Map<String, Object> all = new HashMap<>(configs);
        all.put("bootstrap.servers", bootstrap);
        return new KafkaProducer<>(all, new StringSerializer(), new StringSerializer());
    }

    /** Sends the values in one batch. */
    static void send(String topic, String... values) {
        try (var producer = producer(Map.of("linger.ms", 10_000))) {
            for (String value : values) producer.send(new ProducerRecord<>(topic, value));
        }
    }

    static KafkaShareConsumer<String, String> consumer(String name, Map<String, Object> configs) {
        Map<String, Object> all = new HashMap<>(configs);
        all.putAll(Map.of("bootstrap.servers", bootstrap, "group.id", name));
        var consumer = new KafkaShareConsumer<>(all, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(name));
        return consumer;
    }

    static ConsumerRecords<String, String> poll(KafkaShareConsumer<String, String> consumer) {
        for (int i = 0; i < 150; i++) {
            var records = consumer.poll(Duration.ofMillis(200));
            if (!records.isEmpty()) return records;
        }
        throw new AssertionError("no records arrived for " + consumer.subscription());
    }

    static void commit(KafkaShareConsumer<String, String> consumer) {
        consumer.commitSync().forEach((partition, error) -> check(error.isEmpty(), partition + ": " + error));
    }

    static List<String> values(ConsumerRecords<String, String> records) {
        List<String> values = new ArrayList<>();
        records.forEach(r -> values.add(r.value()));
        return values;
    }

    static void same(Object got, Object want) { check(got.equals(want), "got " + got + ", want " + want); }

    static void check(boolean ok, String message) {
        if (!ok) throw new AssertionError(message);
    }
}
