import java.util.Arrays;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * A Kafka Streams version of the topology in app.go. It writes to topics with the prefix "java-", and runs until it is
 * killed. The arguments are the broker's address, a state directory and the number of groups.
 */
public class Reference {
    public static void main(String[] args) {
        int groups = Integer.parseInt(args[2]);
        StreamsBuilder b = new StreamsBuilder();
        KStream<String, String> in = b.stream("lines");
        in.to("java-copies");
        KTable<String, String> names = b.table("names");
        in.join(names, (n, name) -> n + " " + name).to("java-joined");
        in.selectKey((key, n) -> Integer.toString(Integer.parseInt(n) % groups)).groupByKey()
            .aggregate(() -> new byte[0], (key, n, set) -> withBit(set, Integer.parseInt(n) / groups),
                Materialized.with(Serdes.String(), Serdes.ByteArray()))
            .toStream().to("java-sets", Produced.with(Serdes.String(), Serdes.ByteArray()));
        in.groupByKey().aggregate(() -> "0 0", (key, n, total) -> nextTotal(total, Long.parseLong(n)))
            .toStream().to("java-totals");

        Properties p = new Properties();
        p.put("application.id", "reference");
        p.put("bootstrap.servers", args[0]);
        p.put("state.dir", args[1]);
        p.put("processing.guarantee", "exactly_once_v2");
        p.put("commit.interval.ms", "1000");
        p.put("statestore.cache.max.bytes", "0");
        p.put("producer.transaction.timeout.ms", "60000");
        p.put("default.key.serde", Serdes.StringSerde.class);
        p.put("default.value.serde", Serdes.StringSerde.class);
        new KafkaStreams(b.build(), p).start();
    }

    static String nextTotal(String total, long n) {
        String[] parts = total.split(" ");
        return (Long.parseLong(parts[0]) + 1) + " " + (Long.parseLong(parts[1]) + n);
    }

    static byte[] withBit(byte[] set, int bit) {
        byte[] bits = Arrays.copyOf(set, Math.max(set.length, bit / 8 + 1));
        bits[bit / 8] |= (byte) (1 << (bit % 8));
        return bits;
    }
}
