import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Transactions of one record of `bytes` bytes. A producer begins the next one when the last one is committed.
 * <pre>
 * run SECONDS PRODUCERS   answers with the number of transactions, and the seconds that they took
 * </pre>
 */
final class Transactions implements Clients.Load {
    final Target target;
    final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
    final AtomicInteger begun = new AtomicInteger();

    Transactions(Target target) {
        this.target = target;
    }

    @Override
    public List<?> ask(String verb, List<String> words) throws Exception {
        double seconds = Double.parseDouble(words.get(0));
        int count = Integer.parseInt(words.get(1));
        while (producers.size() > count) producers.remove(count).close();
        while (producers.size() < count) {
            var producer = target.producer(Map.of("transactional.id", target.topic + "-" + producers.size()));
            producer.initTransactions();
            producers.add(producer);
        }
        int before = begun.get();
        long begin = System.nanoTime();
        List<Future<Object>> running = producers.stream().map(producer -> Clients.inBackground(() -> {
            do transact(producer); while (Clients.secondsSince(begin) < seconds);
            return null;
        })).toList();
        for (var each : running) each.get();
        return List.of(begun.get() - before, Clients.secondsSince(begin));
    }

    void transact(KafkaProducer<byte[], byte[]> producer) {
        int number = begun.getAndIncrement();
        byte[] value = ByteBuffer.allocate(target.number("bytes")).putInt(number).array();
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(target.topic, number % target.partitions.size(), null, value));
        // Without this, a race in the client can send EndTxn before the record, which fails with INVALID_TXN_STATE.
        producer.flush();
        producer.commitTransaction();
    }

    @Override
    public void close() {
        producers.forEach(KafkaProducer::close);
        var seen = new BitSet();
        try (var consumer = target.consumer(Map.of("isolation.level", "read_committed", "fetch.max.wait.ms", 5))) {
            for (int missing = begun.get(); missing > 0; ) {
                var records = consumer.poll(Clients.PATIENCE);
                if (records.isEmpty()) throw new IllegalStateException(missing + " transactions are missing");
                records.forEach(record -> seen.set(ByteBuffer.wrap(record.value()).getInt()));
                missing -= records.count();
            }
        }
        Clients.same("the transactions that a reader sees", seen.cardinality(), begun.get());
    }
}
