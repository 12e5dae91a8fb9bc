// Copies records from one topic to another in transactions, in the style of Kafka's TransactionalMessageCopier.
//
//   Copier run BOOTSTRAP PROTOCOL NAME RECORDS   produces records, copies them with three processes that are killed at
//                                                random, and compares the copies with the records
//   Copier copy BOOTSTRAP PROTOCOL NAME ID       runs one of these three processes
//
// PROTOCOL is the group protocol: classic or consumer. The names of the topics and the group contain NAME. The SEED
// environment variable sets the random seed.

import java.time.Duration;
import java.util.*;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;

class Copier {
    static final int PARTITIONS = 4;
    static final Random random = new Random(Long.parseLong(System.getenv().getOrDefault("SEED", "1")));

    static String bootstrap, protocol, name, source, target, group;

    public static void main(String[] args) throws Exception {
        bootstrap = args[1];
        protocol = args[2];
        name = args[3];
        source = "source-" + name;
        target = "target-" + name;
        group = "copiers-" + name;
        if (args[0].equals("copy"))
            copy(args[4]);
        else
            run(Integer.parseInt(args[4]));
    }

    static Map<String, Object> consumerConfig() {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", bootstrap, "group.id", group, "isolation.level", "read_committed",
            "auto.offset.reset", "earliest", "enable.auto.commit", false, "group.protocol", protocol, "max.poll.records", 50));
        if (protocol.equals("classic"))
            config.putAll(Map.of("session.timeout.ms", 6000, "heartbeat.interval.ms", 300));
        return config;
    }

    static KafkaProducer<String, String> producer(String id) {
        KafkaProducer<String, String> producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap, "transactional.id", id,
            "transaction.timeout.ms", 10000, "linger.ms", 2, "batch.size", 1000), new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        return producer;
    }

    static void copy(String id) throws Exception {
        random.setSeed(System.nanoTime());
        while (true) {
            try (KafkaProducer<String, String> producer = producer(id);
                KafkaConsumer<String, String> consumer = new KafkaConsumer<>(consumerConfig(), new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of(source));
                while (true)
                    copyBatch(producer, consumer);
            } catch (ProducerFencedException | InvalidProducerEpochException | CommitFailedException | TimeoutException | TransactionAbortableException e) {
                System.out.println(id + " is restarting: " + e);
            }
        }
    }

    static void copyBatch(KafkaProducer<String, String> producer, KafkaConsumer<String, String> consumer) throws Exception {
        ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(200));
        if (records.isEmpty())
            return;
        producer.beginTransaction();
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
        for (ConsumerRecord<String, String> r : records) {
            producer.send(new ProducerRecord<>(target, r.partition(), r.key(), r.value()));
            offsets.put(new TopicPartition(r.topic(), r.partition()), new OffsetAndMetadata(r.offset() + 1));
        }
        try {
            producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
            if (random.nextInt(8) == 0)
                Thread.sleep(random.nextInt(500)); // so that some processes are killed during a transaction
            if (random.nextInt(4) > 0) {
                producer.commitTransaction();
                return;
            }
        } catch (CommitFailedException | TransactionAbortableException e) {
            System.out.println("aborting: " + e); // for example, because the group rebalances
        }
        producer.abortTransaction();
        Map<TopicPartition, OffsetAndMetadata> committed = consumer.committed(consumer.assignment());
        for (TopicPartition tp : consumer.assignment())
            consumer.seek(tp, committed.get(tp) == null ? 0 : committed.get(tp).offset());
    }

    static void run(int count) throws Exception {
        Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        admin.createTopics(List.of(new NewTopic(source, PARTITIONS, (short) -1), new NewTopic(target, PARTITIONS, (short) -1))).all().get();
        List<List<String>> want = produce(count);
        List<Process> copiers = new ArrayList<>();
        for (int i = 0; i < 3; i++)
            copiers.add(start(i));
        long begin = System.nanoTime();
        int kills = 0;
        while (left(admin) > 0) {
            if (System.nanoTime() - begin > 120e9)
                throw new AssertionError("the copiers are " + left(admin) + " offsets behind after two minutes");
            Thread.sleep(500 + random.nextInt(2500));
            if (kills == 12)
                continue;
            int i = random.nextInt(copiers.size());
            if (!copiers.get(i).isAlive())
                throw new AssertionError("a copier failed");
            copiers.get(i).destroyForcibly().waitFor();
            copiers.set(i, start(i));
            kills++;
        }
        for (Process p : copiers)
            p.destroyForcibly().waitFor();
        compare(want);
        System.out.println(name + ": " + count + " records copied once, " + kills + " kills, " + (System.nanoTime() - begin) / 1_000_000 + " ms");
        if (kills < 2)
            throw new AssertionError("too few kills");
        admin.close();
    }

    // produce commits some transactions and aborts others. It returns the committed values of each partition.
    static List<List<String>> produce(int count) throws Exception {
        List<List<String>> committed = new ArrayList<>();
        for (int p = 0; p < PARTITIONS; p++)
            committed.add(new ArrayList<>());
        try (KafkaProducer<String, String> producer = producer("producer-" + name)) {
            for (int i = 0; i < count;) {
                boolean abort = random.nextInt(5) == 0;
                producer.beginTransaction();
                for (int end = Math.min(count, i + 1 + random.nextInt(100)), k = i; k < end; k++) {
                    producer.send(new ProducerRecord<>(source, k % PARTITIONS, "k", (abort ? "aborted " : "") + k));
                    if (!abort) {
                        committed.get(k % PARTITIONS).add("" + k);
                        i++;
                    }
                }
                // Without this, the client's sender can take the commit for one without records, and send it before them.
                producer.flush();
                if (abort) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                }
            }
        }
        return committed;
    }

    static Process start(int i) throws Exception {
        return new ProcessBuilder("java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
            "-cp", System.getProperty("java.class.path"), "Copier", "copy", bootstrap, protocol, name, "copier-" + name + "-" + i).inheritIO().start();
    }

    // left returns how many offsets the copiers lag behind the last committed records, summed over all partitions.
    static long left(Admin admin) throws Exception {
        Map<TopicPartition, OffsetSpec> ends = new HashMap<>();
        for (int p = 0; p < PARTITIONS; p++)
            ends.put(new TopicPartition(source, p), OffsetSpec.latest());
        Map<TopicPartition, OffsetAndMetadata> committed = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
        long left = 0;
        for (Map.Entry<TopicPartition, ListOffsetsResult.ListOffsetsResultInfo> e :
            admin.listOffsets(ends, new ListOffsetsOptions(IsolationLevel.READ_COMMITTED)).all().get().entrySet()) {
            // The copiers commit the offset after the last record. Markers and aborted records may follow it.
            OffsetAndMetadata at = committed.get(e.getKey());
            left += lastCommitted(e.getKey(), e.getValue().offset()) - (at == null ? 0 : at.offset());
        }
        return left;
    }

    static final Map<TopicPartition, Long> last = new HashMap<>();

    // lastCommitted returns the offset after the last committed record.
    static long lastCommitted(TopicPartition tp, long end) {
        return last.computeIfAbsent(tp, k -> {
            List<ConsumerRecord<String, String>> records = read(tp, end);
            return records.get(records.size() - 1).offset() + 1;
        });
    }

    static List<ConsumerRecord<String, String>> read(TopicPartition tp, long end) {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "isolation.level", "read_committed", "enable.auto.commit", false);
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(tp));
            consumer.seekToBeginning(List.of(tp));
            long limit = System.nanoTime() + TimeUnit.SECONDS.toNanos(30);
            while (consumer.position(tp) < end) {
                if (System.nanoTime() > limit)
                    throw new AssertionError("reading " + tp + " stalled at " + consumer.position(tp) + " of " + end);
                consumer.poll(Duration.ofMillis(100)).forEach(records::add);
            }
        }
        return records;
    }

    static void compare(List<List<String>> want) {
        for (int p = 0; p < PARTITIONS; p++) {
            TopicPartition tp = new TopicPartition(target, p);
            long end;
            try (KafkaConsumer<String, String> c = new KafkaConsumer<>(Map.of("bootstrap.servers", bootstrap), new StringDeserializer(), new StringDeserializer())) {
                end = c.endOffsets(List.of(tp)).get(tp); // includes open transactions; they end when they time out
            }
            List<String> got = new ArrayList<>();
            read(tp, end).forEach(r -> got.add(r.value()));
            for (int i = 0; i < Math.max(got.size(), want.get(p).size()); i++) {
                String a = i < got.size() ? got.get(i) : "nothing", b = i < want.get(p).size() ? want.get(p).get(i) : "nothing";
                if (!a.equals(b))
                    throw new AssertionError("record " + i + " of " + tp + ": got " + a + ", want " + b);
            }
        }
    }
}
