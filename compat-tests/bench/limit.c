// The least that a broker can do. For a Produce: recv, CRC-32C, pwritev, send. For a Fetch: recv, send, sendfile.
//
//     limit BROKER-PORT FILE [sync]
//
// It listens on the socket that is its standard input, and hands every other request to a broker on loopback, which advertises that socket.
// FILE is its one log, whatever topic is named. With `sync` it syncs once for all that has come, and answers afterwards.
// It believes its clients: one partition a request, one batch a Produce, Fetch from version 15 on.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/sendfile.h>
#include <sys/uio.h>
#include <unistd.h>
#ifdef __x86_64__
#include <nmmintrin.h>
#define CRC_WORD _mm_crc32_u64
#define CRC_BYTE _mm_crc32_u8
#else
#include <arm_acle.h>
#define CRC_WORD __crc32cd
#define CRC_BYTE __crc32cb
#endif

enum { PRODUCE = 0, FETCH = 1 };
enum { INPUT_BYTES = 2 << 20, TOGETHER_MAX = 64, BATCHES_MAX = 1 << 22, LANE_BYTES = 512, SILENT_MS = 60000 };

struct client {
    int socket, broker;
    // The beginning of a request.
    uint8_t *unfinished;
    size_t unfinished_bytes;
    // Answers that are not sent yet, and the part of the log that follows them.
    uint8_t out[8192], *out_end;
    off_t from, to;
    int waits_for_room;
};

static int events, log_file;
static struct sockaddr_in broker = {.sin_family = AF_INET};
// Where each batch begins, and after them where the log ends.
static struct { int64_t offset, position; } batches[BATCHES_MAX];
static size_t batch_count;
// Batches that go into the next write.
static struct iovec unwritten[TOGETHER_MAX];
static int unwritten_count;
// What LANE_BYTES zeros make of each byte of a checksum.
static uint32_t past_lane[4][256];

static void prepare_checksums(void) {
    for (int place = 0; place < 4; place++) {
        for (uint32_t byte = 0; byte < 256; byte++) {
            uint32_t crc = byte << 8 * place;
            for (int at = 0; at < LANE_BYTES; at += 8) crc = CRC_WORD(crc, 0);
            past_lane[place][byte] = crc;
        }
    }
}

static uint32_t shifted(uint32_t crc) {
    return past_lane[0][crc & 255] ^ past_lane[1][crc >> 8 & 255] ^ past_lane[2][crc >> 16 & 255] ^ past_lane[3][crc >> 24];
}

static uint64_t word(const uint8_t *at) {
    uint64_t value;
    memcpy(&value, at, 8);
    return value;
}

// In three lanes: the instruction takes three cycles, and one can begin in each.
static uint32_t crc32c(const uint8_t *at, size_t left) {
    uint64_t crc = UINT32_MAX;
    for (; left >= 3 * LANE_BYTES; at += 3 * LANE_BYTES, left -= 3 * LANE_BYTES) {
        uint64_t second = 0, third = 0;
        for (int i = 0; i < LANE_BYTES; i += 8) {
            crc = CRC_WORD(crc, word(at + i));
            second = CRC_WORD(second, word(at + LANE_BYTES + i));
            third = CRC_WORD(third, word(at + 2 * LANE_BYTES + i));
        }
        crc = shifted(shifted(crc) ^ second) ^ third;
    }
    for (; left >= 8; at += 8, left -= 8) crc = CRC_WORD(crc, word(at));
    for (; left > 0; at++, left--) crc = CRC_BYTE(crc, *at);
    return ~crc;
}

static uint64_t number(const uint8_t *at, int bytes) {
    uint64_t value = 0;
    while (bytes--) value = value << 8 | *at++;
    return value;
}

static uint32_t take_varint(uint8_t **at) {
    uint32_t value = 0;
    for (int shift = 0;; shift += 7) {
        uint8_t byte = *(*at)++;
        value |= (uint32_t)(byte & 127) << shift;
        if (byte < 128) return value;
    }
}

// Of a string (2 bytes before the flexible versions), or of an array or records (4). Null counts as empty.
static size_t take_length(uint8_t **at, int is_flexible, int bytes) {
    if (is_flexible) {
        uint32_t length = take_varint(at);
        return length ? length - 1 : 0;
    }
    *at += bytes;
    return (*at)[-bytes] == 255 ? 0 : number(*at - bytes, bytes);
}

static uint8_t *put(uint8_t *at, uint64_t value, int bytes) {
    while (bytes--) *at++ = value >> 8 * bytes;
    return at;
}

static void write_batches(void) {
    if (unwritten_count == 0) return;
    off_t position = batches[batch_count - unwritten_count].position;
    if (pwritev(log_file, unwritten, unwritten_count, position) != batches[batch_count].position - position) err(1, "write");
    unwritten_count = 0;
}

static uint8_t *produce(uint8_t *at, int version, uint8_t *out) {
    int is_flexible = version >= 9;
    at += is_flexible;
    size_t length = take_length(&at, is_flexible, 2);
    at += length + 6;  // transactional id, acks, timeout
    // The answer names topic and partition in the same bytes.
    uint8_t *named = at;
    take_length(&at, is_flexible, 4);
    length = version >= 13 ? 16 : take_length(&at, is_flexible, 2);
    at += length;
    take_length(&at, is_flexible, 4);
    at += 4;
    out = mempcpy(put(out, 0, is_flexible), named, at - named);
    length = take_length(&at, is_flexible, 4);
    if (crc32c(at + 21, length - 21) != number(at + 17, 4)) errx(1, "a batch is corrupt");
    if (batch_count + 1 == BATCHES_MAX) errx(1, "the log is full");
    int64_t offset = batches[batch_count].offset;
    put(at, offset, 8);
    batches[batch_count + 1].offset = offset + number(at + 23, 4) + 1;
    batches[batch_count + 1].position = batches[batch_count].position + length;
    batch_count++;
    unwritten[unwritten_count++] = (struct iovec){at, length};
    if (unwritten_count == TOGETHER_MAX) write_batches();
    out = put(put(put(put(out, 0, 2), offset, 8), -1, 8), 0, 8);  // error, offset, time of append, start of the log
    if (is_flexible) out = put(out, 1 << 24, 4);                  // no record errors, no message, no tags
    return put(out, 0, 4 + is_flexible);
}

static size_t batch_at(int64_t wanted, int by_position) {
    size_t low = 0, high = batch_count;
    while (low < high) {
        size_t middle = (low + high + 1) / 2;
        if ((by_position ? batches[middle].position : batches[middle].offset) <= wanted) low = middle;
        else high = middle - 1;
    }
    return low;
}

// Up to the records. What follows them is three empty lists of tags, which `send_answers` adds.
static uint8_t *fetch(struct client *client, uint8_t *at, uint8_t *out) {
    at += 1 + 21;  // tags; wait, sizes, isolation, session
    out = put(put(out, 0, 7), 0, 4);  // tags, throttle time, error; no session
    if (take_length(&at, 1, 0) == 0) return put(out, 1 << 8, 2);
    out = mempcpy(put(out, 2, 1), at, 16 + 1 + 4);  // topic, partition
    at += 16 + 1 + 4 + 4;
    client->from = batches[batch_at(number(at, 8), 0)].position;
    client->to = batches[batch_at(client->from + number(at + 20, 4), 1)].position;
    int64_t end = batches[batch_count].offset;
    out = put(put(put(put(out, 0, 2), end, 8), end, 8), 0, 8);  // error, high watermark, last stable offset, start of the log
    out = put(put(out, 0, 1), -1, 4);                           // no aborted transactions, no other replica
    size_t length = client->to - client->from + 1;
    for (; length >= 128; length >>= 7) *out++ = length | 128;
    *out++ = length;
    return client->to == client->from ? put(out, 0, 3) : out;
}

static uint8_t *hand_on(struct client *client, uint8_t *frame, size_t length, uint8_t *out) {
    if (!client->broker) {
        client->broker = socket(AF_INET, SOCK_STREAM, 0);
        if (connect(client->broker, (struct sockaddr *)&broker, sizeof broker)) err(1, "connect");
    }
    if (send(client->broker, frame, length, 0) < 0 || recv(client->broker, out, 4, MSG_WAITALL) != 4) err(1, "the broker");
    ssize_t answer = number(out, 4);
    if (out + 4 + answer > client->out + sizeof client->out) errx(1, "the broker's answer is too long");
    if (recv(client->broker, out + 4, answer, MSG_WAITALL) != answer) err(1, "the broker");
    return out + 4 + answer;
}

static void answer(struct client *client, uint8_t *frame, size_t length) {
    int key = number(frame + 4, 2), version = number(frame + 6, 2);
    uint8_t *begin = client->out_end, *body = frame + 12;
    if (client->from < client->to || begin > client->out + sizeof client->out / 2) errx(1, "a client does not wait for its answers");
    if (key != PRODUCE && key != FETCH) {
        client->out_end = hand_on(client, frame, length, begin);
        return;
    }
    size_t id_bytes = take_length(&body, 0, 2);
    uint8_t *out = mempcpy(begin + 4, frame + 8, 4);
    client->out_end = key == PRODUCE ? produce(body + id_bytes, version, out) : fetch(client, body + id_bytes, out);
    put(begin, client->out_end - begin - 4 + (client->from < client->to ? client->to - client->from + 3 : 0), 4);
}

// Whether the client is still there. Clients share a buffer, which stays in the processor's cache.
static int receive(struct client *client) {
    static uint8_t input[INPUT_BYTES];
    size_t length = client->unfinished_bytes;
    if (length) memcpy(input, client->unfinished, length);
    ssize_t got = recv(client->socket, input + length, sizeof input - length, 0);
    if (got <= 0) return got < 0 && errno == EAGAIN;
    uint8_t *at = input, *end = input + length + got;
    for (; end - at >= 4 && (size_t)(end - at) >= (length = 4 + number(at, 4)); at += length) answer(client, at, length);
    write_batches();
    free(client->unfinished);
    client->unfinished_bytes = end - at;
    client->unfinished = end > at ? memcpy(malloc(end - at), at, end - at) : NULL;
    return 1;
}

static void send_answers(struct client *client) {
    for (;;) {
        int has_records = client->from < client->to;
        size_t length = client->out_end - client->out;
        if (length) {
            ssize_t sent = send(client->socket, client->out, length, has_records ? MSG_MORE : 0);
            if (sent < 0) break;
            memmove(client->out, client->out + sent, length - sent);
            client->out_end -= sent;
        } else if (!has_records || sendfile(client->socket, log_file, &client->from, client->to - client->from) < 0) {
            break;
        } else if (client->from == client->to) {
            client->out_end = put(client->out, 0, 3);
        }
    }
    int waits_for_room = client->out_end > client->out || client->from < client->to;
    if (waits_for_room != client->waits_for_room) {
        client->waits_for_room = waits_for_room;
        epoll_ctl(events, EPOLL_CTL_MOD, client->socket, &(struct epoll_event){waits_for_room ? EPOLLOUT : EPOLLIN, {client}});
    }
}

static void welcome(void) {
    struct client *client = calloc(1, sizeof *client);
    if (!client || (client->socket = accept4(STDIN_FILENO, NULL, NULL, SOCK_NONBLOCK)) < 0) err(1, "accept");
    client->out_end = client->out;
    setsockopt(client->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    // As both brokers have it. With a buffer that the system sizes, many consumers cost more.
    setsockopt(client->socket, SOL_SOCKET, SO_SNDBUF, &(int){102400}, sizeof(int));
    epoll_ctl(events, EPOLL_CTL_ADD, client->socket, &(struct epoll_event){EPOLLIN, {client}});
}

static void forget(struct client *client) {
    close(client->socket);
    if (client->broker) close(client->broker);
    free(client->unfinished);
    free(client);
}

int main(int count, char **arguments) {
    if (count < 3) errx(2, "limit BROKER-PORT FILE [sync]");
    int syncs = count > 3;
    broker.sin_port = htons(atoi(arguments[1]));
    broker.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if ((log_file = open(arguments[2], O_RDWR | O_CREAT | O_EXCL, 0644)) < 0) err(1, "%s", arguments[2]);
    signal(SIGPIPE, SIG_IGN);
    prepare_checksums();
    events = epoll_create1(0);
    struct epoll_event ready[TOGETHER_MAX] = {{EPOLLIN, {NULL}}};
    epoll_ctl(events, EPOLL_CTL_ADD, STDIN_FILENO, ready);
    // Ends by itself when nobody wants anything.
    while ((count = epoll_wait(events, ready, TOGETHER_MAX, SILENT_MS)) > 0) {
        size_t synced = batch_count;
        for (int at = 0; at < count; at++) {
            struct client *client = ready[at].data.ptr;
            if (!client) {
                welcome();
            } else if (ready[at].events & (EPOLLERR | EPOLLHUP) || (!client->waits_for_room && !receive(client))) {
                forget(client);
                ready[at].data.ptr = NULL;
            } else if (!syncs) {
                send_answers(client);
            }
        }
        if (syncs && batch_count > synced && fdatasync(log_file)) err(1, "sync");
        for (int at = 0; syncs && at < count; at++) {
            if (ready[at].data.ptr) send_answers(ready[at].data.ptr);
        }
    }
    return 0;
}
