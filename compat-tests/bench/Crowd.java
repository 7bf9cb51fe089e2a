import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.message.InitProducerIdRequestData;
import org.apache.kafka.common.message.ProduceRequestData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.SimpleRecord;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.InitProducerIdRequest;
import org.apache.kafka.common.requests.InitProducerIdResponse;
import org.apache.kafka.common.requests.ProduceRequest;
import org.apache.kafka.common.requests.ProduceResponse;
import org.apache.kafka.common.requests.RequestHeader;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Future;

/**
 * So many `clients`, each with its own connection, producer id and partition. They take turns to send one record of
 * `bytes` bytes with acks=all. Thousands of KafkaProducers would each need a thread, and take the cores from the
 * broker. So one thread sends the requests, which Kafka's classes encode, and another one reads the responses.
 * <pre>
 * run RATE COUNT   answers with the rate that was reached, and p50 and p99 until the acknowledgement in milliseconds
 * </pre>
 */
final class Crowd implements Clients.Load {
    /** The newest version that names its topic. */
    static final short PRODUCE_VERSION = 12;

    final Target target;
    final Selector selector = Selector.open();
    final List<Client> clients = new ArrayList<>();
    final byte[] value;
    long sent;

    record Request(RequestHeader header, long sentAt) {}

    record Response(AbstractResponse body, long nanos) {}

    Crowd(Target target) throws Exception {
        this.target = target;
        value = new byte[target.number("bytes")];
        while (clients.size() < target.number("clients")) clients.add(new Client(clients.size()));
        Clients.same("producer ids", (int) clients.stream().map(client -> client.producerId).distinct().count(),
                clients.size());
    }

    @Override
    public List<?> ask(String verb, List<String> words) throws Exception {
        int rate = Integer.parseInt(words.get(0)), count = Integer.parseInt(words.get(1));
        Future<long[]> waits = Clients.inBackground(() -> acknowledgements(count));
        long begin = System.nanoTime();
        for (int index = 0; index < count; index++) {
            Clients.pace(begin, index, rate);
            clients.get((int) (sent++ % clients.size())).produce();
        }
        double seconds = Clients.secondsSince(begin);
        return Clients.paced(waits.get(), seconds);
    }

    long[] acknowledgements(int count) throws IOException {
        long[] nanos = new long[count];
        for (int index = 0; index < count; ) {
            for (Response response : responses()) {
                var topic = ((ProduceResponse) response.body).data().responses().iterator().next();
                Errors.forCode(topic.partitionResponses().get(0).errorCode()).maybeThrow();
                nanos[index++] = response.nanos;
            }
        }
        return nanos;
    }

    /** Waits for input. The result is empty if that completes no response. */
    List<Response> responses() throws IOException {
        if (selector.select(Clients.PATIENCE.toMillis()) == 0) throw new IllegalStateException("no response came");
        List<Response> responses = new ArrayList<>();
        for (var key : selector.selectedKeys()) ((Client) key.attachment()).receive(responses);
        selector.selectedKeys().clear();
        return responses;
    }

    @Override
    public void close() throws IOException {
        for (Client client : clients) client.socket.close();
        selector.close();
        target.mustHave(sent);
    }

    final class Client {
        final int index;
        final SocketChannel socket;
        final Queue<Request> inFlight = new ConcurrentLinkedQueue<>();
        final ByteBuffer input = ByteBuffer.allocate(1024);
        final long producerId;
        int requests, sequence;

        Client(int index) throws Exception {
            this.index = index;
            String[] address = target.text("bootstrap.servers").split(":");
            socket = SocketChannel.open(new InetSocketAddress(address[0], Integer.parseInt(address[1])));
            socket.setOption(StandardSocketOptions.TCP_NODELAY, true);
            socket.configureBlocking(false).register(selector, SelectionKey.OP_READ, this);
            producerId = initProducerId();
        }

        long initProducerId() throws Exception {
            for (long begin = System.nanoTime(); ; Thread.sleep(10)) {
                var request = new InitProducerIdRequestData().setTransactionalId(null).setTransactionTimeoutMs(1);
                send(new InitProducerIdRequest.Builder(request).build(ApiKeys.INIT_PRODUCER_ID.latestVersion(false)));
                List<Response> responses;
                do responses = responses(); while (responses.isEmpty());
                var response = (InitProducerIdResponse) responses.get(0).body;
                // A broker answers so while it waits for the next block of ids.
                boolean isEarly = response.error() == Errors.COORDINATOR_LOAD_IN_PROGRESS;
                if (isEarly && Clients.secondsSince(begin) < Clients.PATIENCE.toSeconds()) continue;
                response.error().maybeThrow();
                return response.data().producerId();
            }
        }

        void produce() throws IOException {
            var records = MemoryRecords.withIdempotentRecords(Compression.NONE, producerId, (short) 0, sequence++,
                    new SimpleRecord(System.currentTimeMillis(), value));
            var partition = new ProduceRequestData.PartitionProduceData()
                    .setIndex(index % target.partitions.size()).setRecords(records);
            var request = new ProduceRequestData().setAcks((short) -1).setTimeoutMs(30_000);
            var topic = new ProduceRequestData.TopicProduceData().setName(target.topic);
            request.topicData().add(topic.setPartitionData(List.of(partition)));
            send(new ProduceRequest(request, PRODUCE_VERSION));
        }

        /** A client does not wait for its last response, so a stall of the broker shows in every record it delays. */
        void send(AbstractRequest request) throws IOException {
            var header = new RequestHeader(request.apiKey(), request.version(), "client-" + index, requests++);
            ByteBuffer body = request.serializeWithHeader(header);
            ByteBuffer frame = ByteBuffer.allocate(Integer.BYTES + body.remaining()).putInt(body.remaining()).put(body);
            inFlight.add(new Request(header, System.nanoTime()));
            socket.write(frame.flip());
            if (frame.hasRemaining()) throw new IllegalStateException("the broker does not read its requests");
        }

        void receive(List<Response> responses) throws IOException {
            if (socket.read(input) < 0) throw new IllegalStateException("the broker has closed a connection");
            long now = System.nanoTime();
            input.flip();
            while (input.remaining() >= Integer.BYTES
                    && input.remaining() >= Integer.BYTES + input.getInt(input.position())) {
                byte[] frame = new byte[input.getInt()];
                input.get(frame);
                Request request = inFlight.remove();
                var body = AbstractResponse.parseResponse(ByteBuffer.wrap(frame), request.header);
                responses.add(new Response(body, now - request.sentAt));
            }
            input.compact();
        }
    }
}
