/* The steps of `gabion server` that need the cluster. Each runs in a
 * short-lived child, and leaves all changes of the disks to its parent. */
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
    /* Find or add a node for a new disk. */
    TASK_ADD,
    /* Check that the disk of `node` can be given up. If that is 0, it is the
     * only node that lacks its disk. */
    TASK_GIVE_UP,
    /* Wait like TASK_AWAIT, and declare `node` dead unless its disk is back. */
    TASK_DECLARE_DEAD,
};

/* It has no pointers, so that it can be in shared memory. */
struct server_task {
    enum server_task_kind kind;
    uint32_t node;       /* also a result */
    bool keeps_blocks;   /* TASK_GIVE_UP: the disk is only detached */
    int64_t deadline_ms; /* for waiting; INT64_MAX: none */

    int rc; /* -ETIMEDOUT after the deadline */
    struct errmsg msg;
    uint16_t port;     /* of `node` */
    bool is_working;   /* `node` is up, and has its metadata */
    uint32_t survivor; /* the node that must take over first; 0: none */
    /* TASK_FINISH: nodes in the machine's record that have left the cluster */
    uint32_t removed[LOCAL_SERVER_DISKS_MAX];
    size_t n_removed;
};

/* Run a task, and store its results. This starts threads. A task can be killed
 * at any point, and repeated. */
void server_tasks_run(struct server_disks *disks, struct server_task *shared);
