package shop;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.kafka.annotation.BackOff;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.scheduling.annotation.EnableScheduling;

/** Two services whose records are numbers. The first argument selects one. */
public class SpringShop {
    public static void main(String[] args) {
        SpringApplication.run(args[0].equals("billing") ? Billing.class : Mail.class, args);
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
}
