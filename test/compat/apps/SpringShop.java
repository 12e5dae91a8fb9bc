package shop;

import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.BackOff;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.util.backoff.FixedBackOff;

/** Three services whose records are numbers. The first argument selects one. */
public class SpringShop {
    public static void main(String[] args) {
        Map<String, Class<?>> services = Map.of("billing", Billing.class, "mail", Mail.class, "archive", Archive.class);
        SpringApplication.run(services.get(args[0]), args);
    }

    /** Copies orders in transactions, and rolls every twentieth back once. */
    @EnableAutoConfiguration
    public static class Billing {
        @Autowired KafkaTemplate<String, String> kafka;
        final Set<String> failed = ConcurrentHashMap.newKeySet();

        @KafkaListener(topics = "orders")
        public void bill(String order) {
            kafka.send("payments", order).join();
            if (Integer.parseInt(order) % 20 == 0 && failed.add(order)) {
                throw new IllegalStateException("roll back");
            }
        }
    }

    /** Always fails for every tenth payment, which ends as a dead letter. */
    @EnableAutoConfiguration
    @EnableScheduling
    public static class Mail {
        @Autowired KafkaTemplate<String, String> kafka;

        @RetryableTopic(attempts = "3", backOff = @BackOff(delay = 200, multiplier = 2))
        @KafkaListener(topics = "payments", groupId = "mail")
        public void mail(String payment) {
            if (Integer.parseInt(payment) % 10 == 0) {
                throw new IllegalStateException("no address");
            }
            kafka.send("receipts", payment).join();
        }
    }

    /** Always fails for the receipts that end in 5, which become dead letters without retry topics. */
    @EnableAutoConfiguration
    public static class Archive {
        @Bean
        static DefaultErrorHandler errorHandler(KafkaTemplate<?, ?> kafka) {
            return new DefaultErrorHandler(new DeadLetterPublishingRecoverer(kafka), new FixedBackOff(0, 0));
        }

        @KafkaListener(topics = "receipts", groupId = "archive")
        public void archive(String receipt) {
            if (receipt.endsWith("5")) {
                throw new IllegalStateException("no folder");
            }
        }
    }
}
