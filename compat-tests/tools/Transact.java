import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.message.ProduceRequestData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.SimpleRecord;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Utils;

import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Transactions for the tools to look at. A RECORD is TOPIC:PARTITION=VALUE; the last two words are --bootstrap-server ADDRESS.
 * <pre>
 * commit|abort ID RECORD…         returns when the markers are written
 * open ID RECORD…                 the producer goes away without a word
 * hang PRODUCER:EPOCH RECORD…     writes that no coordinator knows of, 100 minutes old. The broker at ADDRESS must lead, and have
 *                                 transaction.partition.verification.enable=false
 * </pre>
 */
public final class Transact {
    /** A later version would add the partition to a transaction. */
    private static final short PRODUCE_VERSION = 11;

    private Transact() {
    }

    public static void main(String[] args) throws Exception {
        String address = args[args.length - 1];
        List<ProducerRecord<String, String>> records = List.of(args).subList(2, args.length - 2).stream()
            .map(word -> word.split("[:=]", 3))
            .map(parts -> new ProducerRecord<String, String>(parts[0], Integer.valueOf(parts[1]), null, parts[2])).toList();
        if (args[0].equals("hang")) {
            for (var record : records) send(address, uncoordinated(args[1].split(":"), record));
            return;
        }
        transact(address, args[0], args[1], records);
        if (!args[0].equals("open")) awaitMarkers(address, args[1]);
    }

    private static void transact(String address, String end, String id, List<ProducerRecord<String, String>> records) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", address, "transactional.id", id, "transaction.timeout.ms", 900_000);
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        try {
            producer.initTransactions();
            producer.beginTransaction();
            for (var record : records) producer.send(record).get();
            switch (end) {
                case "commit" -> producer.commitTransaction();
                case "abort" -> producer.abortTransaction();
                case "open" -> { }
                default -> throw new IllegalArgumentException(end);
            }
        } finally {
            // Given time, it would abort what is open.
            producer.close(Duration.ZERO);
        }
    }

    private static void awaitMarkers(String address, String id) throws Exception {
        var ended = Set.of(TransactionState.COMPLETE_COMMIT, TransactionState.COMPLETE_ABORT);
        try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", address))) {
            for (int tries = 0; !ended.contains(admin.describeTransactions(List.of(id)).description(id).get().state()); tries++) {
                if (tries == 3000) throw new IllegalStateException(id + " does not end");
                Thread.sleep(20);
            }
        }
    }

    private static ProduceRequest uncoordinated(String[] producer, ProducerRecord<String, String> record) {
        var old = new SimpleRecord(System.currentTimeMillis() - Duration.ofMinutes(100).toMillis(), Utils.utf8(record.value()));
        var batch = MemoryRecords.withTransactionalRecords(Compression.NONE, Long.parseLong(producer[0]), Short.parseShort(producer[1]), 0, old);
        var partition = new ProduceRequestData.PartitionProduceData().setIndex(record.partition()).setRecords(batch);
        var data = new ProduceRequestData().setTransactionalId("hanging").setAcks((short) -1).setTimeoutMs(60_000);
        data.topicData().add(new ProduceRequestData.TopicProduceData().setName(record.topic()).setPartitionData(List.of(partition)));
        return new ProduceRequest(data, PRODUCE_VERSION);
    }

    static void send(String address, AbstractRequest request) throws IOException {
        var header = new RequestHeader(request.apiKey(), request.version(), "transact", 1);
        byte[] frame = Utils.toArray(request.serializeWithHeader(header));
        try (Socket socket = new Socket(Utils.getHost(address), Utils.getPort(address))) {
            var out = new DataOutputStream(socket.getOutputStream());
            out.writeInt(frame.length);
            out.write(frame);
            var in = new DataInputStream(socket.getInputStream());
            AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header).errorCounts().keySet().forEach(Errors::maybeThrow);
        }
    }
}
