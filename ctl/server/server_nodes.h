/* Runs a node for each disk of `gabion server`, and follows disks that fail,
 * leave and arrive. A disk without a working node may hang, so a child probes
 * it before the server accesses it. */
#pragma once

#include "ctl/server/children.h"
#include "ctl/server/server_tasks.h"

/* The processes of one disk. */
struct server_node {
    struct server_disks *disks; /* borrowed */
    struct server_disk *disk;   /* borrowed */
    struct child daemon, probe; /* zeroed while they are not added */
    int64_t probe_ms;           /* when the next probe is due */
    int64_t refused_ms;         /* since when it is refused; 0: it is not */
    int64_t retry_ms;           /* when a refused disk is tried again */
    uint32_t removed_node;      /* which the disk may still have; 0: none */
    bool has_failed;            /* the disk, since its node last ran */
    bool is_explained;          /* `reason` has been recorded */
    struct errmsg reason;       /* why it is out; "": it is not, or unknown */
};

struct server_nodes {
    struct server_disks disks;
    struct children children;
    struct server_node list[HOST_DISKS_MAX]; /* by the index of the disk */
    int64_t hold_until_ms; /* no failed disk is taken into use before */
    unsigned n_changes;    /* rises whenever a node is added or removed */
};

/* Add and remove nodes to match the states of the disks. */
void server_nodes_sync(struct server_nodes *nodes);

/* children_poll(), and then follow the disks. Errors: -EINTR */
MUST_CHECK int server_nodes_poll(struct server_nodes *nodes);

/* Stop the node of a disk, and make the disk ABSENT. */
void server_nodes_stop(struct server_nodes *nodes, struct server_disk *disk);

/* Refuse an ABSENT disk until server_nodes_retry(). `reason` is borrowed. */
void server_nodes_withhold(struct server_nodes *nodes,
                           struct server_disk *disk,
                           const char *reason);

/* Try the refused disks again now. */
void server_nodes_retry(struct server_nodes *nodes);

/* Whether any node has been ready. */
bool server_nodes_have_started(const struct server_nodes *nodes);

/* Whether each node has ended without having been ready. */
bool server_nodes_have_failed(const struct server_nodes *nodes);

/* Called while a task runs. An error ends the task. */
typedef int server_step_fn(struct server_nodes *nodes, void *context);

/* Run a task in a child, and call `step` until it has ended. The task starts
 * again whenever the set of nodes changes.
 * Errors: those of `step`; -ECHILD; those of the task, described in `msg` */
MUST_CHECK int server_nodes_run_task(struct server_nodes *nodes,
                                     struct server_task *task,
                                     server_step_fn *step,
                                     void *context,
                                     struct errmsg *msg);
