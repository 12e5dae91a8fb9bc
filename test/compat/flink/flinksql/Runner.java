import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;
import org.apache.flink.types.Row;
import org.apache.flink.util.CloseableIterator;

/**
 * Runs one SQL statement for each line of its input, and answers with one line: "ok" and the rows of a SELECT, or "error" and the
 * cause. Each job gets a MiniCluster in this process. An INSERT goes on running, and ends the process if it fails.
 */
public class Runner {
    private static final Pattern SET = Pattern.compile("SET '(.*)' = '(.*)'");

    public static void main(String[] args) throws Exception {
        Configuration config = new Configuration();
        for (String name : List.of("rest.address", "rest.bind-address", "jobmanager.rpc.address", "jobmanager.bind-host",
                "taskmanager.host", "taskmanager.bind-host")) {
            config.setString(name, "127.0.0.1");
        }
        config.setString("rest.bind-port", "0");
        config.setString("restart-strategy.type", "none");
        TableEnvironment tables = TableEnvironment.create(config);

        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        for (String statement; (statement = in.readLine()) != null; ) {
            try {
                out.println("ok " + run(tables, statement));
            } catch (Exception | AssertionError e) {
                out.println("error " + rootCause(e).toString().replaceAll("\\s+", " "));
            }
        }
        Runtime.getRuntime().halt(0);
    }

    private static String run(TableEnvironment tables, String statement) throws Exception {
        Matcher set = SET.matcher(statement);
        if (set.matches()) {
            tables.getConfig().set(set.group(1), set.group(2));
            return "";
        }
        TableResult result = tables.executeSql(statement);
        if (statement.startsWith("SELECT")) {
            List<Row> all = new ArrayList<>();
            try (CloseableIterator<Row> rows = result.collect()) {
                rows.forEachRemaining(all::add);
            }
            return all.toString();
        }
        result.getJobClient().ifPresent(job -> job.getJobExecutionResult().exceptionally(failure -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
            return null;
        }));
        return "";
    }

    private static Throwable rootCause(Throwable e) {
        return e.getCause() == null ? e : rootCause(e.getCause());
    }
}
