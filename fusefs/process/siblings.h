/* Finds the clients of this user's other mounts by their processes. Unlike the
 * mount table, that also shows a mount which is detached or in another mount
 * namespace. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "common/config/mountpoint_line.h"

/* A client, or its parent, whose filesystem still exists. */
struct sibling {
    pid_t pid;
    int process;       /* borrowed: its pidfd */
    int device;        /* borrowed: a copy of its descriptor of /dev/fuse */
    bool shares_table; /* it is in this process's mount namespace */
    /* Only the device number, and the path of its first mount. */
    struct mountpoint_line mount;
};

constexpr uint64_t SIBLINGS_ANY_CLUSTER = 0;

typedef void sibling_visitor(void *context, struct sibling *sibling);

/* Visit the processes that serve a mount of the cluster, except mounts by
 * descriptor. One filesystem can have several. A process in another pid,
 * network or user namespace counts as one of another machine, and so does one
 * that this process may not trace. Sends no request, so a stopped process is
 * found too. */
void siblings_visit(uint64_t cluster, sibling_visitor *visit, void *context);

/* Whether the process or its filesystem has ended since it was found. */
bool siblings_has_ended(const struct sibling *sibling);

/* The process from which all others of the sibling's mount descend. */
pid_t siblings_find_top(const struct sibling *sibling);

/* Return a copy of a descriptor of another process, or a negative errno. The
 * kernel grants that only to a process that could trace the other. */
int siblings_copy_fd(pid_t pid, int fd);
