import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

/** The driver for Kafka's Java clients. cases.sh describes its commands. */
public class OldDriver {
    public static void main(String[] args) throws Exception {
        var config = new Properties();
        config.put("bootstrap.servers", System.getenv("BOOTSTRAP"));
        if (args[0].equals("produce")) {
            produce(config, args[1], args[2], Arrays.copyOfRange(args, 3, args.length));
        } else {
            consume(config, args[1], Integer.parseInt(args[2]));
        }
    }

    static void produce(Properties config, String topic, String codec, String[] times) throws Exception {
        config.put("acks", "all");
        config.put("compression.type", codec);
        config.put("linger.ms", "60000"); // flush sends the batch
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            var results = new ArrayList<Future<RecordMetadata>>();
            for (String time : times) {
                results.add(producer.send(new ProducerRecord<>(topic, 0, Long.parseLong(time), null, time.repeat(20))));
            }
            producer.flush();
            for (var result : results) {
                result.get();
            }
        }
    }

    static void consume(Properties config, String topic, int count) {
        config.put("group.id", topic);
        config.put("auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (count > 0) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(record.offset() + " " + record.timestamp() + " " + record.value());
                    count--;
                }
            }
            consumer.commitSync();
        }
    }
}
