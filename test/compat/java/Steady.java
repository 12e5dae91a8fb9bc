import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes and reads a topic with Java's clients. See test/e2e/operations/trash_clients_test.go. */
public class Steady {
    static String bootstrap, topic;
    static volatile boolean writing = true;

    public static void main(String[] args) throws Exception {
        bootstrap = args[0];
        topic = args[1];
        var producers = new ArrayList<Thread>();
        producers.add(start(() -> produce("java-idempotent", Map.of())));
        producers.add(start(() -> produce("java-plain", Map.of("enable.idempotence", "false"))));
        start(() -> consume("java-classic", Map.of()));
        start(() -> consume("java-cooperative",
                Map.of("partition.assignment.strategy", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor")));
        start(() -> consume("java-consumer", Map.of("group.protocol", "consumer")));
        System.in.read();
        writing = false;
        for (var producer : producers) {
            producer.join();
        }
        System.out.println("flushed java -");
    }

    interface Job {
        void run() throws Exception;
    }

    static Thread start(Job job) {
        var thread = new Thread(() -> {
            try {
                job.run();
            } catch (Exception e) {
                System.out.println("crashed java - " + e);
            }
        });
        thread.start();
        return thread;
    }

    static Properties settings(Map<String, String> chosen) {
        var all = new Properties();
        all.put("bootstrap.servers", bootstrap);
        all.putAll(chosen);
        return all;
    }

    static void produce(String name, Map<String, String> chosen) throws InterruptedException {
        try (var producer = new KafkaProducer<>(settings(chosen), new StringSerializer(), new StringSerializer())) {
            for (int n = 0; writing; n++) {
                var value = name + ":" + n;
                producer.send(new ProducerRecord<>(topic, value, value), (written, error) -> {
                    if (error == null) {
                        System.out.println("acked " + name + " " + value + " " + written.partition());
                    } else {
                        System.out.println("failed " + name + " " + value + " " + error);
                    }
                });
                Thread.sleep(50);
            }
        }
    }

    static void consume(String group, Map<String, String> chosen) {
        var all = settings(chosen);
        all.put("group.id", group);
        var consumer = new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                System.out.println("read " + group + " " + record.value() + " " + record.partition());
            }
        }
    }
}
