import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.SessionWindows;
import org.apache.kafka.streams.kstream.StreamJoined;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.Windowed;
import org.apache.kafka.streams.state.Stores;

/** Runs the topology of main.go with Kafka Streams. The arguments are a broker and a state directory. */
public final class Expiring {
  private static final Duration MINUTE = Duration.ofMinutes(1);

  private static void toResults(String kind, KTable<Windowed<String>, Long> counted) {
    counted.toStream((w, n) -> kind + w.key() + "@" + w.window().start()).mapValues(n -> n == null ? null : n.toString()).to("results");
  }

  public static void main(String[] args) {
    StreamsBuilder b = new StreamsBuilder();
    KStream<String, String> events = b.stream("events");
    toResults("window ", events.groupByKey().windowedBy(TimeWindows.ofSizeWithNoGrace(MINUTE)).count(Materialized.as("windows")));
    toResults("session ", events.groupByKey().windowedBy(SessionWindows.ofInactivityGapWithNoGrace(MINUTE)).count(Materialized.as("sessions")));
    JoinWindows near = JoinWindows.ofTimeDifferenceAndGrace(Duration.ofSeconds(20), Duration.ofSeconds(20));
    events.join(b.<String, String>stream("others"), (String event, String other) -> event, near, StreamJoined.as("j")).to("results");
    KTable<String, String> rows = b.table("rows", Materialized.as(Stores.persistentVersionedKeyValueStore("versions", MINUTE)));
    KStream<String, String> found = b.<String, String>stream("lookups").join(rows, (String name, String row) -> name + "=" + row);
    found.selectKey((key, result) -> result.split("=")[0]).to("results");

    Properties p = new Properties();
    p.put("application.id", "app");
    p.put("bootstrap.servers", args[0]);
    p.put("state.dir", args[1]);
    p.put("default.key.serde", Serdes.StringSerde.class);
    p.put("default.value.serde", Serdes.StringSerde.class);
    p.put("statestore.cache.max.bytes", "0");
    p.put("commit.interval.ms", "100");
    KafkaStreams streams = new KafkaStreams(b.build(), p);
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
      Runtime.getRuntime().halt(0);
    }));
    streams.start();
  }
}
