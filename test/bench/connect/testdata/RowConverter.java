import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Map;
import org.apache.avro.io.BinaryDecoder;
import org.apache.avro.io.DecoderFactory;
import org.apache.kafka.connect.data.*;
import org.apache.kafka.connect.storage.Converter;

/** Decodes the Avro rows of the load "iceberg". It stands in for Confluent's converter, and does less work, as it knows the schema. */
public class RowConverter implements Converter {
    static final int HEADER = 5; // the magic byte and the schema's id
    static final Schema PRICE = Decimal.schema(2);
    static final Schema ROW = SchemaBuilder.struct()
        .field("id", Schema.INT64_SCHEMA).field("customer", Schema.INT32_SCHEMA).field("price", PRICE)
        .field("ordered", Timestamp.SCHEMA).field("status", Schema.STRING_SCHEMA).field("note", Schema.STRING_SCHEMA).build();

    private BinaryDecoder in;

    public void configure(Map<String, ?> config, boolean isKey) {}

    public byte[] fromConnectData(String topic, Schema schema, Object value) {
        throw new UnsupportedOperationException("only for sinks");
    }

    public SchemaAndValue toConnectData(String topic, byte[] value) {
        in = DecoderFactory.get().binaryDecoder(value, HEADER, value.length - HEADER, in);
        try {
            return new SchemaAndValue(ROW, new Struct(ROW)
                .put("id", in.readLong()).put("customer", in.readInt()).put("price", Decimal.toLogical(PRICE, in.readBytes(null).array()))
                .put("ordered", new java.util.Date(in.readLong())).put("status", in.readString()).put("note", in.readString()));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
