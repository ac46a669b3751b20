/* What `gabion disk` does before it changes anything: it chooses the safest
 * way, checks it (ctl/status/change_check.h), and copies a disk that works. */
#pragma once

#include "cli/tree_command.h"
#include "ctl/status/change_check.h"

/* All pointers are borrowed. */
struct disk_change {
    const struct tree_call *call;
    struct rpc_client *rpc;
    struct cluster_map *map;
    /* CHANGE_REBUILD becomes CHANGE_COPY, and CHANGE_MIRROR becomes CHANGE_ADD,
     * if that is the way to go. */
    enum change_kind kind;
    uint32_t node;    /* whose disk is replaced or detached */
    const char *old;  /* its data directory; NULL: it cannot be copied */
    const char *new;  /* the directory of the new disk, or NULL */
    const char *copy; /* there: the directory for the copy, or NULL */
};

/* After CHANGE_COPY, only the final pass (ctl/host/host_copy.h) is left. After
 * any other, the new disk has no copy.
 * Errors, described in `msg`: those of change_check_run() and host_copy.h */
MUST_CHECK int disk_change_check(struct disk_change *change,
                                 struct errmsg *msg);
