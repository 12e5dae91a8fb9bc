package recording;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;

/** Random inputs: records with one of three keys or none, null values, late records, jumps in time, and idle periods. */
final class Input {
  private static final int STEPS = 60;

  /** A record to send to a topic. If topic is null, the step advances the wall clock by ts milliseconds instead. */
  record Step(String topic, String key, String value, long ts) {}

  static List<Step> steps(Topologies.Named t, int seed) {
    Random random = new Random(seed * 1000L + t.name().hashCode());
    List<Step> steps = new ArrayList<>();
    long now = 0;
    for (int i = 0; i < STEPS; i++) {
      if (random.nextInt(t.name().contains("wall") ? 6 : 40) == 0) {
        steps.add(new Step(null, null, null, 1 + random.nextInt(40)));
        continue;
      }
      String topic = t.inputs().get(random.nextInt(t.inputs().size()));
      // In Java, a left join with a grace period fails for null keys, because its buffer rejects them.
      String key = random.nextInt(25) == 0 && !t.name().contains("-grace") ? null : String.valueOf("abc".charAt(random.nextInt(3)));
      String value = random.nextInt(8) == 0 ? null : (topic.equals("R") ? "r" : "l") + i;
      now += random.nextInt(7) + (random.nextInt(15) == 0 ? 60 : 0);
      long ts = random.nextInt(4) == 0 ? Math.max(0, now - random.nextInt(40)) : now;
      steps.add(new Step(topic, key, value, ts));
    }
    return steps;
  }

  private Input() {}
}
