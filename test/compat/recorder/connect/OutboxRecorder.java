package recording.connect;

import com.fasterxml.jackson.databind.node.ObjectNode;
import io.debezium.transforms.outbox.EventRouter;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.header.ConnectHeaders;
import org.apache.kafka.connect.source.SourceRecord;

/** Records what Debezium's outbox router returns. */
class OutboxRecorder {
    static final long AT = Recorder.AT;
    static final Schema ROW = SchemaBuilder.struct().name("shop.public.outbox.Value").optional()
            .field("id", SchemaBuilder.string().name("io.debezium.data.Uuid").version(1).build())
            .field("aggregatetype", Schema.STRING_SCHEMA)
            .field("aggregateid", Schema.OPTIONAL_STRING_SCHEMA)
            .field("type", Schema.STRING_SCHEMA)
            .field("payload", SchemaBuilder.string().name("io.debezium.data.Json").version(1).optional().build())
            .field("data", Schema.OPTIONAL_BYTES_SCHEMA)
            .field("number", Schema.INT32_SCHEMA)
            .field("plain", Schema.INT64_SCHEMA)
            .field("millis", SchemaBuilder.int64().name("io.debezium.time.Timestamp").build())
            .field("micros", SchemaBuilder.int64().name("io.debezium.time.MicroTimestamp").build())
            .field("nanos", SchemaBuilder.int64().name("io.debezium.time.NanoTimestamp").build())
            .field("zoned", SchemaBuilder.string().name("io.debezium.time.ZonedTimestamp").build())
            .field("nothing", Schema.OPTIONAL_INT32_SCHEMA)
            .build();
    static final Schema SOURCE = SchemaBuilder.struct().field("ts_ms", Schema.INT64_SCHEMA).build();
    static final Schema EVENT = SchemaBuilder.struct().name("shop.public.outbox.Envelope").field("before", ROW).field("after", ROW)
            .field("source", SOURCE).field("op", Schema.STRING_SCHEMA).field("ts_ms", Schema.OPTIONAL_INT64_SCHEMA).build();

    static SourceRecord record(Schema schema, Object value) {
        ConnectHeaders headers = new ConnectHeaders();
        headers.addString("h", "one");
        return new SourceRecord(Map.of(), Map.of(), "shop.public.outbox", null, Schema.STRING_SCHEMA, "k", schema, value, null, headers);
    }

    static SourceRecord event(String op, String key, String payload) {
        Struct row = new Struct(ROW).put("id", "406c07f3-26f0-4eea-a50c-109940064b8f").put("aggregatetype", "Order").put("aggregateid", key)
                .put("type", "Created").put("payload", payload).put("data", payload == null ? null : new byte[] {0, -1}).put("number", 3).put("plain", AT)
                .put("millis", AT + 1).put("micros", (AT + 2) * 1000 + 5).put("nanos", (AT + 3) * 1000000 + 5).put("zoned", "2026-01-02T03:04:05.678Z");
        return record(EVENT, new Struct(EVENT).put(op.equals("d") ? "before" : "after", row).put("source", new Struct(SOURCE).put("ts_ms", AT - 9))
                .put("op", op).put("ts_ms", AT - 1));
    }

    static List<SourceRecord> records(boolean payloads) {
        List<SourceRecord> all = new ArrayList<>(List.of(event("c", "17", "{\"a\":1}"), event("r", null, "{\"a\":1}"), event("u", "17", "{}"),
                event("d", "17", "{}"), event("c", "17", null), event("c", "17", " "), record(null, null), record(SOURCE, new Struct(SOURCE).put("ts_ms", AT))));
        for (String payload : !payloads ? new String[0] : new String[] {"{}", "[]", "[1,2]", "[{\"a\":1}]", "5", "\"text\"", "not JSON", "{\"a\":", "null",
                "{\"z\":true,\"s\":\"x\",\"big\":3000000000,\"f\":1.5,\"e\":1e3,\"in\":{\"b\":{\"c\":[1]}}}", "{\"a\":null,\"b\":1}", "{\"a\":[]}", "{\"a\":{}}",
                "{\"a\":[null]}", "{\"a\":[null,1]}", "{\"a\":[1,\"x\"]}", "{\"a\":[1,3000000000]}", "{\"a\":[1,2.5]}", "{\"a\":[[1],[2]]}", "{\"a\":[[]]}",
                "{\"a\":[{\"x\":1},{\"y\":\"s\"},{\"x\":null}]}", "{\"a\":[{\"x\":1},{\"x\":\"s\"}]}", "{\"a\":[{\"x\":{\"p\":1}},{\"x\":{\"q\":2}}]}",
                "{\"a\":99999999999999999999}", "{\"a\":0.12345678901234567890123}", "{\"a b\":1,\"1-x\":2}"}) all.add(event("c", "17", payload));
        return all;
    }

    static void route(String... pairs) throws Exception {
        Map<String, String> config = Recorder.options(pairs);
        for (SourceRecord r : records(config.containsKey("table.expand.json.payload"))) {
            ObjectNode line = Recorder.line("transform", EventRouter.class.getName(), config);
            line.set("input", Recorder.dumpRecord(r));
            try (EventRouter<SourceRecord> router = new EventRouter<>()) {
                router.configure(config);
                SourceRecord result = router.apply(r);
                if (result != null) line.set("output", Recorder.dumpRecord(result));
            } catch (RuntimeException e) {
                Recorder.failed(line, e);
            }
            Recorder.write(line);
        }
    }

    static void all() throws Exception {
        route();
        route("table.op.invalid.behavior", "fatal");
        route("route.tombstone.on.empty.payload", "true");
        route("table.field.event.payload", "data", "table.field.event.key", "number", "table.field.event.id", "plain");
        route("route.by.field", "type", "route.topic.regex", "(?<first>.).*", "route.topic.replacement", "events.${first}");
        for (String field : new String[] {"id", "key", "payload", "timestamp"}) route("table.field.event." + field, "missing");
        for (String field : new String[] {"plain", "millis", "micros", "nanos", "zoned", "nothing"}) route("table.field.event.timestamp", field);
        String placement = "table.fields.additional.placement";
        route(placement, "type:header:eventType,number:header,nothing:header,number:partition");
        route(placement, "type:envelope:eventType,number:envelope,nothing:partition", "route.tombstone.on.empty.payload", "true");
        route(placement, "type:envelope", "table.field.event.schema.version", "number", "table.field.event.payload", "data");
        route(placement, "missing:header");
        route(placement, "missing:header,gone:envelope,type:envelope", "table.fields.additional.error.on.missing", "false");
        route("table.expand.json.payload", "true");
        route("table.expand.json.payload", "true", "table.json.payload.null.behavior", "optional_bytes");
        route("table.expand.json.payload", "true", placement, "type:envelope");
    }
}
