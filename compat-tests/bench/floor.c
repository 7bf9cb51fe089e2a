// The floor of scripts/bench: it only moves bytes between a file and sockets. Its standard input is a socket.
//
//     floor receive FILE    until the socket ends
//     floor send FILE       until the file ends
//     floor stream FILE     accepts a producer and then a consumer, and serves them until one disconnects
//     floor respond         accepts a client, and responds to its requests until it disconnects
//
// `receive` and `send` print the number of bytes, and the CPU seconds that they took.
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { BATCH_BYTES = 256 << 10, FETCH_BYTES = 1 << 20, REQUEST_BYTES_MAX = 4096, ACK_BYTES = 48 };

static ssize_t receive_batch(int file) {
    static char batch[BATCH_BYTES];
    ssize_t length = recv(STDIN_FILENO, batch, sizeof batch, MSG_WAITALL);
    if (length > 0 && write(file, batch, length) != length) err(1, "write");
    return length;
}

// A request or a response, with its length in front.
struct frame {
    uint32_t length;
    char body[REQUEST_BYTES_MAX];
};

static ssize_t size_of(const struct frame *frame) { return sizeof frame->length + ntohl(frame->length); }

// Returns 0 at the end of the connection. Over loopback, a small request arrives in one piece.
static int receive_frame(int peer, struct frame *frame) {
    ssize_t length = recv(peer, frame, sizeof *frame, 0);
    if (length < 0) err(1, "recv");
    if (length > 0 && length != size_of(frame)) errx(1, "received %zd bytes of %zd", length, size_of(frame));
    return length > 0;
}

static void send_frame(int peer, const struct frame *frame) {
    if (send(peer, frame, size_of(frame), 0) != size_of(frame)) err(1, "send");
}

static int accept_into(int poller) {
    int peer = accept(STDIN_FILENO, NULL, NULL);
    struct epoll_event interest = {.events = EPOLLIN, .data.fd = peer};
    if (peer < 0 || epoll_ctl(poller, EPOLL_CTL_ADD, peer, &interest) < 0) err(1, "accept");
    return peer;
}

// Makes only the system calls that a broker cannot avoid. A Produce is written to the file and acknowledged with zeros,
// and is itself the response to the next Fetch. Each client has one request in flight.
static int stream(int file) {
    static struct frame produce, fetch, ack;
    ack.length = htonl(ACK_BYTES);
    int poller = epoll_create1(0);
    int producer = accept_into(poller);
    int consumer = accept_into(poller);
    for (int has_record = 0, has_fetch = 0;;) {
        struct epoll_event ready[2];
        int count = epoll_wait(poller, ready, 2, -1);
        if (count < 0 && errno != EINTR) err(1, "epoll_wait");
        for (int at = 0; at < count; at++) {
            if (ready[at].data.fd == producer) {
                if (!receive_frame(producer, &produce)) return 0;
                if (write(file, &produce, size_of(&produce)) != size_of(&produce)) err(1, "write");
                send_frame(producer, &ack);
                has_record = 1;
            } else {
                if (!receive_frame(consumer, &fetch)) return 0;
                has_fetch = 1;
            }
        }
        if (has_record && has_fetch) {
            send_frame(consumer, &produce);
            has_record = has_fetch = 0;
        }
    }
}

// A request begins with its own length and that of its response. The client has one request in flight.
static int respond(void) {
    static uint32_t request[FETCH_BYTES / sizeof(uint32_t)];
    static char response[FETCH_BYTES];
    // Untouched pages would all be the kernel's one page of zeros, which never leaves the cache.
    memset(response, 1, sizeof response);
    int peer = accept(STDIN_FILENO, NULL, NULL);
    if (peer < 0) err(1, "accept");
    for (ssize_t length; (length = recv(peer, request, sizeof request, 0)) != 0;) {
        if (length < (ssize_t)(2 * sizeof *request)) errx(1, "received %zd bytes of a request", length);
        size_t unread = sizeof *request + ntohl(request[0]) - length, unsent = ntohl(request[1]);
        for (; unread > 0; unread -= length) {
            if ((length = recv(peer, request, sizeof request, 0)) <= 0) err(1, "recv");
        }
        uint32_t head = htonl(unsent);
        memcpy(response, &head, sizeof head);
        for (unsent += sizeof head; unsent > 0; unsent -= length) {
            if ((length = send(peer, response, MIN(unsent, sizeof response), 0)) < 0) err(1, "send");
        }
    }
    return 0;
}

static double cpu_seconds(void) {
    struct timespec time;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

int main(int count, char **arguments) {
    if (count == 2 && strcmp(arguments[1], "respond") == 0) return respond();
    if (count != 3) errx(2, "floor receive|send|stream FILE, or floor respond");
    int is_receiver = strcmp(arguments[1], "receive") == 0, is_stream = strcmp(arguments[1], "stream") == 0;
    int file = open(arguments[2], is_receiver || is_stream ? O_WRONLY | O_CREAT | O_EXCL : O_RDONLY, 0644);
    if (file < 0) err(1, "%s", arguments[2]);
    if (is_stream) return stream(file);
    double before = cpu_seconds();
    ssize_t total = 0, length;
    while ((length = is_receiver ? receive_batch(file) : sendfile(STDIN_FILENO, file, NULL, FETCH_BYTES)) > 0) {
        total += length;
    }
    if (length < 0) err(1, "%s", arguments[1]);
    printf("%zd %f\n", total, cpu_seconds() - before);
    return 0;
}
