import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.*;
import java.util.*;
import org.apache.spark.sql.*;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.util.ArrayData;
import org.apache.spark.sql.catalyst.util.MapData;
import org.apache.spark.sql.types.*;

/** Answers the questions of judges.go. The arguments are the properties of a REST catalog, as NAME=VALUE. */
public class Spark {
    public static void main(String[] args) throws IOException {
        PrintStream answers = System.out;
        System.setOut(System.err);
        SparkSession spark = start(args);
        var json = new ObjectMapper();
        var questions = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = questions.readLine()) != null; ) {
            Map<String, Object> answer;
            try {
                answer = Map.of("Result", collect(query(spark, json.readTree(line))));
            } catch (Exception e) {
                var trace = new StringWriter();
                e.printStackTrace(new PrintWriter(trace));
                answer = Map.of("Error", trace.toString());
            }
            answers.write(json.writeValueAsBytes(answer));
            answers.println();
        }
    }

    static SparkSession start(String[] properties) {
        var builder = SparkSession.builder().master("local[1]")
            .config("spark.ui.enabled", "false")
            .config("spark.log.level", "WARN")
            .config("spark.driver.bindAddress", "127.0.0.1")
            .config("spark.sql.shuffle.partitions", "1")
            .config("spark.sql.codegen.wholeStage", "false")
            .config("spark.sql.session.timeZone", "UTC")
            .config("spark.sql.extensions", "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions");
        // Tables in directories go through default_iceberg, which would otherwise need Hive.
        for (String catalog : List.of("lake", "default_iceberg")) {
            builder.config("spark.sql.catalog." + catalog, "org.apache.iceberg.spark.SparkCatalog");
            builder.config("spark.sql.catalog." + catalog + ".cache-enabled", "false");
        }
        builder.config("spark.sql.catalog.default_iceberg.type", "hadoop");
        builder.config("spark.sql.catalog.default_iceberg.warehouse", new File("unused").getAbsolutePath());
        builder.config("spark.sql.defaultCatalog", properties.length > 0 ? "lake" : "default_iceberg");
        for (String property : properties) {
            String[] pair = property.split("=", 2);
            builder.config("spark.sql.catalog.lake." + pair[0], pair[1]);
        }
        return builder.getOrCreate();
    }

    static Dataset<Row> query(SparkSession spark, JsonNode question) {
        String code = question.get("Code").asText();
        if (!code.isEmpty()) return spark.sql(code);
        var reader = spark.read().format("iceberg");
        long snapshot = question.get("Snapshot").asLong();
        if (snapshot != 0) reader.option("versionAsOf", snapshot);
        String directory = question.get("Directory").asText();
        Dataset<Row> rows = reader.load(directory.isEmpty() ? "lake." + question.get("Name").asText() : directory);
        String filter = question.get("Filter").asText();
        if (!filter.isEmpty()) rows = rows.where(filter);
        String expressions = question.get("Select").asText();
        if (!expressions.isEmpty()) return rows.selectExpr(expressions.split(", "));
        var columns = new ArrayList<String>();
        question.get("Columns").forEach(name -> columns.add("`" + name.asText().replace("`", "``") + "`"));
        return columns.isEmpty() ? rows : rows.selectExpr(columns.toArray(String[]::new));
    }

    /** Uses Spark's internal rows, in which dates and times are plain numbers. */
    static List<Object> collect(Dataset<Row> rows) {
        var list = new ArrayList<Object>(List.of("list"));
        for (InternalRow row : rows.queryExecution().executedPlan().executeCollect()) list.add(encode(row, rows.schema()));
        return list;
    }

    static Object encode(Object value, DataType type) {
        if (value == null || value instanceof Boolean) return value;
        if (value instanceof Float || value instanceof Double) {
            return List.of("float", Double.doubleToLongBits(((Number) value).doubleValue()));
        }
        if (value instanceof Number) return value;
        if (value instanceof Decimal number) return List.of("decimal", number.toJavaBigDecimal().toPlainString());
        if (value instanceof byte[] bytes) return List.of("bytes", HexFormat.of().formatHex(bytes));
        if (value instanceof ArrayData array) {
            var list = new ArrayList<Object>(List.of("list"));
            for (int i = 0; i < array.numElements(); i++) list.add(element(array, i, ((ArrayType) type).elementType()));
            return list;
        }
        if (value instanceof MapData map) {
            var list = new ArrayList<Object>(List.of("map"));
            for (int i = 0; i < map.numElements(); i++) {
                list.add(element(map.keyArray(), i, ((MapType) type).keyType()));
                list.add(element(map.valueArray(), i, ((MapType) type).valueType()));
            }
            return list;
        }
        if (value instanceof InternalRow row) {
            var fields = new HashMap<String, Object>();
            int i = 0;
            for (StructField field : ((StructType) type).fields()) {
                fields.put(field.name(), encode(row.get(i++, field.dataType()), field.dataType()));
            }
            return fields;
        }
        return value.toString();
    }

    static Object element(ArrayData array, int i, DataType type) {
        return encode(array.get(i, type), type);
    }
}
