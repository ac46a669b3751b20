/* The table of descriptors, and the calls that wait for them. Events are
 * level-triggered. At most one thread and one epoll set watch a descriptor. */
#include "tests/sim/cluster/net/pollable.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/run/report.h"

constexpr int POLLABLES_MAX = 65536;

static_assert(POLLIN == EPOLLIN && POLLOUT == EPOLLOUT && POLLHUP == EPOLLHUP,
              "both calls use the same events");

struct epoll {
    struct pollable pollable;
    TAILQ_HEAD(, pollable) members; /* borrowed */
    struct wait_queue waiters;
};

struct counter {
    struct pollable pollable;
    uint64_t n;
};

REPLACE(epoll_create1);
REPLACE(epoll_ctl);
REPLACE(epoll_wait);
REPLACE(eventfd);
REPLACE(eventfd_write);

static struct pollable *table[POLLABLES_MAX]; /* owned */
static int n_used;                            /* the later slots are empty */

/* -------------------------------------------------------------- descriptors */

void *pollable_new(const struct pollable_type *type,
                   size_t size,
                   const struct process *process)
{
    static uint64_t n_made;
    struct pollable *pollable = sim_alloc(size);
    int i = 0;

    while (table[i] != nullptr) {
        if (++i == POLLABLES_MAX) {
            sim_fail("leak of descriptors", "%s opens a socket", process->name);
        }
    }
    table[i] = pollable;
    n_used = MAX(n_used, i + 1);
    pollable->type = type;
    pollable->process = process;
    pollable->fd = SOCKET_FD_MIN + i;
    pollable->number = ++n_made;
    return pollable;
}

static void leave_epoll(struct pollable *pollable)
{
    if (pollable->epoll != nullptr) {
        TAILQ_REMOVE(&pollable->epoll->members, pollable, in_epoll);
        pollable->epoll = nullptr;
    }
}

void pollable_free(struct pollable *pollable)
{
    pollable->poller = nullptr;
    leave_epoll(pollable);
    if (pollable->type->close != nullptr) {
        pollable->type->close(pollable);
    }
    table[pollable->fd - SOCKET_FD_MIN] = nullptr;
    free(pollable);
}

static struct pollable *find(int fd)
{
    struct pollable *pollable =
        fd >= SOCKET_FD_MIN && fd - SOCKET_FD_MIN < n_used
            ? table[fd - SOCKET_FD_MIN]
            : nullptr;

    return pollable != nullptr && pollable->process == process_self() ? pollable
                                                                      : nullptr;
}

void *pollable_get(int fd, const struct pollable_type *type)
{
    struct pollable *pollable = find(fd);

    if (pollable == nullptr || (type != nullptr && pollable->type != type)) {
        report_stack();
        sim_fail("bad descriptor", "%d is not open, or is of another type", fd);
    }
    return pollable;
}

int socket_close(int fd)
{
    struct pollable *pollable = pollable_get(fd, nullptr);

    if (pollable->poller != nullptr) {
        report_stack();
        sim_fail("bad descriptor", "%d is closed while a thread polls it", fd);
    }
    pollable_free(pollable);
    return 0;
}

int socket_fstat(int fd, struct stat64 *ret_status)
{
    const struct pollable *pollable = find(fd);

    if (pollable == nullptr) {
        errno = EBADF;
        return -1;
    }
    *ret_status =
        (struct stat64){ .st_mode = S_IFSOCK, .st_ino = pollable->number };
    return 0;
}

unsigned pollables_count(const struct process *process)
{
    unsigned n = 0;

    for (int i = 0; i < n_used; i++) {
        n += table[i] != nullptr && table[i]->process == process;
    }
    return n;
}

void pollables_end_process(const struct process *process)
{
    for (int i = 0; i < n_used; i++) {
        if (table[i] != nullptr && table[i]->process == process) {
            pollable_free(table[i]);
        }
    }
}

/* ------------------------------------------------------------------ waiting */

static short events_of(const struct pollable *pollable, unsigned wanted)
{
    return (short)(pollable->type->events != nullptr
                       ? pollable->type->events(pollable) & (wanted | POLLHUP)
                       : 0);
}

void pollable_notify(const struct pollable *pollable)
{
    if (pollable->poller != nullptr) {
        thread_wake_all(pollable->poller);
    }
    if (pollable->epoll != nullptr &&
        events_of(pollable, pollable->watched.events) != 0) {
        thread_wake_all(&pollable->epoll->waiters);
    }
}

static int64_t limit_ns(int ms)
{
    return ms >= 0 ? now_ns() + ms * MILLISECOND : NEVER;
}

static int count_ready(struct pollfd *fds, nfds_t n)
{
    int n_ready = 0;

    for (nfds_t i = 0; i < n; i++) {
        fds[i].revents =
            events_of(pollable_get(fds[i].fd, nullptr), fds[i].events);
        n_ready += fds[i].revents != 0;
    }
    return n_ready;
}

static void set_poller(const struct pollfd *fds,
                       nfds_t n,
                       struct wait_queue *poller)
{
    for (nfds_t i = 0; i < n; i++) {
        struct pollable *pollable = pollable_get(fds[i].fd, nullptr);

        assert((pollable->poller == nullptr) != (poller == nullptr));
        pollable->poller = poller;
    }
}

int sockets_poll(struct pollfd *fds, nfds_t n, int ms)
{
    int64_t until_ns = limit_ns(ms);
    struct wait_queue poller = { nullptr };
    int n_ready;

    thread_point(POINT_LOCK);
    while ((n_ready = count_ready(fds, n)) == 0 && now_ns() < until_ns) {
        set_poller(fds, n, &poller);
        (void)thread_wait(&poller, until_ns);
        set_poller(fds, n, nullptr);
    }
    return n_ready;
}

/* --------------------------------------------------------------- epoll sets */

static void close_epoll(struct pollable *pollable)
{
    struct epoll *epoll = (struct epoll *)pollable;

    assert(LIST_EMPTY(&epoll->waiters));
    while (!TAILQ_EMPTY(&epoll->members)) {
        leave_epoll(TAILQ_FIRST(&epoll->members));
    }
}

static const struct pollable_type epoll_type = { nullptr, close_epoll };

int sim_epoll_create1(int)
{
    struct epoll *epoll =
        pollable_new(&epoll_type, sizeof *epoll, process_self());

    TAILQ_INIT(&epoll->members);
    return epoll->pollable.fd;
}

int sim_epoll_ctl(int epoll_fd, int op, int fd, struct epoll_event *event)
{
    struct epoll *epoll = pollable_get(epoll_fd, &epoll_type);
    struct pollable *member = pollable_get(fd, nullptr);

    assert(member->epoll == (op == EPOLL_CTL_ADD ? nullptr : epoll));
    leave_epoll(member);
    if (op != EPOLL_CTL_DEL) {
        assert((event->events & ~(EPOLLIN | EPOLLOUT)) == 0);
        member->epoll = epoll;
        member->watched = *event;
        TAILQ_INSERT_TAIL(&epoll->members, member, in_epoll);
        pollable_notify(member);
    }
    thread_point(POINT_LOCK);
    return 0;
}

/* A member that is reported moves to the end, so that all get their turn. */
static int collect(struct epoll *epoll, struct epoll_event *ret_events, int max)
{
    TAILQ_HEAD(, pollable) reported = TAILQ_HEAD_INITIALIZER(reported);
    struct pollable *next;
    int n = 0;

    for (struct pollable *member = TAILQ_FIRST(&epoll->members);
         member != nullptr && n < max; member = next) {
        uint32_t events = (uint32_t)events_of(member, member->watched.events);

        next = TAILQ_NEXT(member, in_epoll);
        if (events != 0) {
            ret_events[n++] =
                (struct epoll_event){ events, member->watched.data };
            TAILQ_REMOVE(&epoll->members, member, in_epoll);
            TAILQ_INSERT_TAIL(&reported, member, in_epoll);
        }
    }
    TAILQ_CONCAT(&epoll->members, &reported, in_epoll);
    return n;
}

int sim_epoll_wait(int fd, struct epoll_event *ret_events, int max, int ms)
{
    struct epoll *epoll = pollable_get(fd, &epoll_type);
    int64_t until_ns = limit_ns(ms);
    int n;

    while ((n = collect(epoll, ret_events, max)) == 0 && now_ns() < until_ns) {
        (void)thread_wait(&epoll->waiters, until_ns);
    }
    thread_point(POINT_LOCK); /* the events may be stale when they are used */
    return n;
}

/* ----------------------------------------------------------------- eventfds */

static short counter_events(const struct pollable *pollable)
{
    return ((const struct counter *)pollable)->n > 0 ? POLLIN : 0;
}

static const struct pollable_type counter_type = { counter_events, nullptr };

int sim_eventfd(unsigned count, int)
{
    struct counter *counter =
        pollable_new(&counter_type, sizeof *counter, process_self());

    counter->n = count;
    return counter->pollable.fd;
}

int sim_eventfd_write(int fd, eventfd_t value)
{
    struct counter *counter = pollable_get(fd, &counter_type);

    counter->n += value;
    pollable_notify(&counter->pollable);
    return 0;
}
