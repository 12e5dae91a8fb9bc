// A Spark query that writes the committed records of a topic to files, and resumes from its checkpoint.
//
//   SparkExactlyOnce BOOTSTRAP TOPIC DIRECTORY   runs until it is killed
//
// Each micro-batch becomes one file in DIRECTORY/batches. If Spark repeats a batch, the new file replaces the old one.

import java.nio.file.*;
import org.apache.spark.api.java.function.VoidFunction2;
import org.apache.spark.sql.*;

class SparkExactlyOnce {
    public static void main(String[] args) throws Exception {
        Path directory = Path.of(args[2]).toAbsolutePath(), batches = Files.createDirectories(directory.resolve("batches"));
        SparkSession spark = SparkSession.builder().master("local[2]").config("spark.ui.enabled", false).config("spark.driver.bindAddress", "127.0.0.1")
            .config("spark.driver.host", "127.0.0.1").getOrCreate();
        VoidFunction2<Dataset<String>, Long> write = (batch, id) -> {
            Path part = directory.resolve("part");
            Files.write(part, batch.collectAsList());
            Files.move(part, batches.resolve(id.toString()), StandardCopyOption.ATOMIC_MOVE);
        };
        spark.readStream().format("kafka").option("kafka.bootstrap.servers", args[0]).option("subscribe", args[1]).option("startingOffsets", "earliest")
            .option("kafka.isolation.level", "read_committed").option("maxOffsetsPerTrigger", 1000).load()
            .selectExpr("CAST(value AS STRING)").as(Encoders.STRING())
            .writeStream().option("checkpointLocation", directory.resolve("checkpoint").toString()).foreachBatch(write).start().awaitTermination();
    }
}
