import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import javax.management.ObjectName;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.runtime.client.JobExecutionException;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;
import org.apache.flink.types.Row;
import org.apache.flink.util.CloseableIterator;

/**
 * Runs one SQL statement for each line of its input, and answers with one line: "ok" and the rows of a SELECT, or "error" and the
 * cause. Each job gets a MiniCluster in this process. An INSERT goes on running, and ends the process if it fails. After AWAIT,
 * it runs to its end instead, and the answer for a job that fails is "stopped" and the cause.
 * RESET ends all jobs, forgets all tables and settings, and gives free memory back to the system. COLUMNS OF a query answers
 * with the declarations of its columns.
 */
public class Runner {
    private static final Pattern SET = Pattern.compile("SET '(.*)' = '(.*)'");
    private static final String COLUMNS = "COLUMNS OF ";
    private static final String AWAIT = "AWAIT ";
    private static final List<JobClient> jobs = new CopyOnWriteArrayList<>();

    public static void main(String[] args) throws Exception {
        Configuration config = new Configuration();
        for (String name : List.of("rest.address", "rest.bind-address", "jobmanager.rpc.address", "jobmanager.bind-host",
                "taskmanager.host", "taskmanager.bind-host")) {
            config.setString(name, "127.0.0.1");
        }
        config.setString("rest.bind-port", "0");
        config.setString("restart-strategy.type", "none");
        TableEnvironment tables = TableEnvironment.create(config.clone());

        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        for (String statement; (statement = in.readLine()) != null; ) {
            try {
                if (statement.equals("RESET")) {
                    tables = TableEnvironment.create(config.clone());
                    endJobs();
                    freeMemory();
                    out.println("ok");
                } else {
                    out.println("ok " + run(tables, statement));
                }
            } catch (Exception | AssertionError e) {
                out.println((isOfJob(e) ? "stopped " : "error ") + rootCause(e).toString().replaceAll("\\s+", " "));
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
        if (statement.startsWith(COLUMNS)) {
            return tables.sqlQuery(statement.substring(COLUMNS.length())).getResolvedSchema().getColumns().stream()
                    .map(column -> "`" + column.getName() + "` " + column.getDataType().getLogicalType().asSerializableString())
                    .collect(Collectors.joining(", "));
        }
        if (statement.startsWith(AWAIT)) {
            tables.executeSql(statement.substring(AWAIT.length())).getJobClient().orElseThrow().getJobExecutionResult().get();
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
        result.getJobClient().ifPresent(Runner::watch);
        return "";
    }

    private static void watch(JobClient job) {
        jobs.add(job);
        job.getJobExecutionResult().exceptionally(failure -> {
            if (jobs.contains(job)) {
                failure.printStackTrace();
                Runtime.getRuntime().halt(1);
            }
            return null;
        });
    }

    private static void endJobs() throws Exception {
        while (!jobs.isEmpty()) {
            JobClient job = jobs.remove(0);
            CompletableFuture<?> end = job.getJobExecutionResult().exceptionally(cancellation -> null);
            job.cancel();
            end.get();
        }
        // A MiniCluster shuts down after its job, and holds its memory until then.
        for (int i = 0; i < 100 && Thread.getAllStackTraces().keySet().stream().anyMatch(t -> t.getName().contains("pekko")); i++) {
            Thread.sleep(50);
        }
    }

    private static void freeMemory() throws Exception {
        System.gc();
        Thread.sleep(200); // direct buffers are freed after a collection, in another thread
        System.gc();
        ManagementFactory.getPlatformMBeanServer().invoke(new ObjectName("com.sun.management:type=DiagnosticCommand"),
                "systemTrimNativeHeap", null, null);
    }

    private static boolean isOfJob(Throwable e) {
        return e != null && (e instanceof JobExecutionException || isOfJob(e.getCause()));
    }

    private static Throwable rootCause(Throwable e) {
        return e.getCause() == null ? e : rootCause(e.getCause());
    }
}
