import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.math.BigDecimal;
import java.math.MathContext;
import java.math.RoundingMode;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.DecoderFactory;

/** For each three lines, with a writer's schema, a reader's schema and data in base64, prints what the reader gets, or an error. */
public class Resolve {
    public static void main(String[] args) throws Exception {
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        var json = new ObjectMapper();
        var model = new GenericData().setFastReaderEnabled(false); // the fast one fails where an array has become nullable
        for (String line; (line = in.readLine()) != null; ) {
            String readerText = in.readLine();
            byte[] data = Base64.getDecoder().decode(in.readLine());
            try {
                Schema writer = new Schema.Parser().parse(withoutDefaults(json.readTree(line)).toString());
                Schema reader = new Schema.Parser().parse(readerText);
                Object value = new GenericDatumReader<>(writer, reader, model).read(null, DecoderFactory.get().binaryDecoder(data, null));
                out.println(json.writeValueAsString(plain(reader, value)));
            } catch (RuntimeException e) {
                out.println(e.toString().replace('\n', ' '));
            }
        }
    }

    /** A writer's defaults play no part in reading, but the library rejects one whose record gets other names from the reader's aliases. */
    static JsonNode withoutDefaults(JsonNode type) {
        type.path("fields").forEach(field -> ((ObjectNode) field).remove("default"));
        type.forEach(Resolve::withoutDefaults);
        return type;
    }

    static Object plain(Schema schema, Object value) {
        if (value == null) {
            return null;
        }
        var object = new HashMap<String, Object>();
        switch (schema.getType()) {
            case RECORD:
                schema.getFields().forEach(f -> object.put(f.name(), plain(f.schema(), ((GenericRecord) value).get(f.pos()))));
                return object;
            case MAP:
                ((Map<?, ?>) value).forEach((key, item) -> object.put(key.toString(), plain(schema.getValueType(), item)));
                return object;
            case ARRAY:
                var list = new ArrayList<Object>();
                ((List<?>) value).forEach(item -> list.add(plain(schema.getElementType(), item)));
                return list;
            case UNION:
                int branch = GenericData.get().resolveUnion(schema, value);
                Object inner = plain(schema.getTypes().get(branch), value);
                return schema.isNullable() ? inner : Map.of("branch", branch, "value", inner);
            case BYTES:
                ByteBuffer buffer = ((ByteBuffer) value).duplicate();
                byte[] bytes = new byte[buffer.remaining()];
                buffer.get(bytes);
                return bytes;
            case FLOAT:
                return shortest((Float) value, n -> Float.parseFloat(n.toString()) == (Float) value);
            case DOUBLE:
                return shortest((Double) value, n -> Double.parseDouble(n.toString()) == (Double) value);
            case STRING, ENUM:
                return value.toString();
            default:
                return value;
        }
    }

    /** Before Java 19, toString can give more digits than a number needs. */
    static BigDecimal shortest(double number, Predicate<BigDecimal> isSame) {
        for (int digits = 1; ; digits++) {
            BigDecimal rounded = new BigDecimal(number).round(new MathContext(digits, RoundingMode.HALF_EVEN));
            if (isSame.test(rounded)) {
                return rounded;
            }
        }
    }
}
