import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/** Reads the topic events with a group and with Kafka Streams, until the file "stop" exists. */
public class Applications {
    public static void main(String[] args) throws Exception {
        // Each output is the number of events with the same last digit so far, and the event.
        var builder = new StreamsBuilder();
        builder.<String, String>stream("events")
            .groupBy((key, event) -> event.substring(event.length() - 1))
            .aggregate(() -> "0", (key, event, last) -> (Long.parseLong(last.split(" ")[0]) + 1) + " " + event)
            .toStream().to("counts");
        var settings = new Properties();
        settings.putAll(Map.of("bootstrap.servers", args[0], "application.id", "counter", "processing.guarantee", "exactly_once_v2",
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class, "state.dir", "state",
            "statestore.cache.max.bytes", 0, "commit.interval.ms", 500, "session.timeout.ms", 10000));
        try (var streams = new KafkaStreams(builder.build(), settings)) {
            streams.setUncaughtExceptionHandler(e -> StreamThreadExceptionResponse.REPLACE_THREAD);
            streams.start();
            consume(args[0]);
        }
    }

    /** Writes the events that the group reads to the file "consumed". */
    static void consume(String bootstrap) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", "readers", "auto.offset.reset", "earliest",
            "auto.commit.interval.ms", 500);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
             var out = Files.newBufferedWriter(Path.of("consumed"))) {
            consumer.subscribe(List.of("events"));
            while (!Files.exists(Path.of("stop"))) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    out.write(record.value() + "\n");
                }
                out.flush();
            }
            consumer.commitSync();
        }
    }
}
