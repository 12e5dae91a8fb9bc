import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerArray;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthenticationException;

/**
 * A chaos test client built on Kafka's Java client. It runs an idempotent producer, a consumer that reads all
 * partitions, and two group members, which periodically leave and are replaced. test/fault/chaos/README.md describes what the
 * program prints.
 *
 * <pre>Client BROKERS TOPIC PARTITIONS START PRODUCER RATE SEED [NAME=VALUE...]</pre>
 *
 * The comment in rdkafka/client.c describes the arguments and the commands read from standard input.
 */
public class Client {
    static final int MAX_IN_FLIGHT = 64;
    static final String GROUP = "chaos-java";
    static final PrintStream OUT = new PrintStream(new java.io.FileOutputStream(java.io.FileDescriptor.out), true, StandardCharsets.UTF_8);

    final String brokers, topic;
    final Properties settings = new Properties(); // for each client
    final int partitions, producer;
    final long start;
    final double rate;
    volatile boolean flushing, stopping;

    Client(String[] arguments) {
        brokers = arguments[0];
        topic = arguments[1];
        partitions = Integer.parseInt(arguments[2]);
        start = Long.parseLong(arguments[3]);
        producer = Integer.parseInt(arguments[4]);
        rate = Double.parseDouble(arguments[5]);
        for (int i = 7; i < arguments.length; i++) {
            String[] setting = arguments[i].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
    }

    public static void main(String[] arguments) throws Exception {
        Client client = new Client(arguments);
        long seed = Long.parseLong(arguments[6]);
        List<Thread> threads = new ArrayList<>();
        threads.add(new Thread(client::produce));
        threads.add(new Thread(client::consume));
        for (int i = 0; i < 2; i++) {
            int n = i;
            threads.add(new Thread(() -> client.runMembers(n, new Random(seed + n))));
        }
        threads.forEach(Thread::start);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null && !line.equals("stop"); line = in.readLine())
            client.flushing |= line.equals("flush");
        client.stopping = true;
        for (Thread thread : threads)
            thread.join();
    }

    /** Returns the time since the start of the test. On Linux, System.nanoTime is the monotonic clock. */
    long now() {
        return System.nanoTime() - start;
    }

    /** Prints a history event. */
    static void print(String kind, String client, String fields) {
        OUT.println("{\"kind\":\"" + kind + "\",\"client\":\"" + client + "\",\"data\":{" + fields + "}}");
    }

    static void printError(String client, String operation, Throwable error) {
        String text = operation + ": " + error.getClass().getSimpleName() + ": " + error.getMessage();
        print("error", client, "\"text\":\"" + text.replaceAll("[\"\\\\\\p{Cntrl}]", " ") + "\"");
    }

    static void sleep(long ms) {
        try {
            Thread.sleep(ms);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    Properties properties(String client) {
        Properties p = new Properties();
        p.putAll(settings);
        p.put("bootstrap.servers", brokers);
        p.put("client.id", client);
        p.put("enable.metrics.push", "false");
        p.put("key.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        p.put("value.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        p.put("key.deserializer", "org.apache.kafka.common.serialization.StringDeserializer");
        p.put("value.deserializer", "org.apache.kafka.common.serialization.StringDeserializer");
        return p;
    }

    // Producer

    void produce() {
        String client = "producer-" + producer, padding = "|" + "x".repeat(120);
        Properties p = properties(client);
        p.put("linger.ms", "2");
        p.put("max.block.ms", "5000");
        AtomicIntegerArray inFlight = new AtomicIntegerArray(partitions);
        AtomicInteger totalInFlight = new AtomicInteger();
        long[] next = new long[partitions];
        KafkaProducer<String, String> kafka = new KafkaProducer<>(p);
        long due = now();
        for (int partition = 0; !flushing && !stopping; partition = (partition + 1) % partitions) {
            while (due > now() && !flushing && !stopping)
                sleep(1);
            due += (long) (1e9 / rate);
            if (due < now() - 1_000_000_000)
                due = now(); // after a long delay, do not catch up
            if (inFlight.get(partition) < MAX_IN_FLIGHT)
                send(kafka, client, partition, next[partition]++, padding, inFlight, totalInFlight);
        }
        while (totalInFlight.get() > 0 && !stopping)
            sleep(10);
        print("flushed", client, "");
        while (!stopping)
            sleep(50);
        kafka.close(Duration.ofSeconds(1));
    }

    void send(KafkaProducer<String, String> kafka, String client, int partition, long n, String padding, AtomicIntegerArray inFlight, AtomicInteger totalInFlight) {
        long at = now();
        String value = "\"value\":{\"producer\":" + producer + ",\"partition\":" + partition + ",\"n\":" + n + "},\"start\":" + at;
        print("send", client, value + ",\"outcome\":\"pending\",\"offset\":-1");
        inFlight.incrementAndGet(partition);
        totalInFlight.incrementAndGet();
        try {
            kafka.send(new ProducerRecord<>(topic, partition, null, producer + "|" + partition + "|" + n + padding), (metadata, error) -> {
                inFlight.decrementAndGet(partition);
                totalInFlight.decrementAndGet();
                boolean acked = error == null;
                print("send", client, value + ",\"outcome\":\"" + (acked ? "acknowledged" : "unknown") + "\",\"offset\":" + (acked ? metadata.offset() : -1) + ",\"end\":" + now());
                if (!acked)
                    printError(client, "delivery", error);
            });
        } catch (RuntimeException e) {
            inFlight.decrementAndGet(partition);
            totalInFlight.decrementAndGet();
            printError(client, "send", e);
        }
    }

    // Consumers

    void printRead(String client, ConsumerRecord<String, String> record) {
        String[] words = record.value().split("\\|");
        if (words.length != 4) {
            print("unexpected", client, "\"text\":\"offset " + record.offset() + " of partition " + record.partition() + " has an unknown value\"");
            return;
        }
        print("read", client, "\"partition\":" + record.partition() + ",\"offset\":" + record.offset() + ",\"value\":{\"producer\":" + words[0] + ",\"partition\":" + words[1]
            + ",\"n\":" + words[2] + "},\"at\":" + now());
    }

    void consume() {
        String client = "java-consumer";
        Properties p = properties(client);
        p.put("enable.auto.commit", "false");
        p.put("auto.offset.reset", "none");
        print("consumer", client, "\"group\":\"\"");
        try (KafkaConsumer<String, String> kafka = new KafkaConsumer<>(p)) {
            Map<TopicPartition, OffsetAndMetadata> next = new HashMap<>();
            for (int i = 0; i < partitions; i++)
                next.put(new TopicPartition(topic, i), new OffsetAndMetadata(0));
            kafka.assign(next.keySet());
            next.forEach(kafka::seek);
            while (!stopping) {
                try {
                    ConsumerRecords<String, String> records = kafka.poll(Duration.ofMillis(100));
                    for (ConsumerRecord<String, String> record : records)
                        printRead(client, record);
                    next.putAll(records.nextOffsets());
                } catch (AuthenticationException e) {
                    // The client can throw this after it has moved past the records that poll was about to return. It
                    // does so when its next fetch is for a node whose handshake has failed, as with a stale address.
                    // It skips records against Apache Kafka, too, if one of two brokers refuses its password.
                    printError(client, "poll", e);
                    next.forEach(kafka::seek);
                    sleep(100);
                } catch (RuntimeException e) {
                    printError(client, "poll", e);
                    sleep(100);
                }
            }
        }
    }

    /** Runs group members one after another. Each one leaves after 20 to 60 s. */
    void runMembers(int n, Random random) {
        for (int i = 0; !stopping; i++) {
            String client = "java-member-" + n + "." + i;
            try {
                runMember(client, now() + (20 + random.nextInt(40)) * 1_000_000_000L);
            } catch (RuntimeException e) {
                printError(client, "member", e);
                sleep(100);
            }
        }
    }

    void runMember(String client, long until) {
        Properties p = properties(client);
        p.put("group.id", GROUP);
        p.put("session.timeout.ms", "10000");
        p.put("heartbeat.interval.ms", "1000");
        p.put("max.poll.interval.ms", "30000");
        p.put("enable.auto.commit", "false");
        p.put("auto.offset.reset", "earliest");
        p.put("partition.assignment.strategy", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor");
        print("consumer", client, "\"group\":\"" + GROUP + "\"");
        try (KafkaConsumer<String, String> kafka = new KafkaConsumer<>(p)) {
            kafka.subscribe(List.of(topic), new Listener(client));
            while (!stopping && now() < until) {
                ConsumerRecords<String, String> records = kafka.poll(Duration.ofMillis(200));
                Map<TopicPartition, OffsetAndMetadata> next = new HashMap<>();
                for (ConsumerRecord<String, String> record : records) {
                    printRead(client, record);
                    next.put(new TopicPartition(topic, record.partition()), new OffsetAndMetadata(record.offset() + 1));
                }
                if (!next.isEmpty())
                    commit(kafka, client, next);
            }
        }
    }

    void commit(KafkaConsumer<String, String> kafka, String client, Map<TopicPartition, OffsetAndMetadata> next) {
        long at = now();
        printCommits(client, next, at, false, 0);
        boolean acked = false;
        try {
            kafka.commitSync(next, Duration.ofSeconds(10));
            acked = true;
        } catch (RuntimeException e) {
            printError(client, "commit", e);
        }
        printCommits(client, next, at, acked, now());
    }

    void printCommits(String client, Map<TopicPartition, OffsetAndMetadata> next, long at, boolean acked, long end) {
        next.forEach((partition, offset) -> print("commit", client, "\"group\":\"" + GROUP + "\",\"member\":\"" + client + "\",\"partition\":" + partition.partition()
            + ",\"offset\":" + offset.offset() + ",\"acked\":" + acked + ",\"start\":" + at + ",\"end\":" + end));
    }

    /** Prints assignment changes. It does not commit offsets, because the member does that after each poll. */
    class Listener implements ConsumerRebalanceListener {
        final String client;

        Listener(String client) {
            this.client = client;
        }

        public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
            assigned.forEach(p -> print("assigned", client, "\"partition\":" + p.partition() + ",\"at\":" + now()));
        }

        public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
            revoked.forEach(p -> print("revoked", client, "\"partition\":" + p.partition() + ",\"at\":" + now() + ",\"lost\":false"));
        }

        public void onPartitionsLost(Collection<TopicPartition> lost) {
            lost.forEach(p -> print("revoked", client, "\"partition\":" + p.partition() + ",\"at\":" + now() + ",\"lost\":true"));
        }
    }
}
