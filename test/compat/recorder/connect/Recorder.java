package recording.connect;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.FileOutputStream;
import java.io.OutputStream;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Collection;
import java.util.Comparator;
import java.util.Date;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.zip.GZIPOutputStream;
import org.apache.kafka.common.record.TimestampType;
import org.apache.kafka.connect.connector.ConnectRecord;
import org.apache.kafka.connect.data.Decimal;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.data.Time;
import org.apache.kafka.connect.data.Timestamp;
import org.apache.kafka.connect.header.ConnectHeaders;
import org.apache.kafka.connect.header.Header;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.storage.Converter;
import org.apache.kafka.connect.storage.HeaderConverter;
import org.apache.kafka.connect.storage.SimpleHeaderConverter;
import org.apache.kafka.connect.transforms.Transformation;

/** Records what Kafka Connect's converters and transformations return, as JSON Lines. */
public class Recorder {
    static final ObjectMapper JSON = new ObjectMapper();
    static final JsonConverter SCHEMAS = new JsonConverter();
    static OutputStream out;

    public static void main(String[] args) throws Exception {
        SCHEMAS.configure(Map.of("schemas.enable", "true", "converter.type", "value"));
        out = new GZIPOutputStream(new FileOutputStream(args[0] + "/converters.jsonl.gz"));
        converters();
        out.close();
        out = new GZIPOutputStream(new FileOutputStream(args[0] + "/transforms.jsonl.gz"));
        transforms();
        OutboxRecorder.all();
        out.close();
    }

    static void write(ObjectNode line) throws Exception {
        out.write(JSON.writeValueAsBytes(line));
        out.write('\n');
    }

    // Values are recorded as [type, value], to preserve their types.

    static ArrayNode dump(Object v) {
        if (v == null) return null;
        ArrayNode a = JSON.createArrayNode();
        if (v instanceof Byte) return a.add("int8").add((Byte) v);
        if (v instanceof Short) return a.add("int16").add((Short) v);
        if (v instanceof Integer) return a.add("int32").add((Integer) v);
        if (v instanceof Long) return a.add("int64").add((Long) v);
        if (v instanceof Float) return a.add("float32").add(v.toString());
        if (v instanceof Double) return a.add("float64").add(v.toString());
        if (v instanceof Boolean) return a.add("boolean").add((Boolean) v);
        if (v instanceof String) return a.add("string").add((String) v);
        if (v instanceof byte[]) return a.add("bytes").add(Base64.getEncoder().encodeToString((byte[]) v));
        if (v instanceof ByteBuffer) {
            ByteBuffer b = ((ByteBuffer) v).duplicate();
            byte[] bytes = new byte[b.remaining()];
            b.get(bytes);
            return dump(bytes);
        }
        if (v instanceof BigDecimal) return a.add("decimal").add(((BigDecimal) v).unscaledValue().toString()).add(((BigDecimal) v).scale());
        if (v instanceof Date) return a.add("time").add(((Date) v).getTime());
        if (v instanceof Collection) {
            ArrayNode items = a.add("array").addArray();
            for (Object item : (Collection<?>) v) items.add(dump(item));
            return a;
        }
        if (v instanceof Map) {
            List<ArrayNode> entries = new ArrayList<>();
            for (Map.Entry<?, ?> e : ((Map<?, ?>) v).entrySet()) {
                ArrayNode pair = JSON.createArrayNode();
                pair.add(dump(e.getKey())).add(dump(e.getValue()));
                entries.add(pair);
            }
            entries.sort(Comparator.comparing(ArrayNode::toString));
            a.add("map").addArray().addAll(entries);
            return a;
        }
        if (v instanceof Struct) {
            ArrayNode fields = a.add("struct").addArray();
            Struct s = (Struct) v;
            for (Field f : s.schema().fields()) fields.addArray().add(f.name()).add(dump(s.getWithoutDefault(f.name())));
            return a;
        }
        throw new IllegalArgumentException("cannot record " + v.getClass());
    }

    static ObjectNode typed(Schema schema, Object value) {
        ObjectNode n = JSON.createObjectNode();
        if (schema != null) n.set("schema", SCHEMAS.asJsonSchema(schema));
        if (value != null) n.set("value", dump(value));
        return n;
    }

    static ObjectNode dumpRecord(ConnectRecord<?> r) {
        ObjectNode n = JSON.createObjectNode();
        n.put("topic", r.topic());
        if (r.kafkaPartition() != null) n.put("partition", r.kafkaPartition());
        if (r.timestamp() != null) n.put("timestamp", r.timestamp());
        if (r instanceof SinkRecord) n.put("offset", ((SinkRecord) r).kafkaOffset());
        n.set("key", typed(r.keySchema(), r.key()));
        n.set("value", typed(r.valueSchema(), r.value()));
        ArrayNode headers = n.putArray("headers");
        for (Header h : r.headers()) {
            ObjectNode header = typed(h.schema(), h.value());
            header.put("name", h.key());
            headers.add(header);
        }
        return n;
    }

    static Map<String, String> options(String... pairs) {
        Map<String, String> m = new LinkedHashMap<>();
        for (int i = 0; i < pairs.length; i += 2) m.put(pairs[i], pairs[i + 1]);
        return m;
    }

    static void failed(ObjectNode line, Throwable e) {
        line.put("error", e.getClass().getSimpleName());
        line.put("message", String.valueOf(e.getMessage()));
    }

    // Values

    static final Schema DECIMAL = Decimal.builder(2).optional().build();
    static final Schema INNER = SchemaBuilder.struct().name("Inner").optional().field("c", Schema.OPTIONAL_STRING_SCHEMA)
            .field("d.e", Schema.INT16_SCHEMA).build();
    static final Schema ALL = SchemaBuilder.struct().name("Rec").version(2).doc("a record")
            .field("id", Schema.INT32_SCHEMA)
            .field("i8", Schema.INT8_SCHEMA)
            .field("i16", Schema.OPTIONAL_INT16_SCHEMA)
            .field("i64", SchemaBuilder.int64().doc("large").defaultValue(42L).build())
            .field("f32", Schema.FLOAT32_SCHEMA)
            .field("f64", Schema.OPTIONAL_FLOAT64_SCHEMA)
            .field("ok", Schema.BOOLEAN_SCHEMA)
            .field("name", SchemaBuilder.string().optional().defaultValue("anonymous").build())
            .field("data", Schema.OPTIONAL_BYTES_SCHEMA)
            .field("price", DECIMAL)
            .field("day", org.apache.kafka.connect.data.Date.SCHEMA)
            .field("clock", Time.SCHEMA)
            .field("at", Timestamp.builder().optional().build())
            .field("tags", SchemaBuilder.array(Schema.STRING_SCHEMA).optional().build())
            .field("counts", SchemaBuilder.map(Schema.STRING_SCHEMA, Schema.INT32_SCHEMA).optional().build())
            .field("numbers", SchemaBuilder.map(Schema.INT32_SCHEMA, Schema.STRING_SCHEMA).optional().build())
            .field("inner", INNER)
            .build();
    static final long AT = 1767323045678L; // 2026-01-02T03:04:05.678Z

    static Struct full() {
        return new Struct(ALL).put("id", 300).put("i8", (byte) -5).put("i16", (short) 1234).put("i64", 10000000000L).put("f32", 1.5f).put("f64", 2.9)
                .put("ok", true).put("name", "Zoë").put("data", new byte[] {1, 2, -1}).put("price", new BigDecimal("10.50"))
                .put("day", new Date(20455L * 86400000L)).put("clock", new Date(11045678L)).put("at", new Date(AT))
                .put("tags", Arrays.asList("a", "b")).put("counts", Map.of("x", 1, "y", 2)).put("numbers", Map.of(1, "one"))
                .put("inner", new Struct(INNER).put("c", "deep").put("d.e", (short) 9));
    }

    static Struct sparse() {
        return new Struct(ALL).put("id", 0).put("i8", (byte) 1).put("i64", 1L).put("f32", 0f).put("ok", false).put("name", null)
                .put("day", new Date(0)).put("clock", new Date(0));
    }

    static Map<String, Object> map(Object... pairs) {
        Map<String, Object> m = new LinkedHashMap<>();
        for (int i = 0; i < pairs.length; i += 2) m.put((String) pairs[i], pairs[i + 1]);
        return m;
    }

    static List<SchemaAndValue> values() {
        List<SchemaAndValue> all = new ArrayList<>();
        all.add(new SchemaAndValue(ALL, full()));
        all.add(new SchemaAndValue(ALL, sparse()));
        all.add(new SchemaAndValue(null, map("id", 300L, "name", "Zoë", "f64", 2.9, "ok", true, "nothing", null, "tags", Arrays.asList("a", 1L),
                "at", AT, "text", "2026-01-02", "inner", map("c", "deep", "d.e", 9L, "more", map("x", 1L)))));
        all.add(new SchemaAndValue(null, map()));
        all.add(new SchemaAndValue(Schema.STRING_SCHEMA, "300"));
        all.add(new SchemaAndValue(null, "plain text"));
        all.add(new SchemaAndValue(Schema.INT64_SCHEMA, AT));
        all.add(new SchemaAndValue(Timestamp.SCHEMA, new Date(AT)));
        all.add(new SchemaAndValue(Schema.OPTIONAL_STRING_SCHEMA, null));
        all.add(new SchemaAndValue(null, null));
        Schema small = SchemaBuilder.struct().field("id", Schema.INT32_SCHEMA).field("inner", INNER)
                .field("tags", SchemaBuilder.array(Schema.STRING_SCHEMA).build()).build();
        all.add(new SchemaAndValue(small, new Struct(small).put("id", 1).put("inner", new Struct(INNER).put("c", "deep").put("d.e", (short) 9)).put("tags", Arrays.asList("a"))));
        all.add(new SchemaAndValue(small, new Struct(small).put("id", 1).put("tags", Arrays.asList())));
        return all;
    }

    static List<ConnectRecord<?>> records() {
        List<ConnectRecord<?>> all = new ArrayList<>();
        for (SchemaAndValue v : values()) {
            ConnectHeaders headers = new ConnectHeaders();
            headers.addString("h", "one");
            headers.addInt("n", 2);
            headers.addString("h", "three");
            all.add(new SinkRecord("shop.orders", 3, Schema.STRING_SCHEMA, "k1", v.schema(), v.value(), 17, AT, TimestampType.CREATE_TIME, headers));
        }
        Schema key = SchemaBuilder.struct().field("id", Schema.INT32_SCHEMA).build();
        all.add(new SourceRecord(Map.of("p", 1), Map.of("o", 2), "lines", null, key, new Struct(key).put("id", 5), ALL, full(), null, new ConnectHeaders()));
        return all;
    }

    // Converters

    static void encode(String name, Converter converter, Map<String, String> config) throws Exception {
        for (SchemaAndValue v : values()) encode(name, converter, config, v);
        for (SchemaAndValue v : Arrays.asList(
                new SchemaAndValue(Schema.INT8_SCHEMA, (byte) 7), new SchemaAndValue(Schema.INT16_SCHEMA, (short) 7), new SchemaAndValue(Schema.INT32_SCHEMA, 7),
                new SchemaAndValue(Schema.FLOAT32_SCHEMA, 0.1f), new SchemaAndValue(Schema.FLOAT64_SCHEMA, 1e21), new SchemaAndValue(Schema.FLOAT64_SCHEMA, 1e-7),
                new SchemaAndValue(Schema.FLOAT64_SCHEMA, 100.0), new SchemaAndValue(Schema.BOOLEAN_SCHEMA, true),
                new SchemaAndValue(Schema.BYTES_SCHEMA, new byte[] {0, 1}), new SchemaAndValue(null, 1.5), new SchemaAndValue(null, 5L), new SchemaAndValue(null, true),
                new SchemaAndValue(null, Arrays.asList(1L, "x", null)), new SchemaAndValue(Schema.STRING_SCHEMA, "quote \" slash / < & \u2028 \n \u0001 \ud83d\ude00"),
                new SchemaAndValue(DECIMAL, new BigDecimal("-0.01")), new SchemaAndValue(Schema.INT32_SCHEMA, "wrong type"))) encode(name, converter, config, v);
    }

    static void encode(String name, Converter converter, Map<String, String> config, SchemaAndValue v) throws Exception {
        ObjectNode line = line("encode", name, config);
        line.set("input", typed(v.schema(), v.value()));
        try {
            byte[] bytes = converter.fromConnectData("topic", v.schema(), v.value());
            if (bytes != null) line.put("bytes", Base64.getEncoder().encodeToString(bytes));
        } catch (RuntimeException e) {
            failed(line, e);
        }
        write(line);
    }

    static void decode(String name, Converter converter, Map<String, String> config, byte[] bytes) throws Exception {
        ObjectNode line = line("decode", name, config);
        if (bytes != null) line.put("bytes", Base64.getEncoder().encodeToString(bytes));
        try {
            SchemaAndValue v = converter.toConnectData("topic", bytes);
            line.set("output", typed(v.schema(), v.value()));
        } catch (RuntimeException e) {
            failed(line, e);
        }
        write(line);
    }

    static ObjectNode line(String kind, String name, Map<String, String> config) {
        ObjectNode line = JSON.createObjectNode();
        line.put("kind", kind).put("class", name);
        line.set("config", JSON.valueToTree(config));
        return line;
    }

    static void converters() throws Exception {
        for (Map<String, String> config : Arrays.asList(options(), options("schemas.enable", "false"), options("decimal.format", "NUMERIC"),
                options("schemas.enable", "false", "replace.null.with.default", "false"), options("replace.null.with.default", "false"))) {
            JsonConverter c = new JsonConverter();
            c.configure(config, false);
            encode("org.apache.kafka.connect.json.JsonConverter", c, config);
            for (String text : new String[] {
                    "{\"schema\":{\"type\":\"string\",\"optional\":false},\"payload\":\"x\"}", "{\"schema\":null,\"payload\":{\"a\":1}}", "{\"payload\":1}",
                    "{\"schema\":{\"type\":\"int32\"},\"payload\":5}", "{\"schema\":{\"type\":\"int32\",\"optional\":true},\"payload\":null}",
                    "{\"schema\":{\"type\":\"int32\"},\"payload\":null}", "{\"schema\":{\"type\":\"int32\",\"default\":3},\"payload\":null}",
                    "{\"schema\":{\"type\":\"nonsense\"},\"payload\":null}", "{\"schema\":{\"type\":\"struct\",\"fields\":[{\"field\":\"a\",\"type\":\"int64\"},"
                            + "{\"field\":\"b\",\"type\":\"string\",\"optional\":true,\"default\":\"z\"}],\"name\":\"S\",\"version\":3,\"doc\":\"d\",\"parameters\":{\"x\":\"y\"}},\"payload\":{\"a\":1}}",
                    "{\"schema\":{\"type\":\"array\",\"items\":{\"type\":\"float\"}},\"payload\":[1,2.5]}",
                    "{\"schema\":{\"type\":\"map\",\"keys\":{\"type\":\"string\"},\"values\":{\"type\":\"double\"}},\"payload\":{\"a\":1.25}}",
                    "{\"schema\":{\"type\":\"map\",\"keys\":{\"type\":\"int32\"},\"values\":{\"type\":\"boolean\"}},\"payload\":[[1,true]]}",
                    "{\"schema\":{\"type\":\"bytes\"},\"payload\":\"AAE=\"}", "{\"schema\":{\"type\":\"bytes\",\"name\":\"org.apache.kafka.connect.data.Decimal\",\"parameters\":{\"scale\":\"2\"}},\"payload\":\"BOI=\"}",
                    "{\"schema\":{\"type\":\"bytes\",\"name\":\"org.apache.kafka.connect.data.Decimal\",\"parameters\":{\"scale\":\"2\"}},\"payload\":12.5}",
                    "{\"schema\":{\"type\":\"int64\",\"name\":\"org.apache.kafka.connect.data.Timestamp\",\"version\":1},\"payload\":1767323045678}",
                    "{\"schema\":{\"type\":\"int32\",\"name\":\"org.apache.kafka.connect.data.Date\",\"version\":1},\"payload\":20455}",
                    "{\"schema\":{\"type\":\"int32\",\"name\":\"org.apache.kafka.connect.data.Time\",\"version\":1},\"payload\":1000}",
                    "{\"a\":1,\"b\":[1.5,null,{\"c\":true}],\"d\":\"x\"}", "[]", "5", "5.0", "1e3", "-0", "true", "null", "\"x\"", "", "{", "{\"a\":1}x", "12345678901234567890", "nonsense"})
                decode("org.apache.kafka.connect.json.JsonConverter", c, config, text.getBytes(StandardCharsets.UTF_8));
            decode("org.apache.kafka.connect.json.JsonConverter", c, config, null);
        }
        for (String type : new String[] {"Short", "Integer", "Long", "Float", "Double", "Boolean", "ByteArray"}) {
            String name = "org.apache.kafka.connect.converters." + type + "Converter";
            Converter c = (Converter) Class.forName(name).getDeclaredConstructor().newInstance();
            c.configure(options(), false);
            encode(name, c, options());
            for (byte[] bytes : new byte[][] {{}, {0}, {1}, {1, 2}, {1, 2, 3, 4}, {64, 9, 33, -5, 84, 68, 45, 24}, null}) decode(name, c, options(), bytes);
        }
        String name = "org.apache.kafka.connect.storage.StringConverter";
        Converter string = (Converter) Class.forName(name).getDeclaredConstructor().newInstance();
        string.configure(options(), false);
        encode(name, string, options());
        for (byte[] bytes : new byte[][] {{}, "Zoë".getBytes(StandardCharsets.UTF_8), null}) decode(name, string, options(), bytes);
        headers();
    }

    static void headers() throws Exception {
        HeaderConverter c = new SimpleHeaderConverter();
        String name = "org.apache.kafka.connect.storage.SimpleHeaderConverter";
        for (String text : new String[] {"5", "-128", "128", "300", "-40000", "3000000000", "99999999999999999999", "1.5", "-0.1", "0.1", "3.4e39", "1e3", "1e400", "007", "+5", "1.0", "1.", ".5",
                "true", "false", "TRUE", "True", "null", "NULL", "", " ", " 5", "5 ", "x", "\"q\"", "\"a\\\"b\"", "'a'", "[1,2]", "[1, 300]", "[1,\"a\"]", "[]", "[1,]", "[ ]", "[1,2", "[null]", "[1.5,2]",
                "{}", "{\"a\":1}", "{\"a\":1,\"b\":300}", "{\"a\":\"x\",\"b\":1}", "{a:1}", "{1:2}", "{\"a\":}", "{\"a\":{\"b\":[1]}}", "{\"a\"", "[[1],[2]]", "2026-01-02", "2026-13-02", "2026-01-02T03:04:05.678Z",
                "2026-01-02T03:04:05.678+0100", "2026-01-02T03:04:05Z", "03:04:05.678Z", "03:04:05", "NaN", "Infinity", "1,2", "a b", "0x10", "1_000", "é", "[\"2026-01-02\"]", "[true,false]", "[a,b]"}) {
            ObjectNode line = line("decode", name, options());
            line.put("bytes", Base64.getEncoder().encodeToString(text.getBytes(StandardCharsets.UTF_8)));
            try {
                SchemaAndValue v = c.toConnectHeader("topic", "h", text.getBytes(StandardCharsets.UTF_8));
                line.set("output", typed(v.schema(), v.value()));
            } catch (RuntimeException e) {
                failed(line, e);
            }
            write(line);
        }
        List<SchemaAndValue> all = new ArrayList<>(values());
        all.add(new SchemaAndValue(Schema.FLOAT32_SCHEMA, 1e10f));
        all.add(new SchemaAndValue(Schema.FLOAT64_SCHEMA, 1e10));
        all.add(new SchemaAndValue(Schema.FLOAT64_SCHEMA, 100.0));
        all.add(new SchemaAndValue(Schema.BYTES_SCHEMA, new byte[] {1, 2, 3}));
        all.add(new SchemaAndValue(null, Arrays.asList("a", 1L, null, Arrays.asList(true), new byte[] {1})));
        all.add(new SchemaAndValue(null, new TreeMap<>(Map.of("a", 1L, "b", "q\"uote"))));
        all.add(new SchemaAndValue(org.apache.kafka.connect.data.Date.SCHEMA, new Date(20455L * 86400000L)));
        all.add(new SchemaAndValue(Time.SCHEMA, new Date(11045678L)));
        all.add(new SchemaAndValue(DECIMAL, new BigDecimal("10.50")));
        for (SchemaAndValue v : all) {
            ObjectNode line = line("encode", name, options());
            line.set("input", typed(v.schema(), v.value()));
            try {
                byte[] bytes = c.fromConnectHeader("topic", "h", v.schema(), v.value());
                if (bytes != null) line.put("bytes", Base64.getEncoder().encodeToString(bytes));
            } catch (RuntimeException e) {
                failed(line, e);
            }
            write(line);
        }
    }

    // Transformations

    @SuppressWarnings({"unchecked", "rawtypes"})
    static void transform(String name, String... pairs) throws Exception {
        Map<String, String> config = options(pairs);
        for (String part : new String[] {"$Value", "$Key", ""}) {
            Class<?> type;
            try {
                type = Class.forName("org.apache.kafka.connect.transforms." + name + part);
            } catch (ClassNotFoundException e) {
                continue;
            }
            if (java.lang.reflect.Modifier.isAbstract(type.getModifiers())) continue;
            int i = 0;
            for (ConnectRecord<?> r : records()) {
                if (part.equals("$Key") && i++ % 12 != 0) continue; // the other records all have the same key
                Transformation t = (Transformation) type.getDeclaredConstructor().newInstance();
                ObjectNode line = line("transform", type.getName(), config);
                line.set("input", dumpRecord(r));
                try {
                    t.configure(config);
                    ConnectRecord<?> result = t.apply(r);
                    if (result != null) line.set("output", dumpRecord(result));
                } catch (RuntimeException e) {
                    failed(line, e);
                }
                write(line);
            }
        }
    }

    static void transforms() throws Exception {
        for (String type : new String[] {"int8", "int16", "int32", "int64", "float32", "float64", "boolean", "string"}) {
            transform("Cast", "spec", type);
            transform("Cast", "spec", "id:" + type + ",f64:" + type + ",ok:" + type + ",name:" + type);
            transform("Cast", "spec", "i8:" + type + ",at:" + type + ",data:" + type + ",price:" + type, "replace.null.with.default", "false");
            transform("Cast", "spec", "text:" + type + ",i64:" + type + ",f32:" + type);
        }
        transform("Cast", "spec", "missing:int8");
        transform("Cast", "spec", "tags:string");
        transform("Cast", "spec", "id:nonsense");
        transform("Cast", "spec", "inner:string");
        transform("Cast", "spec", "");
        transform("DropHeaders", "headers", "h");
        transform("DropHeaders", "headers", "n,x");
        transform("ExtractField", "field", "id");
        transform("ExtractField", "field", "name");
        transform("ExtractField", "field", "name", "replace.null.with.default", "false");
        transform("ExtractField", "field", "missing");
        transform("ExtractField", "field", "inner.c");
        transform("ExtractField", "field", "inner.c", "field.syntax.version", "V2");
        transform("ExtractField", "field", "inner.`d.e`", "field.syntax.version", "V2");
        transform("ExtractField", "field", "inner.missing.x", "field.syntax.version", "V2");
        transform("Filter");
        transform("Flatten");
        transform("Flatten", "delimiter", "_");
        transform("HeaderFrom", "fields", "id,name", "headers", "a,b", "operation", "move");
        transform("HeaderFrom", "fields", "id,missing", "headers", "a,b", "operation", "copy");
        transform("HeaderFrom", "fields", "id,name", "headers", "a", "operation", "copy");
        transform("HeaderFrom", "fields", "name", "headers", "h", "operation", "copy", "replace.null.with.default", "false");
        transform("HoistField", "field", "f");
        transform("InsertField", "topic.field", "t", "partition.field", "p!", "offset.field", "o?", "timestamp.field", "ts", "static.field", "s", "static.value", "v");
        transform("InsertField", "static.field", "s!", "static.value", "v");
        transform("InsertField", "topic.field", "id");
        transform("InsertField", "timestamp.field", "ts!");
        transform("InsertField", "static.field", "s");
        transform("InsertField");
        transform("InsertHeader", "header", "x", "value.literal", "5");
        transform("InsertHeader", "header", "h", "value.literal", "text");
        transform("MaskField", "fields", "id,name,ok,f64,tags,missing");
        transform("MaskField", "fields", "name,i8,i16,i64,f32,price,data,day,clock,at,counts");
        transform("MaskField", "fields", "name", "replacement", "xxx");
        transform("MaskField", "fields", "id", "replacement", "12");
        transform("MaskField", "fields", "id", "replacement", "xxx");
        transform("MaskField", "fields", "price,f64", "replacement", "1.5");
        transform("MaskField", "fields", "ok", "replacement", "true");
        transform("MaskField", "fields", "inner");
        transform("RegexRouter", "regex", "shop\\.(.*)", "replacement", "$1-new");
        transform("RegexRouter", "regex", "shop", "replacement", "x");
        transform("RegexRouter", "regex", "(?<a>.*)\\.(?<b>.*)", "replacement", "${b}.${a}");
        transform("RegexRouter", "regex", "(?!x).*", "replacement", "all");
        transform("RegexRouter", "regex", "(", "replacement", "all");
        transform("ReplaceField", "include", "id,name");
        transform("ReplaceField", "exclude", "id,name,missing");
        transform("ReplaceField", "renames", "id:key,name:title");
        transform("ReplaceField", "include", "id", "renames", "id:key");
        transform("ReplaceField", "include", "id,name", "exclude", "name", "replace.null.with.default", "false");
        transform("ReplaceField", "renames", "id");
        transform("SetSchemaMetadata", "schema.name", "New", "schema.version", "7");
        transform("SetSchemaMetadata", "schema.name", "New");
        transform("SetSchemaMetadata", "schema.version", "7");
        transform("SetSchemaMetadata");
        for (String type : new String[] {"string", "unix", "Date", "Time", "Timestamp"}) {
            transform("TimestampConverter", "target.type", type, "format", "yyyy-MM-dd'T'HH:mm:ss.SSSXXX");
            transform("TimestampConverter", "target.type", type, "field", "at", "format", "yyyy-MM-dd HH:mm");
            transform("TimestampConverter", "target.type", type, "field", "day", "format", "EEE, d MMM yy");
            transform("TimestampConverter", "target.type", type, "field", "clock", "format", "h:mm a");
            transform("TimestampConverter", "target.type", type, "field", "text", "format", "yyyy-MM-dd");
            transform("TimestampConverter", "target.type", type, "field", "i64", "format", "yyyy", "unix.precision", "seconds");
            transform("TimestampConverter", "target.type", type);
        }
        transform("TimestampConverter", "target.type", "string", "field", "missing", "format", "yyyy");
        transform("TimestampConverter", "target.type", "string", "field", "at", "format", "yy y M MMMM d D w u EEEE k K h S ss a z Z X XXX 'o''clock'");
        transform("TimestampConverter", "target.type", "unix", "field", "text", "format", "yy-M-d");
        transform("TimestampConverter", "target.type", "unix", "field", "text", "format", "yyyy-MM");
        transform("TimestampConverter", "target.type", "unix", "field", "text", "format", "yyyy-D");
        transform("TimestampConverter", "target.type", "unix", "field", "text", "format", "yyyy/MM/dd");
        transform("TimestampConverter", "target.type", "unix", "field", "text", "format", "yyMM");
        transform("TimestampConverter", "target.type", "unix", "field", "at", "unix.precision", "microseconds");
        transform("TimestampConverter", "target.type", "unix", "field", "at", "unix.precision", "nanoseconds");
        transform("TimestampConverter", "target.type", "nonsense");
        transform("TimestampRouter");
        transform("TimestampRouter", "topic.format", "${timestamp}_${topic}", "timestamp.format", "yyyy-MM-dd-HH");
        transform("ValueToKey", "fields", "id,name");
        transform("ValueToKey", "fields", "missing");
        transform("ValueToKey", "fields", "name", "replace.null.with.default", "false");
    }
}
