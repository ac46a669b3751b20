/* The steps of `gabion server` that need the cluster. Each runs in a
 * short-lived child, and leaves all changes of the disks to its parent. For
 * nodes that are units, `gabion disk` runs those of disk_steps.h itself. */
#pragma once

#include "ctl/server/server_disks.h"

#define SERVER_S3_USER "admin"

enum server_task_kind {
    /* Wait until the cluster serves, and the nodes that run have joined it. */
    TASK_AWAIT,
    /* Wait likewise, report the nodes that lack their disks, give a new
     * filesystem to the user who runs the server, and add SERVER_S3_USER if the
     * cluster has never had an S3 user. Then apply --nines, and print the
     * durability. */
    TASK_FINISH,
    /* Only find the nodes that have been removed. */
    TASK_FIND_REMOVED,
    /* Find or add a node for a new disk, unless `node` names it. */
    TASK_ADD,
    /* Check that the disk of `node` can be given up. If that is 0, it is the
     * only node that lacks its disk. */
    TASK_GIVE_UP,
    /* As TASK_GIVE_UP, for the node of a pair that has failed.
     * Errors: -EALREADY there is none, or the cluster does without it already
     */
    TASK_FIND_PARTNER,
    /* Check that no data is only on the disk of `node`, which is down. */
    TASK_CHECK_LOSS,
    /* Wait like TASK_AWAIT, and declare `node` dead unless its disk is back. */
    TASK_DECLARE_DEAD,
    /* Complete the copy of the stopped `node` on the disk `successor`. */
    TASK_COPY,
    /* Wait like TASK_AWAIT, and measure the new disk of `node`. */
    TASK_MEASURE,
    /* Wait likewise, and give all data two copies if that has been wished. */
    TASK_MIRROR,
    /* These can take days. */
    TASK_COMPLETE_MIRROR,
    TASK_AWAIT_HEALTH,
    TASK_SEAL_MASTER,
};

/* It has no pointers, so that it can be in shared memory. */
struct server_task {
    enum server_task_kind kind;
    uint32_t node;       /* also a result */
    bool keeps_blocks;   /* TASK_GIVE_UP: it is detached, or copied */
    bool is_copied;      /* likewise, only the latter */
    size_t successor;    /* the index of a disk */
    int64_t deadline_ms; /* for waiting; INT64_MAX: none */

    int rc; /* -ETIMEDOUT after the deadline */
    struct errmsg msg;
    uint16_t port;       /* of `node` */
    bool is_working;     /* `node` is up, and has its metadata */
    uint32_t survivor;   /* the other node of a pair; 0: none */
    uint32_t witness;    /* a third node that joins or leaves; 0: none */
    bool has_taken_over; /* the survivor is the only voter of all shards */
    bool is_single;      /* TASK_ADD: see change_check_is_single() */
    /* TASK_DECLARE_DEAD: the blocks are checked; some are only on `node` */
    bool is_checked, lacks_data;
    /* TASK_FINISH, TASK_FIND_REMOVED: nodes in the machine's record that have
     * left the cluster */
    uint32_t removed[LOCAL_SERVER_DISKS_MAX];
    size_t n_removed;
};

/* Run a task, and store its results. This starts threads. A task can be killed
 * at any point, and repeated. */
void server_tasks_run(struct server_disks *disks, struct server_task *shared);

/* Record that the only disk is to be mirrored, until TASK_COMPLETE_MIRROR has
 * succeeded; or that it is not. Errors, described in `msg`: those of the
 * filesystem */
MUST_CHECK int server_tasks_wish_mirror(struct server_disks *disks,
                                        bool is_wished,
                                        struct errmsg *msg);
bool server_tasks_has_mirror_wish(struct server_disks *disks);
