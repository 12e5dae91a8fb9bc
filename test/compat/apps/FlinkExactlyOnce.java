// A Flink job that copies records with an exactly-once sink, and resumes from its last checkpoint.
//
//   FlinkExactlyOnce BOOTSTRAP SOURCE TARGET DIRECTORY   copies records until it is killed

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.*;
import java.util.*;
import java.util.stream.*;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.*;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.*;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.ProducerRecord;

class FlinkExactlyOnce {
    public static void main(String[] args) throws Exception {
        Path directory = Path.of(args[3]).toAbsolutePath();
        Configuration config = new Configuration();
        config.setString("execution.checkpointing.interval", "300 ms");
        config.setString("execution.checkpointing.storage", "filesystem");
        config.setString("execution.checkpointing.dir", directory.toUri().toString());
        config.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        config.setString("restart-strategy.type", "none");
        Optional<Path> last = checkpoint(directory);
        last.ifPresent(path -> config.setString("execution.state-recovery.path", path.toUri().toString()));
        System.out.println("starting from " + last);

        StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(2, config);
        KafkaSource<String> source = KafkaSource.<String>builder().setBootstrapServers(args[0]).setTopics(args[1]).setGroupId("flink")
            .setStartingOffsets(OffsetsInitializer.earliest()).setProperty("isolation.level", "read_committed").setDeserializer(new Read()).build();
        KafkaSink<String> sink = KafkaSink.<String>builder().setBootstrapServers(args[0]).setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("flink").setProperty("transaction.timeout.ms", "20000").setRecordSerializer(new Write(args[2])).build();
        env.fromSource(source, WatermarkStrategy.noWatermarks(), "source").uid("source").sinkTo(sink).uid("sink");
        env.execute();
    }

    /** Returns the last complete checkpoint. */
    static Optional<Path> checkpoint(Path directory) throws IOException {
        if (!Files.exists(directory)) return Optional.empty();
        try (Stream<Path> all = Files.walk(directory)) {
            return all.filter(p -> p.endsWith("_metadata")).max(Comparator.comparingLong(p -> p.toFile().lastModified())).map(Path::getParent);
        }
    }

    /** Reads a record as a string that contains its partition and value. */
    static class Read implements KafkaRecordDeserializationSchema<String> {
        public void deserialize(ConsumerRecord<byte[], byte[]> r, Collector<String> out) {
            out.collect(r.partition() + " " + new String(r.value(), StandardCharsets.UTF_8));
        }
        public TypeInformation<String> getProducedType() { return Types.STRING; }
    }

    /** Splits a string that Read returned, and writes its value to the same partition of the target topic. */
    static class Write implements KafkaRecordSerializationSchema<String> {
        final String topic;
        Write(String topic) { this.topic = topic; }
        public ProducerRecord<byte[], byte[]> serialize(String s, KafkaSinkContext context, Long timestamp) {
            String[] parts = s.split(" ", 2);
            return new ProducerRecord<>(topic, Integer.parseInt(parts[0]), null, parts[1].getBytes(StandardCharsets.UTF_8));
        }
    }
}
