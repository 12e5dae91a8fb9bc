import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;

/** Counts the paid orders, and passes each on as a parcel. The arguments are the brokers and a state directory. */
public class Shipping {
    public static void main(String[] args) {
        var builder = new StreamsBuilder();
        var paid = builder.<String, String>stream("paid");
        paid.groupBy((key, order) -> "all").count();
        paid.to("parcels");
        var config = new StreamsConfig(Map.of("application.id", "shipping", "bootstrap.servers", args[0], "state.dir", args[1],
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
            "num.stream.threads", 2, "commit.interval.ms", 1000));
        new KafkaStreams(builder.build(), config).start();
    }
}
