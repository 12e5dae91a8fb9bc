import java.util.function.Supplier;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts the image with each class of the module for Java, and runs the probe on it. */
public class Start {
    @SuppressWarnings("deprecation")
    public static void main(String[] args) throws Exception {
        DockerImageName image = DockerImageName.parse(System.getenv("IMAGE"));
        DockerImageName confluent = image.asCompatibleSubstituteFor("confluentinc/cp-kafka");

        var apache = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"));
        probe("kafka.KafkaContainer", apache, apache::getBootstrapServers);
        var platform = new ConfluentKafkaContainer(confluent);
        probe("kafka.ConfluentKafkaContainer", platform, platform::getBootstrapServers);
        var zooKeeper = new org.testcontainers.containers.KafkaContainer(confluent);
        probe("containers.KafkaContainer", zooKeeper, zooKeeper::getBootstrapServers);
        var kraft = new org.testcontainers.containers.KafkaContainer(confluent).withKraft();
        probe("containers.KafkaContainer.withKraft", kraft, kraft::getBootstrapServers);
    }

    static void probe(String name, GenericContainer<?> container, Supplier<String> address) throws Exception {
        try (container) {
            container.start();
            var created = container.execInContainer("gregor", "topic", "create", "inside");
            if (created.getExitCode() != 0) {
                throw new IllegalStateException(name + ": " + created.getStderr());
            }
            if (new ProcessBuilder(System.getenv("PROBE"), name, address.get()).inheritIO().start().waitFor() != 0) {
                throw new IllegalStateException("the probe has failed for " + name);
            }
        }
    }
}
