/* The descriptors from SOCKET_FD_MIN on: sockets, epoll sets and eventfds. All
 * processes share one table, so a wrong descriptor is nearly always noticed. */
#pragma once

#include <sys/epoll.h>

#include "tests/sim/cluster/net/network.h"

struct pollable;

struct pollable_type {
    /* The events of poll(2) that it has now. May be NULL: it never has any. */
    short (*events)(const struct pollable *pollable);

    /* Before its memory is freed. May be NULL. */
    void (*close)(struct pollable *pollable);
};

/* The first member of the struct of each type. */
struct pollable {
    const struct pollable_type *type; /* borrowed */
    const struct process *process;    /* borrowed */
    int fd;
    uint64_t number;           /* unique, like that of an inode */
    struct wait_queue *poller; /* borrowed: woken by events; may be NULL */

    /* Only pollable.c uses the rest. */
    struct epoll *epoll; /* borrowed: the set that has it, or NULL */
    struct epoll_event watched;
    TAILQ_ENTRY(pollable) in_epoll;
};

/* Allocate a zeroed struct of `size` bytes, and give it a descriptor. */
void *pollable_new(const struct pollable_type *type,
                   size_t size,
                   const struct process *process);
void pollable_free(struct pollable *pollable);

/* Ends the run unless the current process has `fd` open, and it is of `type`.
 * That may be NULL for any type. */
void *pollable_get(int fd, const struct pollable_type *type);

/* Its events may have changed. */
void pollable_notify(const struct pollable *pollable);

unsigned pollables_count(const struct process *process);
void pollables_end_process(const struct process *process);
