/* What a task of `gabion server` (server_tasks.h) knows of the cluster, and how
 * it waits for a condition. */
#pragma once

#include "cli/tree_command.h"
#include "cluster/health/cluster_status.h"
#include "ctl/server/server_tasks.h"

constexpr int TASK_PAUSE_MS = 200;
/* After this, the task reports what it waits for, and a quorum is enough. */
constexpr int TASK_PATIENCE_MS = 20000;
constexpr int TASK_HEALTH_PAUSE_S = 5;

struct task {
    struct server_disks *disks;   /* borrowed */
    struct server_task *shared;   /* borrowed */
    struct tree_call call;        /* owned, with its client and its map */
    struct cluster_status status; /* owned: of that map */
    struct cluster_map *conf;     /* counted: cluster.conf */
};

/* Find the seeds and the identity for a task that has only its first members.
 * Call task_close() even after an error, which leaves it ready to be opened.
 * Errors, described in `msg`: those of cluster_map_load() */
MUST_CHECK int task_open(struct task *task, struct errmsg *msg);
void task_close(struct task *task);

/* Whether the node belongs to this server. */
bool task_is_here(const struct task *task, const struct cluster_node *node);
bool task_lacks_disk(const struct task *task, const struct cluster_node *node);

/* `is_patient` is false after TASK_PATIENCE_MS. */
typedef bool task_condition_fn(const struct task *task, bool is_patient);

task_condition_fn task_has_map, task_has_quorum, task_is_serving;

/* Errors, described in `msg`: those of cluster_client.h */
MUST_CHECK int task_fetch_map(struct task *task, struct errmsg *msg);

/* Fetch the map and the status. `why` gets the health, or the failure. */
bool task_refresh(struct task *task, struct errmsg *why);

/* Errors, described in `msg`: -ETIMEDOUT */
MUST_CHECK int task_await(struct task *task,
                          task_condition_fn *is_met,
                          struct errmsg *msg);
