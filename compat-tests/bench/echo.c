// The least that a server can do for a request: wait, receive, send. Listens on the socket that is its standard input.
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

int main(void) {
    int events = epoll_create1(0);
    struct epoll_event ready[64] = {{.events = EPOLLIN, .data.fd = STDIN_FILENO}};
    epoll_ctl(events, EPOLL_CTL_ADD, STDIN_FILENO, ready);
    // Ends by itself after ten silent seconds.
    for (int count; (count = epoll_wait(events, ready, 64, 10000)) > 0;) {
        for (int at = 0; at < count; at++) {
            int socket = ready[at].data.fd;
            char bytes[4096];
            ssize_t length;
            if (socket == STDIN_FILENO) {
                struct epoll_event client = {.events = EPOLLIN, .data.fd = accept(socket, NULL, NULL)};
                epoll_ctl(events, EPOLL_CTL_ADD, client.data.fd, &client);
            } else if ((length = recv(socket, bytes, sizeof bytes, 0)) <= 0 || send(socket, bytes, length, MSG_NOSIGNAL) != length) {
                close(socket);
            }
        }
    }
    return 0;
}
