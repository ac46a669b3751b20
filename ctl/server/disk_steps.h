/* The steps that add and replace a disk, for `gabion server` and for nodes that
 * are units alike. The two differ only in their *runner*: server_changes.c, and
 * ctl/disk/disk_units.c. All functions describe their errors in `msg`.
 *
 *   add:      find or add a node, ASSIGN, START, wait or mirror
 *   replace:  check, STOP, complete the copy or check for a loss, ASSIGN, START
 *
 * ASSIGN decides. A change that ends before it leaves the node with its old
 * disk, and can be requested again. */
#pragma once

#include "ctl/server/server_tasks.h"

constexpr int DISK_STEPS_WAIT_MS = 120000; /* for the cluster, in each task */

struct disk_steps;

typedef int disk_step_fn(struct disk_steps *steps, struct errmsg *msg);

struct disk_runner {
    disk_step_fn *run_task; /* `plan` */
    disk_step_fn *stop;     /* the node, at least if `plan.is_copied` */
    disk_step_fn *assign;   /* durably give `new` to the node */
    /* Run the node on `new`, or again on `old`. */
    int (*start)(struct disk_steps *steps,
                 struct server_disk *disk,
                 struct errmsg *msg);
};

/* The caller sets the first four members, which are borrowed, and the node in
 * `plan` if that is known. */
struct disk_steps {
    const struct disk_runner *runner;
    void *context;
    struct server_disks *disks;
    struct server_disk *new; /* from disk_steps_find_new() */
    struct server_disk *old; /* borrowed; NULL: it is missing */
    struct server_task plan;
};

/* Check that the canonical `path` suits a new disk, and find or append that.
 * Errors: -ENODEV it is not mounted; -ENOTEMPTY; -EINVAL it overlaps another
 * directory; those of the filesystem */
MUST_CHECK int disk_steps_find_new(struct server_disks *disks,
                                   const char *path,
                                   struct server_disk **ret_disk,
                                   struct errmsg *msg);

/* Make the `change` of a struct host_request. A disk that works is copied if
 * the new one has the live passes of host_copy.h. `msg` describes a success
 * too. Errors: those of the runner and of its tasks */
MUST_CHECK int disk_steps_run(struct disk_steps *steps,
                              uint32_t change,
                              struct errmsg *msg);
