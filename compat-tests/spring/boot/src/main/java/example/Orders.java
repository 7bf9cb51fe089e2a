package example;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.stereotype.Component;

@Component
public class Orders {
    private final BlockingQueue<String> received = new LinkedBlockingQueue<>();

    @KafkaListener(topics = "orders", groupId = "shop")
    void receive(String order) {
        received.add(order);
    }

    public String next() throws InterruptedException {
        return received.poll(2, TimeUnit.MINUTES);
    }
}
