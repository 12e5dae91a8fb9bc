import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Load measures a broker with the Java client at its default settings. It reads one command per line and answers each
 * with a line of JSON, so that one JVM serves the warm-up and the measurements. It exits at the first error.
 * Tabs separate the words of a command.
 *
 * <pre>
 * produce  BROKERS TOPIC CLIENTS SECONDS SIZE FILE   send as fast as possible
 * send     BROKERS TOPIC CLIENTS COUNT SIZE FILE     the same, until each client has sent COUNT records
 * transact BROKERS TOPIC CLIENTS SECONDS SIZE FILE   like produce, with a commit every 100 ms
 * latency  BROKERS TOPIC CLIENTS SECONDS SIZE FILE   send one record at a time, and wait until a consumer has it
 * consume  BROKERS TOPIC CLIENTS COUNT               read COUNT records from the start of the topic
 * </pre>
 *
 * FILE holds values of SIZE bytes, back to back. The first three take settings of the producer as further words: KEY=VALUE.
 */
public class Load {
    static final long COMMIT_NANOS = 100_000_000L, SILENCE_NANOS = 30_000_000_000L;

    static final int RECORDS_PER_SAMPLE = 64;
    static final Map<String, ByteBuffer> POOLS = new HashMap<>();

    /** Result is what one client did. Only one thread at a time adds latencies. */
    static class Result {
        long records, bytes, nanos;
        long[] latencies = new long[1024];
        int samples;

        void addLatency(long latency) {
            if (samples == latencies.length) latencies = Arrays.copyOf(latencies, 2 * samples);
            latencies[samples++] = latency;
        }
    }

    public static void main(String[] arguments) {
        ExecutorService threads = Executors.newCachedThreadPool();
        try (BufferedReader in = new BufferedReader(new InputStreamReader(System.in))) {
            for (String line; (line = in.readLine()) != null; ) {
                String[] words = line.split("\t");
                List<Callable<Result>> clients = new ArrayList<>();
                for (int i = 0; i < Integer.parseInt(words[3]); i++) {
                    int client = i;
                    clients.add(() -> run(words, client));
                }
                List<Result> results = new ArrayList<>();
                for (Future<Result> f : threads.invokeAll(clients)) results.add(f.get());
                report(results);
            }
        } catch (Exception e) {
            System.err.println(e);
            System.exit(1);
        }
        System.exit(0);
    }

    static Result run(String[] words, int client) throws Exception {
        String brokers = words[1], topic = words[2];
        if (words[0].equals("consume")) return consume(brokers, topic, Long.parseLong(words[4]));
        Values values = new Values(pool(words[6]), Integer.parseInt(words[5]), client, Integer.parseInt(words[3]));
        Map<String, Object> settings = new HashMap<>();
        for (int i = 7; i < words.length; i++) settings.put(words[i].split("=")[0], words[i].split("=")[1]);
        if (words[0].equals("transact")) settings.put("transactional.id", topic + "-" + client);
        if (words[0].equals("send")) return produce(brokers, topic, Long.MAX_VALUE, Long.parseLong(words[4]), values, settings);
        long nanos = (long) (Double.parseDouble(words[4]) * 1e9);
        return switch (words[0]) {
            case "produce", "transact" -> produce(brokers, topic, nanos, Long.MAX_VALUE, values, settings);
            case "latency" -> latency(brokers, topic, nanos, values);
            default -> throw new IllegalArgumentException("unknown command " + words[0]);
        };
    }

    static synchronized ByteBuffer pool(String file) throws IOException {
        if (!POOLS.containsKey(file)) {
            try (FileChannel channel = FileChannel.open(Path.of(file))) {
                POOLS.put(file, channel.map(FileChannel.MapMode.READ_ONLY, 0, channel.size()).load());
            }
        }
        return POOLS.get(file);
    }

    /** Values goes round one client's share of a pool, so that no two clients send the same value. */
    static class Values {
        final ByteBuffer share;
        final byte[] value;

        Values(ByteBuffer pool, int size, int client, int clients) {
            int length = pool.capacity() / size / clients * size;
            share = pool.slice(client * length, length);
            value = new byte[size];
        }

        /** Overwrites the previous value. A producer has copied that when its send returns. */
        byte[] next() {
            if (!share.hasRemaining()) share.rewind();
            share.get(value);
            return value;
        }
    }

    static KafkaProducer<byte[], byte[]> producer(String brokers, Map<String, Object> settings) {
        Map<String, Object> all = new HashMap<>(settings);
        all.put("bootstrap.servers", brokers);
        return new KafkaProducer<>(all, new ByteArraySerializer(), new ByteArraySerializer());
    }

    static KafkaConsumer<byte[], byte[]> consumer(String brokers, String topic) {
        KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", brokers),
            new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList());
        return consumer;
    }

    static Result produce(String brokers, String topic, long nanos, long count, Values values, Map<String, Object> settings) throws Exception {
        boolean transactions = settings.containsKey("transactional.id");
        Result result = new Result();
        AtomicReference<Exception> failure = new AtomicReference<>();
        Callback check = (metadata, e) -> {
            if (e != null) failure.compareAndSet(null, e);
        };
        try (var producer = producer(brokers, settings)) {
            if (transactions) {
                producer.initTransactions();
                producer.beginTransaction();
            }
            // Connect to each leader and get a producer id before the clock starts.
            for (var p : producer.partitionsFor(topic)) producer.send(new ProducerRecord<>(topic, p.partition(), null, values.next()), check);
            producer.flush();
            long began = System.nanoTime(), committed = began;
            for (long now = began; now - began < nanos && result.records < count && failure.get() == null; now = System.nanoTime()) {
                if (transactions && now - committed >= COMMIT_NANOS) {
                    producer.commitTransaction();
                    producer.beginTransaction();
                    committed = System.nanoTime();
                }
                sendSome(producer, topic, values, check, result);
            }
            if (transactions) producer.commitTransaction();
            producer.flush();
            result.nanos = System.nanoTime() - began;
        }
        if (failure.get() != null) throw failure.get();
        result.bytes = result.records * values.value.length;
        return result;
    }

    /** Sends some records, and measures the latency of the first. */
    static void sendSome(KafkaProducer<byte[], byte[]> producer, String topic, Values values, Callback check, Result result) {
        long sent = System.nanoTime();
        producer.send(new ProducerRecord<>(topic, values.next()), (metadata, e) -> {
            check.onCompletion(metadata, e);
            result.addLatency(System.nanoTime() - sent);
        });
        for (int i = 1; i < RECORDS_PER_SAMPLE; i++) producer.send(new ProducerRecord<>(topic, values.next()), check);
        result.records += RECORDS_PER_SAMPLE;
    }

    static Result consume(String brokers, String topic, long count) {
        Result result = new Result();
        var consumer = consumer(brokers, topic);
        for (TopicPartition p : consumer.assignment()) consumer.seek(p, 0);
        long left = count - receive(consumer, new Result()); // the clock starts once the consumer is connected
        long began = System.nanoTime();
        while (left > 0) left -= receive(consumer, result);
        result.nanos = System.nanoTime() - began;
        consumer.close(CloseOptions.timeout(Duration.ZERO)); // do not wait for the fetch at the end of the topic
        return result;
    }

    /** Waits for records, adds them to the result, and returns their number. */
    static int receive(KafkaConsumer<byte[], byte[]> consumer, Result result) {
        var records = consumer.poll(Duration.ofNanos(SILENCE_NANOS));
        if (records.isEmpty()) throw new IllegalStateException("no records for 30 s");
        for (ConsumerRecord<byte[], byte[]> r : records) result.bytes += r.value().length;
        result.records += records.count();
        return records.count();
    }

    static Result latency(String brokers, String topic, long nanos, Values values) throws Exception {
        Result result = new Result();
        var consumer = consumer(brokers, topic);
        consumer.endOffsets(consumer.assignment()).forEach(consumer::seek);
        try (var producer = producer(brokers, Map.of("linger.ms", 0))) {
            producer.send(new ProducerRecord<>(topic, values.next())).get();
            receive(consumer, new Result());
            for (long began = System.nanoTime(); result.nanos < nanos; result.nanos = System.nanoTime() - began) {
                long sent = System.nanoTime();
                producer.send(new ProducerRecord<>(topic, values.next())).get();
                receive(consumer, result);
                result.addLatency(System.nanoTime() - sent);
            }
        }
        consumer.close(CloseOptions.timeout(Duration.ZERO));
        return result;
    }

    static void report(List<Result> results) {
        long records = 0, bytes = 0, nanos = 1;
        for (Result r : results) {
            records += r.records;
            bytes += r.bytes;
            nanos = Math.max(nanos, r.nanos);
        }
        long[] sorted = results.stream().flatMapToLong(r -> Arrays.stream(r.latencies, 0, r.samples)).sorted().toArray();
        double seconds = nanos / 1e9;
        System.out.println(String.format(Locale.ROOT,
            "{\"records\":%d,\"seconds\":%.6f,\"records_per_s\":%.0f,\"mb_per_s\":%.4f,\"p50_ms\":%.3f,\"p99_ms\":%.3f,\"p999_ms\":%.3f}",
            records, seconds, records / seconds, bytes / 1e6 / seconds,
            percentile(sorted, .5), percentile(sorted, .99), percentile(sorted, .999)));
    }

    static double percentile(long[] sorted, double q) {
        return sorted.length == 0 ? 0 : sorted[Math.min((int) (q * sorted.length), sorted.length - 1)] / 1e6;
    }
}
