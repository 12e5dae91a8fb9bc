import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Locale;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.processor.StateRestoreListener;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;
import org.apache.kafka.streams.state.WindowStore;

/**
 * Kafka Streams versions of the workloads in app.go. Arguments: workload, application id, state directory, broker,
 * records per pass, threads.
 */
public final class Bench {
  record Cost(long cpu, long wall) {
    static Cost now() {
      var system = (com.sun.management.OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean();
      return new Cost(system.getProcessCpuTime(), System.nanoTime());
    }

    Cost minus(Cost before) {
      return new Cost(cpu - before.cpu, wall - before.wall);
    }
  }

  static void build(StreamsBuilder b, String load, String id, Runnable seen) {
    String in = id + "-in";
    String out = id + "-out";
    var longs = Produced.with(Serdes.String(), Serdes.Long());
    if (load.equals("restore")) {
      b.<String, String>stream(in).groupByKey().reduce((x, v) -> v, Materialized.<String, String, KeyValueStore<Bytes, byte[]>>as("st").withCachingDisabled());
      return;
    }
    KStream<String, String> s = b.stream(in);
    String table = "table";
    if (load.equals("rekey-join")) {
      table = id + "-table";
      s = s.selectKey((k, v) -> "r" + k).repartition();
    }
    s = s.peek((k, v) -> seen.run());
    Materialized<String, Long, KeyValueStore<Bytes, byte[]>> disk = Materialized.as("st");
    switch (load) {
      case "stateless" -> s.mapValues(v -> v.toUpperCase(Locale.ROOT)).to(out);
      case "count-memory" -> s.groupByKey().count(Materialized.<String, Long>as(Stores.inMemoryKeyValueStore("st")).withCachingDisabled()).toStream().to(out, longs);
      case "count-disk", "at-least-once" -> s.groupByKey().count(disk.withCachingDisabled()).toStream().to(out, longs);
      case "count-cached" -> s.groupByKey().count(disk.withCachingEnabled()).toStream().to(out, longs);
      case "count-windows" -> s.groupByKey().windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofSeconds(10)))
          .count(Materialized.<String, Long, WindowStore<Bytes, byte[]>>as("st").withCachingDisabled())
          .toStream((w, v) -> w.key()).to(out, longs);
      case "join", "rekey-join" -> {
        KTable<String, String> t = b.table(table, Materialized.<String, String, KeyValueStore<Bytes, byte[]>>as("st").withCachingDisabled());
        s.join(t, (v, row) -> v.substring(0, 40) + row).to(out);
      }
      default -> throw new IllegalArgumentException(load);
    }
  }

  /** Answers the commands that serve in app.go describes. */
  static void serve(Runnable pause, Callable<Cost> run) throws Exception {
    var commands = new BufferedReader(new InputStreamReader(System.in));
    for (String command; (command = commands.readLine()) != null; ) {
      if (command.equals("pause")) {
        pause.run();
        System.out.println("paused");
        continue;
      }
      Cost c = run.call();
      long rss = Files.readAllLines(Path.of("/proc/self/status")).stream().filter(l -> l.startsWith("VmHWM"))
          .mapToLong(l -> Long.parseLong(l.replaceAll("\\D", ""))).findFirst().orElse(0);
      System.out.println("took " + c.cpu + " " + c.wall + " " + rss);
    }
  }

  static KafkaStreams create(String load, Properties p, Runnable seen) {
    StreamsBuilder b = new StreamsBuilder();
    build(b, load, p.getProperty("application.id"), seen);
    KafkaStreams streams = new KafkaStreams(b.build(), p);
    streams.setUncaughtExceptionHandler(e -> {
      e.printStackTrace();
      Runtime.getRuntime().halt(1);
      return null;
    });
    return streams;
  }

  static void process(String load, Properties p, long n) throws Exception {
    AtomicLong count = new AtomicLong();
    var marks = new LinkedBlockingQueue<Cost>();
    KafkaStreams streams = create(load, p, () -> {
      long i = count.incrementAndGet() % n;
      if (i == n / 10 || i == 0) {
        marks.add(Cost.now());
      }
    });
    streams.start();
    serve(streams::pause, () -> {
      streams.resume();
      Cost first = marks.take();
      return marks.take().minus(first);
    });
  }

  static Cost restore(Properties p, long n) throws Exception {
    AtomicLong rows = new AtomicLong();
    CountDownLatch done = new CountDownLatch(1);
    KafkaStreams streams = create("restore", p, null);
    streams.setGlobalStateRestoreListener(new StateRestoreListener() {
      @Override
      public void onRestoreStart(TopicPartition t, String store, long from, long to) {}

      @Override
      public void onBatchRestored(TopicPartition t, String store, long end, long batch) {
        if (rows.addAndGet(batch) >= n) {
          done.countDown();
        }
      }

      @Override
      public void onRestoreEnd(TopicPartition t, String store, long total) {}
    });
    Cost begun = Cost.now();
    streams.start();
    done.await();
    // By default, the instance stays in the group, and the next pass would wait for its session to end.
    streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
    if (rows.get() != n) {
      throw new IllegalStateException("restored " + rows + " rows instead of " + n);
    }
    return Cost.now().minus(begun);
  }

  public static void main(String[] args) {
    String load = args[0];
    long n = Long.parseLong(args[4]);
    Properties p = new Properties();
    p.put("application.id", args[1]);
    p.put("state.dir", args[2]);
    p.put("bootstrap.servers", args[3]);
    p.put("num.stream.threads", args[5]);
    p.put("producer.batch.size", "1000000"); // as in franz-go
    p.put("auto.offset.reset", "earliest");
    boolean atLeastOnce = load.equals("at-least-once");
    p.put("processing.guarantee", atLeastOnce ? "at_least_once" : "exactly_once_v2");
    p.put("commit.interval.ms", atLeastOnce ? "1000" : "100"); // with transactions, the default of both libraries
    p.put("default.key.serde", "org.apache.kafka.common.serialization.Serdes$StringSerde");
    p.put("default.value.serde", "org.apache.kafka.common.serialization.Serdes$StringSerde");
    try {
      if (load.equals("restore")) {
        serve(() -> {}, () -> restore(p, n));
      } else {
        process(load, p, n);
      }
    } catch (Exception e) {
      e.printStackTrace();
      System.exit(1);
    }
    System.exit(0);
  }
}
