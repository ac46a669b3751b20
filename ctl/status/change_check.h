/* The check before a command adds, drains or gives up a disk: which failures
 * the data survives during the change and after it. */
#pragma once

#include <stdio.h>

#include "ctl/status/status.h"

enum change_kind {
    CHANGE_ADD,
    CHANGE_MIRROR,  /* a second disk gets a copy of everything */
    CHANGE_DRAIN,   /* the disk serves until the others have its data */
    CHANGE_COPY,    /* the disk serves until its successor is complete */
    CHANGE_REBUILD, /* the disk is given up, and its successor starts empty */
    CHANGE_DETACH,
};

struct change {
    enum change_kind kind;
    uint32_t node;     /* 0 for a new one */
    uint64_t new_size; /* free on the new disk, in bytes; 0: not known */
};

/* Numbers of failures that cost no data. */
struct change_outlook {
    int n_now, n_during, n_after;      /* of disks */
    int n_hosts_before, n_hosts_after; /* when nothing is down */
    bool loses_data;
    bool fits;
};

/* Pure. A node that the map lacks counts as down. */
struct change_outlook change_check_foresee(const struct cluster_status *status,
                                           const struct change *change);

/* Whether some data is, or may be, only on disks that are down. */
bool change_check_lacks_data(const struct cluster_status *status);

/* Whether the cluster is one disk, whose default policy has no redundancy. */
bool change_check_is_single(const struct cluster_map *map);

/* The nodes that can get data, but for the one with the id `without`. */
size_t change_check_count_usable(const struct cluster_map *map,
                                 uint32_t without);

/* Get the status for change_check_run(), after any election that is due.
 * Errors, described in `msg`: those of status_collect_stable() */
MUST_CHECK int change_check_collect(struct rpc_client *rpc,
                                    struct cluster_map *map,
                                    struct cluster_status *ret_status,
                                    struct errmsg *msg);

/* Print the outlook to `file`, unless that is NULL. Refuse a change that loses
 * data or does not fit, and ask (cli/consent.h) before one that lowers the
 * tolerance. `is_forced` overrides both, except that a working disk is never
 * given up while the cluster needs it.
 * Errors, described in `msg`: -EBUSY the disk is needed; -ENODATA, -ENOSPC,
 * -ECANCELED */
MUST_CHECK int change_check_run(const struct cluster_status *status,
                                const struct change *change,
                                bool is_forced,
                                FILE *file,
                                struct errmsg *msg);
