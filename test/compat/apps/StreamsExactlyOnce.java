// Tests Kafka Streams with exactly_once_v2.
//
//   StreamsExactlyOnce run BOOTSTRAP RECORDS    produces records, processes them with two instances of an application that
//                                               are killed at random, and compares all results
//   StreamsExactlyOnce app BOOTSTRAP DIRECTORY  one of these instances
//
// The application repartitions the records. For each key, it counts them and adds up their values. Any record that is
// lost, processed twice or processed out of order therefore changes the results. The SEED environment variable sets the
// random seed. With PROTOCOL=streams, three instances form a streams group (KIP-1071) with one standby for each task.

import java.io.File;
import java.nio.file.Path;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.*;

class StreamsExactlyOnce {
    static final int PARTITIONS = 4, KEYS = 50;
    static final String PROTOCOL = System.getenv().getOrDefault("PROTOCOL", "classic");
    static String bootstrap;

    public static void main(String[] args) throws Exception {
        bootstrap = args[1];
        if (args[0].equals("app"))
            app(args[2]);
        else
            run(Integer.parseInt(args[2]));
    }

    static void app(String directory) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("numbers", Consumed.with(Serdes.String(), Serdes.String()))
            .selectKey((k, v) -> "" + Integer.parseInt(v) % KEYS)
            .groupByKey(Grouped.with(Serdes.String(), Serdes.String()))
            .aggregate(() -> "0 0", (k, v, old) -> {
                pause(); // so that the instances are killed during transactions
                String[] both = old.split(" ");
                return (Integer.parseInt(both[0]) + 1) + " " + (Long.parseLong(both[1]) + Integer.parseInt(v));
            }, Materialized.with(Serdes.String(), Serdes.String()))
            .toStream().to("sums", Produced.with(Serdes.String(), Serdes.String()));
        Properties config = new Properties();
        config.putAll(Map.of("bootstrap.servers", bootstrap, "application.id", "sums", "processing.guarantee", "exactly_once_v2",
            "state.dir", directory, "num.stream.threads", 2, "commit.interval.ms", 100, "statestore.cache.max.bytes", 0));
        if (PROTOCOL.equals("classic"))
            config.putAll(Map.of("consumer.session.timeout.ms", 6000, "consumer.heartbeat.interval.ms", 300));
        else
            config.put("application.server", Path.of(directory).getFileName() + ":80");
        config.putAll(Map.of("group.protocol", PROTOCOL, "producer.transaction.timeout.ms", 15000,
            "consumer.max.poll.records", 100, "consumer.auto.offset.reset", "earliest"));
        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(e -> {
            e.printStackTrace();
            System.exit(3);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.start();
    }

    static void pause() {
        try {
            Thread.sleep(2);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    static Process start(int i) throws Exception {
        return new ProcessBuilder("java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
            "-cp", System.getProperty("java.class.path"), "StreamsExactlyOnce", "app", bootstrap, Path.of("state-" + i).toAbsolutePath().toString()).inheritIO().start();
    }

    // Kafka Streams deletes the stores that a kill has left. If the next kill interrupts that, RocksDB cannot open the rest.
    // So the test deletes the tasks' directories itself. The file beside them, with the ID of the process, stays.
    static void deleteTasks(int i) throws Exception {
        File[] tasks = new File("state-" + i, "sums").listFiles(File::isDirectory);
        if (tasks == null) return; // the instance had not started
        for (File task : tasks) Utils.delete(task);
    }

    static void run(int count) throws Exception {
        Random random = new Random(Long.parseLong(System.getenv().getOrDefault("SEED", "1")));
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            admin.createTopics(List.of(new NewTopic("numbers", PARTITIONS, (short) -1), new NewTopic("sums", PARTITIONS, (short) -1))).all().get();
        }
        // All records with the same key are in one partition, so that their order is known.
        Map<String, List<String>> want = new TreeMap<>();
        Map<String, Long> sums = new HashMap<>();
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap), new StringSerializer(), new StringSerializer())) {
            for (int i = 0; i < count; i++) {
                String key = "" + i % KEYS;
                producer.send(new ProducerRecord<>("numbers", i % KEYS % PARTITIONS, null, "" + i));
                List<String> results = want.computeIfAbsent(key, k -> new ArrayList<>());
                results.add((results.size() + 1) + " " + sums.merge(key, (long) i, Long::sum));
            }
        }
        long begin = System.nanoTime();
        Process[] apps = new Process[PROTOCOL.equals("classic") ? 2 : 3];
        for (int i = 0; i < apps.length; i++) apps[i] = start(i);
        Map<String, List<String>> got = new TreeMap<>();
        int kills = 0, results = 0, resultsAtKill = 0;
        long next = begin + 4_000_000_000L, progress = begin;
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", bootstrap, "isolation.level", "read_committed",
            "enable.auto.commit", false), new StringDeserializer(), new StringDeserializer())) {
            List<TopicPartition> all = new ArrayList<>();
            for (int p = 0; p < PARTITIONS; p++) all.add(new TopicPartition("sums", p));
            consumer.assign(all);
            consumer.seekToBeginning(all);
            long quiet = Long.MAX_VALUE; // After the last expected result, wait for any extra ones.
            while (System.nanoTime() < quiet) {
                for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(100))) {
                    got.computeIfAbsent(r.key(), k -> new ArrayList<>()).add(r.value());
                    results++;
                    progress = System.nanoTime();
                }
                long now = System.nanoTime();
                if (results >= count && quiet == Long.MAX_VALUE) quiet = now + 2_000_000_000L;
                if (now - progress > 120e9) throw new AssertionError("only " + results + " of " + count + " results after " + kills + " kills");
                if (now < next || results >= count || kills == 8) continue;
                if (results == resultsAtKill) continue; // on a busy machine, the instances have not even started
                resultsAtKill = results;
                int i = random.nextInt(apps.length);
                if (!apps[i].isAlive()) throw new AssertionError("instance " + i + " exited with " + apps[i].exitValue());
                apps[i].destroyForcibly().waitFor();
                deleteTasks(i);
                apps[i] = start(i);
                kills++;
                next = System.nanoTime() + 1_000_000_000L * (2 + random.nextInt(6));
            }
        } finally {
            for (Process p : apps) p.destroyForcibly().waitFor();
        }
        for (String key : want.keySet())
            for (int i = 0; i < want.get(key).size(); i++)
                if (got.get(key) == null || got.get(key).size() <= i || !got.get(key).get(i).equals(want.get(key).get(i)))
                    throw new AssertionError("result " + i + " of key " + key + ": got " + got.get(key) + ", want " + want.get(key).get(i));
        if (results != count) throw new AssertionError(results + " results, want " + count);
        if (kills < 2) throw new AssertionError("too few kills");
        System.out.println(count + " records, " + kills + " kills, " + (System.nanoTime() - begin) / 1_000_000 + " ms");
    }
}
