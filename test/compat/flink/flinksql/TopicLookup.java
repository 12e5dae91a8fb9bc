import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.connector.source.LookupTableSource;
import org.apache.flink.table.connector.source.lookup.LookupFunctionProvider;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.factories.DynamicTableSourceFactory;
import org.apache.flink.table.functions.FunctionContext;
import org.apache.flink.table.functions.LookupFunction;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A connector for lookups, which Flink's connector for Kafka lacks. Each task reads the topic into a map when it starts. The columns
 * are a BIGINT named key and a STRING named value.
 */
public class TopicLookup implements DynamicTableSourceFactory {
    public String factoryIdentifier() { return "topic-lookup"; }

    public Set<ConfigOption<?>> requiredOptions() { return Set.of(); }

    public Set<ConfigOption<?>> optionalOptions() { return Set.of(); }

    public DynamicTableSource createDynamicTableSource(Context context) {
        Map<String, String> options = context.getCatalogTable().getOptions();
        return new Source(options.get("broker"), options.get("topic"));
    }

    public static class Source extends LookupFunction implements LookupTableSource {
        private final String broker;
        private final String topic;
        private transient Map<Long, List<RowData>> rows;

        Source(String broker, String topic) {
            this.broker = broker;
            this.topic = topic;
        }

        public LookupRuntimeProvider getLookupRuntimeProvider(LookupContext context) { return LookupFunctionProvider.of(this); }

        public DynamicTableSource copy() { return new Source(broker, topic); }

        public String asSummaryString() { return topic; }

        public void open(FunctionContext context) throws Exception {
            rows = new HashMap<>();
            ObjectMapper json = new ObjectMapper();
            Map<String, Object> config = Map.of("bootstrap.servers", broker, "auto.offset.reset", "earliest");
            try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
                consumer.assign(consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList());
                Map<TopicPartition, Long> ends = consumer.endOffsets(consumer.assignment());
                while (ends.keySet().stream().anyMatch(p -> consumer.position(p) < ends.get(p))) {
                    for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(100))) {
                        JsonNode row = json.readTree(record.value());
                        long key = row.get("key").asLong();
                        rows.put(key, List.of(GenericRowData.of(key, StringData.fromString(row.get("value").asText()))));
                    }
                }
            }
        }

        public Collection<RowData> lookup(RowData key) { return rows.getOrDefault(key.getLong(0), List.of()); }
    }
}
