/* What the parts of the planner share. planner.c has its thread and what it
 * does unasked, planner_nodes.c what is asked about nodes, admission.c whom
 * else the cluster lets in. All of it runs on that thread. */
#pragma once

#include <pthread.h>
#include <stddef.h>

#include "storaged/meta/planner/planner.h"

struct planner {
    struct planner_config config;
    struct keeper *keeper; /* owned */

    /* The thread's. */
    struct seen *seen;        /* owned: one for each node of the last map */
    size_t n_seen;            /* 0: it has not served lately */
    uint64_t settled_version; /* of the map in which all is placed */

    pthread_mutex_t lock; /* guards what follows */
    struct job *jobs;     /* the oldest first */
    size_t n_jobs;
};

/* The map that is there; the caller owns a reference. Errors: those of
 * shard_reader_take() and meta_read_map() */
int planner_read_map(struct planner *planner, struct cluster_map **ret_map);

/* Make the next map of the one that is there, or say why not; -EALREADY:
 * nothing is to be done. Answers 0 or a negative errno, with words in `msg` if
 * need be. */
typedef int planner_edit(struct planner *planner,
                         Gabion__ClusterMap *map,
                         const void *context,
                         struct errmsg *msg);

/* Make a change; the edit runs again when somebody else has changed the map
 * meanwhile. Errors: those of the edit, but for -EALREADY; -EREMCHG, -ECANCELED
 * this replica does not lead any more; those of shard_run() */
int planner_change(struct planner *planner,
                   planner_edit *edit,
                   const void *context,
                   struct errmsg *msg);

/* Answer with what has become of a change. */
void planner_answer(struct rpc_request *rpc,
                    enum planner_method method,
                    int rc,
                    const struct errmsg *msg);

/* Whether the node is there. */
bool planner_nodes_is_up(const struct planner *planner, uint32_t node);

/* Declare the node dead; what it had moves. Errors: -ENOENT, those of
 * planner_change() */
int planner_nodes_give_up(struct planner *planner,
                          uint32_t node,
                          struct errmsg *msg);

/* Raise the feature level if every node of `map` supports a higher one. The
 * caller retries periodically, so failures are not reported. */
void planner_feature_raise(struct planner *planner,
                           const struct cluster_map *map);

/* Serve a request; consumes it. */
void planner_nodes_announce(struct planner *planner, struct rpc_request *rpc);
void planner_nodes_add(struct planner *planner, struct rpc_request *rpc);
void planner_nodes_declare_dead(struct planner *planner,
                                struct rpc_request *rpc);
void planner_nodes_change(struct planner *planner, struct rpc_request *rpc);
void planner_nodes_reclaim(struct planner *planner, struct rpc_request *rpc);
void admission_change_client(struct planner *planner, struct rpc_request *rpc);
void admission_admit_join(struct planner *planner, struct rpc_request *rpc);
