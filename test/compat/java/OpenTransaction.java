// Leaves a transaction open until a file named "go-on" exists, and then tries to commit it.
//
//   OpenTransaction BOOTSTRAP ID TOPIC

import java.nio.file.*;
import java.util.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.StringSerializer;

class OpenTransaction {
    public static void main(String[] args) throws Exception {
        KafkaProducer<String, String> producer = new KafkaProducer<>(Map.of("bootstrap.servers", args[0], "transactional.id", args[1]),
            new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(args[2], 0, System.currentTimeMillis() - 3600_000, "k", "never committed")).get();
        System.out.println("open");
        while (!Files.exists(Path.of("go-on")))
            Thread.sleep(50);
        try {
            producer.commitTransaction();
            System.out.println("committed");
        } catch (ProducerFencedException | InvalidProducerEpochException e) {
            System.out.println("fenced: " + e);
        }
    }
}
