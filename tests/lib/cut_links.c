#include "tests/lib/cut_links.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/lib/loopback.h"

#define NODES_MAX 8u
#define PIPES_MAX 1024u
#define LOOK_MS   5 /* between looks at what is cut */

struct link {
    int listener; /* -1: there is none */
    int port;     /* of the listener */
    int target;   /* port */
};

/* A connection through the proxy: a pair of sockets. */
struct pipe {
    const struct link *link;
    int fd[2];
    int64_t opens_ms; /* nothing is forwarded before */
};

struct cut_links {
    uint32_t n;
    struct link links[NODES_MAX][NODES_MAX]; /* from, to */
    bool is_cut[NODES_MAX];                  /* atomic */
    bool is_stopping;                        /* atomic */
    _Atomic int64_t delay_ms;
    _Atomic enum cut_links_fault faults[2]; /* by the side that sends */
    pthread_t thread;
    struct pipe pipes[PIPES_MAX]; /* the thread's, as all that follows */
    size_t n_pipes;
    struct pollfd polled[NODES_MAX * NODES_MAX + 2 * PIPES_MAX];
};

static void die(const char *what)
{
    (void)fprintf(stderr, "cut_links: %s: errno %d\n", what, errno);
    abort();
}

static struct sockaddr_in loopback(int port)
{
    struct sockaddr_in address = { .sin_family = AF_INET,
                                   .sin_port = htons((uint16_t)port) };

    address.sin_addr = loopback_address();
    return address;
}

static void open_listener(struct link *link, int target)
{
    struct sockaddr_in address = loopback(0);
    socklen_t size = sizeof address;

    link->target = target;
    link->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (bind(link->listener, (struct sockaddr *)&address, size) != 0 ||
        listen(link->listener, 16) != 0 ||
        getsockname(link->listener, (struct sockaddr *)&address, &size) != 0) {
        die("listener");
    }
    link->port = ntohs(address.sin_port);
}

/* ------------------------------------------------------------------ thread */

static bool is_cut(const struct cut_links *links, const struct link *link)
{
    size_t place = (size_t)(link - &links->links[0][0]);

    return __atomic_load_n(&links->is_cut[place / NODES_MAX],
                           __ATOMIC_SEQ_CST) ||
           __atomic_load_n(&links->is_cut[place % NODES_MAX], __ATOMIC_SEQ_CST);
}

static void set_no_delay(int fd)
{
    int on = 1;

    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
}

static void take_connection(struct cut_links *links, const struct link *link)
{
    struct sockaddr_in address = loopback(link->target);
    struct pipe pipe = { .link = link,
                         .opens_ms = clock_mono_ms() + links->delay_ms };

    pipe.fd[0] = accept4(link->listener, NULL, NULL, SOCK_CLOEXEC);
    if (pipe.fd[0] < 0) {
        return;
    }
    pipe.fd[1] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (links->n_pipes == PIPES_MAX ||
        connect(pipe.fd[1], (struct sockaddr *)&address, sizeof address) != 0) {
        (void)close(pipe.fd[0]);
        (void)close(pipe.fd[1]);
        return;
    }
    set_no_delay(pipe.fd[0]);
    set_no_delay(pipe.fd[1]);
    links->pipes[links->n_pipes++] = pipe;
}

/* False when the connection is at its end. */
static bool forward(struct cut_links *links, struct pipe *pipe, unsigned side)
{
    static char bytes[65536];
    ssize_t n = recv(pipe->fd[side], bytes, sizeof bytes, 0);
    enum cut_links_fault fault =
        n > 3 ? atomic_exchange(&links->faults[side], CUT_LINKS_NONE)
              : CUT_LINKS_NONE;
    int to = pipe->fd[1 - side];
    ssize_t done = 0;

    if (n <= 0 || fault == CUT_LINKS_RESET) {
        return false;
    }
    if (fault == CUT_LINKS_STALL) {
        pipe->opens_ms = INT64_MAX;
        return true;
    }
    if (fault != CUT_LINKS_NONE) {
        bytes[fault == CUT_LINKS_FLIP_BODY ? n - 1 : 3] ^= 0x20;
    }
    while (done < n) {
        ssize_t sent = send(to, bytes + done, (size_t)(n - done), MSG_NOSIGNAL);

        if (sent < 0) {
            return false;
        }
        done += sent;
    }
    return true;
}

static struct pollfd watch(int fd, bool ignored)
{
    return (struct pollfd){ .fd = ignored ? -1 : fd, .events = POLLIN };
}

/* Forward what has come; `polled` is of the pipes. */
static void serve_pipes(struct cut_links *links, const struct pollfd *polled)
{
    size_t n = links->n_pipes;
    size_t n_left = 0;

    for (size_t i = 0; i < n; i++) {
        struct pipe pipe = links->pipes[i];
        bool lives = true;

        for (unsigned side = 0; side < 2 && lives; side++) {
            if (polled[2 * i + side].revents != 0) {
                lives = forward(links, &pipe, side);
            }
        }
        if (lives) {
            links->pipes[n_left++] = pipe;
        } else {
            (void)close(pipe.fd[0]);
            (void)close(pipe.fd[1]);
        }
    }
    links->n_pipes = n_left;
}

static void *run(void *context)
{
    struct cut_links *links = context;
    struct link *all = &links->links[0][0];
    const size_t n_links = (size_t)NODES_MAX * NODES_MAX;

    while (!__atomic_load_n(&links->is_stopping, __ATOMIC_SEQ_CST)) {
        struct pollfd *polled = links->polled;

        for (size_t i = 0; i < n_links; i++) {
            polled[i] = watch(all[i].listener, is_cut(links, &all[i]));
        }
        for (size_t i = 0; i < links->n_pipes; i++) {
            bool ignored = is_cut(links, links->pipes[i].link) ||
                           clock_mono_ms() < links->pipes[i].opens_ms;

            polled[n_links + 2 * i] = watch(links->pipes[i].fd[0], ignored);
            polled[n_links + 2 * i + 1] = watch(links->pipes[i].fd[1], ignored);
        }
        if (poll(polled, (nfds_t)(n_links + 2 * links->n_pipes), LOOK_MS) > 0) {
            serve_pipes(links, polled + n_links);
            for (size_t i = 0; i < n_links; i++) {
                if (polled[i].revents != 0) {
                    take_connection(links, &all[i]);
                }
            }
        }
    }
    return NULL;
}

/* -------------------------------------------------------------------- life */

struct cut_links *cut_links_new(uint32_t n, const int *ports)
{
    struct cut_links *links = calloc(1, sizeof *links);

    if (links == NULL || n >= NODES_MAX) {
        die("memory");
    }
    links->n = n;
    for (uint32_t from = 0; from < NODES_MAX; from++) {
        for (uint32_t to = 0; to < NODES_MAX; to++) {
            links->links[from][to].listener = -1;
            if (from != to && from >= 1 && from <= n && to >= 1 && to <= n) {
                open_listener(&links->links[from][to], ports[to]);
            }
        }
    }
    if (pthread_create(&links->thread, NULL, run, links) != 0) {
        die("thread");
    }
    return links;
}

int cut_links_port(const struct cut_links *links, uint32_t from, uint32_t to)
{
    return links->links[from][to].port;
}

void cut_links_set(struct cut_links *links, uint32_t node, bool is_cut_off)
{
    __atomic_store_n(&links->is_cut[node], is_cut_off, __ATOMIC_SEQ_CST);
}

void cut_links_delay(struct cut_links *links, int64_t ms)
{
    links->delay_ms = ms;
}

void cut_links_strike(struct cut_links *links,
                      enum cut_links_fault fault,
                      bool is_reply)
{
    links->faults[is_reply] = fault;
}

void cut_links_free(struct cut_links *links)
{
    if (links == NULL) {
        return;
    }
    __atomic_store_n(&links->is_stopping, true, __ATOMIC_SEQ_CST);
    (void)pthread_join(links->thread, NULL);
    for (size_t i = 0; i < links->n_pipes; i++) {
        (void)close(links->pipes[i].fd[0]);
        (void)close(links->pipes[i].fd[1]);
    }
    for (size_t i = 0; i < (size_t)NODES_MAX * NODES_MAX; i++) {
        int listener = (&links->links[0][0])[i].listener;

        if (listener >= 0) {
            (void)close(listener);
        }
    }
    free(links);
}
