import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** For each line "ADDRESS TOPIC FROM TO" of its input, prints a line with the records that the Java consumer gets. */
public class Reader {
    public static void main(String[] args) throws Exception {
        Map<String, KafkaConsumer<byte[], byte[]>> consumers = new HashMap<>();
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            var consumer = consumers.computeIfAbsent(words[0], Reader::connect);
            try {
                System.out.println(read(consumer, words[1], Long.parseLong(words[2]), Long.parseLong(words[3])));
            } catch (RuntimeException e) {
                System.out.println(("unreadable: " + e + ": " + e.getCause()).replace('\n', ' '));
                consumers.remove(words[0]).close();
            }
        }
    }

    static KafkaConsumer<byte[], byte[]> connect(String address) {
        Map<String, Object> configs = Map.of("bootstrap.servers", address, "fetch.max.wait.ms", 1,
            "enable.metrics.push", false, "allow.auto.create.topics", false, "retry.backoff.ms", 5);
        return new KafkaConsumer<>(configs, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    static String read(KafkaConsumer<byte[], byte[]> consumer, String topic, long from, long to) {
        var partition = new TopicPartition(topic, 0);
        consumer.assign(List.of(partition));
        consumer.seek(partition, from);
        var text = new StringBuilder();
        long deadline = System.currentTimeMillis() + 30_000;
        while (consumer.position(partition) < to) {
            if (System.currentTimeMillis() > deadline) {
                throw new IllegalStateException("the consumer does not get to offset " + to);
            }
            for (var r : consumer.poll(Duration.ofMillis(100))) {
                text.append(String.format("[%d %s %d %s %s", r.offset() - from, r.timestampType(), r.timestamp(),
                    digest(r.key()), digest(r.value())));
                r.headers().forEach(h -> text.append(" " + h.key().hashCode() + "=" + digest(h.value())));
                text.append("]");
            }
        }
        return text.toString();
    }

    static String digest(byte[] bytes) {
        return bytes == null ? "null" : bytes.length + ":" + Integer.toHexString(Arrays.hashCode(bytes));
    }
}
