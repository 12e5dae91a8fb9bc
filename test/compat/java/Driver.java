import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

/** Carries out the commands of test/e2e/operations/drivers_test.go. */
public class Driver {
    static String bootstrap;
    static KafkaProducer<String, String> producer;
    static final Map<String, KafkaConsumer<String, String>> consumers = new HashMap<>();

    public static void main(String[] arguments) {
        bootstrap = arguments[0];
        for (Scanner in = new Scanner(System.in); in.hasNextLine(); ) {
            try {
                System.out.println(String.join("\t", run(in.nextLine().split(" "))));
            } catch (Exception e) {
                System.out.println("failed " + e);
            }
        }
    }

    static List<String> run(String[] words) throws InterruptedException {
        switch (words[0]) {
            case "append": return append(words[1], words[2], words[3], Arrays.copyOfRange(words, 4, words.length));
            case "read": return read(new TopicPartition(words[1], Integer.parseInt(words[2])), words[3], Integer.parseInt(words[4]));
            case "producer": open(words[1]); break;
            case "begin": producer.beginTransaction(); break;
            case "commit": producer.commitTransaction(); break;
            case "abort": producer.abortTransaction(); break;
            default: throw new IllegalArgumentException(words[0]);
        }
        return List.of("ok");
    }

    static void open(String kind) {
        if (producer != null) producer.close(Duration.ZERO);
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", bootstrap, "linger.ms", 10000, "delivery.timeout.ms", 60000));
        if (kind.equals("transactional")) config.put("transactional.id", "java");
        if (kind.equals("round-robin")) config.put("partitioner.class", RoundRobinPartitioner.class);
        producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        if (kind.equals("transactional")) producer.initTransactions();
    }

    static List<String> append(String topic, String key, String expected, String[] values) throws InterruptedException {
        List<Future<RecordMetadata>> sent = new ArrayList<>();
        for (String value : values) {
            var record = new ProducerRecord<>(topic, key, value);
            record.headers().add("expected-offset", expected.getBytes());
            if (values.length > 1) record.headers().add("append", (values[0] + ":" + values.length).getBytes());
            sent.add(producer.send(record));
        }
        producer.flush();
        List<String> results = new ArrayList<>();
        for (var result : sent) {
            try {
                results.add("ok " + result.get().offset());
            } catch (ExecutionException e) {
                results.add((e.getCause() instanceof InvalidRecordException ? "refused " : "failed ") + e.getCause());
            }
        }
        return results;
    }

    static List<String> read(TopicPartition partition, String isolation, int count) {
        var consumer = consumers.computeIfAbsent(partition + isolation, name -> {
            var c = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", bootstrap, "isolation.level", isolation,
                "fetch.max.wait.ms", 100), new StringDeserializer(), new StringDeserializer());
            c.assign(List.of(partition));
            c.seek(partition, 0);
            return c;
        });
        long end = consumer.endOffsets(List.of(partition)).get(partition);
        List<String> records = new ArrayList<>();
        while (records.size() < count || consumer.position(partition) < end) {
            for (var r : consumer.poll(Duration.ofMillis(100))) {
                String text = r.offset() + " " + r.timestamp() + " " + r.key() + " " + Objects.toString(r.value(), "");
                for (var header : r.headers()) text += " " + header.key() + "=" + new String(header.value());
                records.add(text);
            }
        }
        return records;
    }
}
