/* Declarations shared by the planner's files. planner.c has the thread and the
 * automatic changes, planner_nodes.c the requests about nodes, and admission.c
 * the admission of clients and joining machines. All of this code but
 * balancer.c runs on the planner's thread. */
#pragma once

#include <stdatomic.h>
#include <stddef.h>

#include "cluster/calls/leader_search.h"
#include "common/log.h"
#include "storaged/membership/slot_relief.h"
#include "storaged/meta/planner/census.h"
#include "storaged/meta/planner/planner.h"

/* The progress of planner_recovery.c since the node has started. */
struct planner_recovery {
    atomic_bool allows_sessions; /* read by any thread */
    int64_t began_ms;            /* clock_mono_ms(); 0: not yet */
    int64_t due_ms; /* of the next attempt; INT64_MAX: none is needed */
    int64_t adopts_until_ms;       /* the content of other maps; 0: never */
    bool is_reclaimed[SHARDS_MAX]; /* this planner has recorded its recovery */
    uint32_t next_shard;           /* to query */
    bool has_shard[SHARDS_MAX];    /* its session numbers have been passed */
    uint8_t has_node[(UINT16_MAX + 1) / 8]; /* bits: its map has been passed */
};

/* The progress of planner_clients.c. */
struct planner_clients {
    struct census census;
    unsigned n_passes_left; /* 0: no census is in progress */
    uint64_t n_reuses;      /* cluster_reuse_count() when it began */
    size_t n_kept;          /* removed entries that the last one left */
    int64_t due_ms;   /* of the next one, unless more entries are removed */
    int64_t retry_ms; /* nothing is done before, after a failure */

    uint32_t node;     /* the lowest id whose blocks remain to be searched */
    uint64_t position; /* of block_census_step() on that node */

    /* When each number was last seen free, and in use; 0: never. */
    int64_t free_ms[MAP_CLIENTS_MAX + 1];
    int64_t used_ms[MAP_CLIENTS_MAX + 1];
};

/* The state of balancer.c, which only its own job accesses. */
struct balancer {
    struct shard_job job;
    struct slot_relief relief;           /* the latest sample */
    int64_t sampled_ms;                  /* its time; 0: there is none */
    uint64_t slots_version;              /* of its map */
    uint64_t n_requests[METADATA_SLOTS]; /* the leaders' counters then */
    struct balancer_shard {
        uint32_t leader;
        uint64_t term;
        unsigned n_overloaded; /* samples in a row */
        unsigned n_lasting; /* likewise, but not reset by an attempt to move */
        int64_t retry_ms;   /* no relief is planned before */
    } shards[SHARDS_MAX];
};

/* A second job on the planner's state. */
extern const struct shard_job_type balancer_job;

struct planner_crowding {
    size_t next_index; /* of the next node to query */
    int64_t queried_ms;
    int64_t
        ended_ms; /* when a node last ceased to be crowded; 0: one is again */
    int64_t hold_ms, held_until_ms; /* no node ceases to be before then */
};

struct planner {
    struct shard_job job;
    struct balancer balancer;

    /* Accessed only by the planner's thread. */
    struct seen *seen;        /* owned: one for each node of the last map */
    size_t n_seen;            /* 0: this replica has not served recently */
    int64_t gathers_until_ms; /* requests wait until then */
    /* map version that needs no further placement changes */
    uint64_t placed_version;
    struct leader_search polled; /* in the destination of a move */
    struct log_limit slot_warnings;
    struct planner_recovery recovery;
    struct planner_clients clients;
    struct planner_crowding crowding;
    /* By class: for the latest drain, removal or change of class of a node. */
    struct census policies[DISK_CLASSES];
};

/* When the node was last seen, which for a new node or leader is `now_ms`. */
int64_t planner_last_seen(const struct planner *planner,
                          uint32_t node,
                          int64_t now_ms);

/* Read the current map; the caller owns a reference. Errors: those of
 * shard_reader_take() and meta_read_map() */
int planner_read_map(struct planner *planner, struct cluster_map **ret_map);

/* Callback that edits the current map into the next one. Returns 0, -EALREADY
 * if no change is needed, or another negative errno, optionally described in
 * `msg`. */
typedef int planner_edit(struct planner *planner,
                         Gabion__ClusterMap *map,
                         const void *context,
                         struct errmsg *msg);

/* Change the map with `edit`, which runs again if the map was changed
 * concurrently. Errors: those of `edit`, except -EALREADY; -EREMCHG, -ECANCELED
 * this replica is no longer the leader; those of shard_run() */
int planner_change(struct planner *planner,
                   planner_edit *edit,
                   const void *context,
                   struct errmsg *msg);

/* Reply to the request with the outcome of a change. */
void planner_reply(struct rpc_request *rpc, int rc, const struct errmsg *msg);

/* Whether the node is up. */
bool planner_nodes_is_up(const struct planner *planner, uint32_t node);

/* The requests that the planner of a large cluster takes at a time. */
constexpr unsigned PLANNER_BATCH_MAX = 64;

/* Try to enter all announcements among `requests` in one version of the map.
 * The caller then serves each request as usual, which reports any error.
 * Returns the number of announcements. */
size_t planner_nodes_announce_all(struct planner *planner,
                                  const struct shard_job_request *requests,
                                  size_t n);

/* Declare the nodes dead, so that their data moves to other nodes. Errors:
 * -ENOENT, those of planner_change() */
int planner_nodes_mark_dead(struct planner *planner,
                            const uint32_t *nodes,
                            size_t n,
                            struct errmsg *msg);

/* Give the node the class of its disk. Errors, described in `msg`: -ENOSPC its
 * present class needs it; -EAGAIN that is not known yet; those of
 * planner_change() */
int planner_nodes_detect_class(struct planner *planner,
                               uint32_t node,
                               struct errmsg *msg);

/* If shard 0 has been recovered, advance its map and its session numbers past
 * those that the rest of the cluster knows. The caller retries periodically. */
void planner_recovery_run(struct planner *planner);

/* Raise the feature level if every node of `map` supports a higher one. The
 * caller retries periodically, so failures are not reported. */
void planner_feature_raise(struct planner *planner,
                           const struct cluster_map *map);

/* Set the weights that follow the size of a disk and are yet to be measured.
 * The caller retries periodically, so failures are not reported. */
void planner_weights_measure(struct planner *planner,
                             const struct cluster_map *map);

/* End the maintenance of nodes whose time is up. The caller retries
 * periodically, so failures are not reported. */
void planner_admin_end_maintenance(struct planner *planner,
                                   const struct cluster_map *map);

/* Free the entries of removed clients and volumes that nothing refers to.
 * Errors, described in `msg`: -EAGAIN call it again; those of planner_change()
 */
int planner_clients_free(struct planner *planner, struct errmsg *msg);

/* The numbers whose new generation some mounts may not know yet. */
struct realm_set planner_clients_resting(const struct planner *planner);

/* Call planner_clients_free() if that is due. */
void planner_clients_maintain(struct planner *planner,
                              const struct cluster_map *map);

/* Begin or finish a move of slots, if one is due. Returns the delay until the
 * next call; INT64_MAX if no slot is to move. */
int64_t planner_slots_advance(struct planner *planner,
                              const struct cluster_map *map);

/* Record in the map which nodes have little room for metadata. */
void planner_crowding_watch(struct planner *planner,
                            const struct cluster_map *map);

/* Record in the map which hot tiers are full or have failed. */
void planner_spill_watch(struct planner *planner,
                         const struct cluster_map *map);

/* Request handlers. Each one serves and consumes its request. */
void planner_nodes_announce(struct planner *planner, struct rpc_request *rpc);
void planner_nodes_add(struct planner *planner, struct rpc_request *rpc);
void planner_nodes_declare_dead(struct planner *planner,
                                struct rpc_request *rpc);
void planner_nodes_change(struct planner *planner, struct rpc_request *rpc);
void planner_nodes_reclaim(struct planner *planner, struct rpc_request *rpc);
void planner_admin_serve(struct planner *planner, struct rpc_request *rpc);
void admission_change_client(struct planner *planner, struct rpc_request *rpc);
void admission_admit_join(struct planner *planner, struct rpc_request *rpc);
