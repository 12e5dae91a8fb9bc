import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Runs a producer with timestamps in seconds, and one with a wrong password. See cases.sh. */
public class Unnoticed {
    public static void main(String[] arguments) {
        new Thread(() -> produce("by-seconds-java", "secret", 1000)).start();
        produce("by-password-java", "outdated", 1);
        produce("by-password-java", "secret", 1);
    }

    static void produce(String name, String password, int unitMs) {
        String login = "org.apache.kafka.common.security.scram.ScramLoginModule required username=alice password=" + password + ";";
        Map<String, Object> settings = Map.of("bootstrap.servers", "127.0.0.1:" + System.getenv("SASL_PORT"), "client.id", name,
            "security.protocol", "SASL_SSL", "sasl.mechanism", "SCRAM-SHA-512", "sasl.jaas.config", login,
            "ssl.truststore.type", "PEM", "ssl.truststore.location", "ca.pem");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            while (password.equals("secret") || !Files.exists(Path.of("corrected"))) {
                try {
                    Thread.sleep(1000);
                    producer.send(new ProducerRecord<>(name, null, System.currentTimeMillis() / unitMs, "k", "v")).get();
                } catch (Exception e) {
                    System.out.println(name + ": " + e);
                }
            }
        }
    }
}
