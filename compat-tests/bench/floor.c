// The floor of scripts/bench: it only moves bytes between a file and the socket that is its standard input.
//
//     floor receive FILE    until the socket ends
//     floor send FILE       until the file ends
//
// It prints the number of bytes, and the CPU seconds that they took.
#include <err.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { BATCH_BYTES = 256 << 10, FETCH_BYTES = 1 << 20 };

static ssize_t receive_batch(int file) {
    static char batch[BATCH_BYTES];
    ssize_t length = recv(STDIN_FILENO, batch, sizeof batch, MSG_WAITALL);
    if (length > 0 && write(file, batch, length) != length) err(1, "write");
    return length;
}

static double cpu_seconds(void) {
    struct timespec time;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

int main(int count, char **arguments) {
    if (count != 3) errx(2, "floor receive|send FILE");
    int is_receiver = strcmp(arguments[1], "receive") == 0;
    int file = open(arguments[2], is_receiver ? O_WRONLY | O_CREAT | O_EXCL : O_RDONLY, 0644);
    if (file < 0) err(1, "%s", arguments[2]);
    double before = cpu_seconds();
    ssize_t total = 0, length;
    while ((length = is_receiver ? receive_batch(file) : sendfile(STDIN_FILENO, file, NULL, FETCH_BYTES)) > 0) {
        total += length;
    }
    if (length < 0) err(1, "%s", arguments[1]);
    printf("%zd %f\n", total, cpu_seconds() - before);
    return 0;
}
