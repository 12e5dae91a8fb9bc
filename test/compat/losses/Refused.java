import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Runs producers that make mistakes, and ignore their errors. See cases.sh. */
public class Refused {
    public static void main(String[] mistakes) {
        for (String mistake : mistakes) {
            for (String acks : new String[] {"all", "0"}) {
                new Thread(() -> produce(mistake, acks)).start();
            }
        }
    }

    static void produce(String mistake, String acks) {
        String name = mistake + "-java-" + acks;
        Map<String, Object> settings = Map.of("bootstrap.servers", System.getenv("BOOTSTRAP"), "client.id", name, "acks", acks);
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        while (true) {
            boolean corrected = Files.exists(Path.of("corrected"));
            long time = System.currentTimeMillis() + (mistake.equals("future") ? 7_200_000 : 0);
            byte[] key = mistake.equals("keyless") && !corrected ? null : new byte[1];
            byte[] value = mistake.equals("schemaless") && corrected ? null : "x".repeat(2000).getBytes();
            try {
                Thread.sleep(1000);
                producer.send(new ProducerRecord<>(name, null, time, key, value)).get();
            } catch (Exception e) {
                System.out.println(name + ": " + e);
            }
        }
    }
}
