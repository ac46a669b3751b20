/* `gabion status`: the state that the nodes of a cluster report. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/object/ec.h"
#include "common/rpc/rpc_client.h"
#include "ctl/util/json.h"
#include "ctl/util/mirror_figures.h"
#include "proto/block.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "proto/snapshot.pb-c.h"

/* The kinds of request whose latency a node reports. */
enum latency_kind {
    LATENCY_WRITE,  /* of a block */
    LATENCY_READ,   /* of a block */
    LATENCY_SYNC,   /* of the node's blocks */
    LATENCY_COMMIT, /* of a metadata change */
    LATENCY_KINDS
};

/* A number of requests and their total duration. */
struct served_calls {
    uint64_t n;
    uint64_t sum_ns;
};

/* One node. */
struct node_status {
    const char *address; /* borrowed from the map */
    uint32_t id;
    bool up; /* it replied, as the expected node */
    /* Its data directory is unknown to the map, so its previous blocks are
     * lost. */
    bool is_new;
    bool is_unverified;         /* up, but some shard has not checked its blocks
                                   since it started */
    bool has_clock;             /* it reported its time */
    struct errmsg failure;      /* why it is not up */
    struct errmsg conf_warning; /* about its cluster.conf; "": none */
    uint64_t filesystem;        /* equal for nodes that share one */
    uint64_t total;             /* bytes of its filesystem */
    uint64_t available;         /* bytes that may still be stored */
    uint64_t used;              /* bytes on the disk */
    uint64_t n_blocks;
    uint64_t block_bytes;    /* of these blocks */
    uint64_t instance;       /* random id of the running process */
    uint64_t put_bytes;      /* block bytes stored by this process */
    uint64_t get_bytes;      /* block bytes read by this process */
    uint64_t n_held_orphans; /* by a mass-deletion alarm; 0: no alarm */
    int64_t clock_offset_ms; /* its clock minus the local clock */
    int64_t clock_error_ms;  /* uncertainty of clock_offset_ms */
    /* Like filesystem, total and available; 0 if its release reports none. */
    uint64_t metadata_filesystem, metadata_total, metadata_available;
    Gabion__NodeStatsReply
        *reply; /* owned: for its certificates; NULL: it is not up */
    /* by this process; zero if its release does not report them */
    struct served_calls served[LATENCY_KINDS];
};

/* One replica of a metadata shard. */
struct replica_status {
    uint32_t node;
    bool is_catching_up;   /* its log or database is behind the leader's */
    bool up;               /* it replied */
    struct errmsg failure; /* why it is not up */
    bool leads;            /* it considers itself the leader */
    uint64_t term;
    uint64_t applied;   /* index of the last entry */
    uint64_t committed; /* leaders: index of the last committed entry */
    uint64_t n_inodes, n_objects, n_garbage, n_sessions, n_leases;
    /* This and the following fields are as in ShardStatsReply. */
    uint64_t n_repair, n_endangered;
    int margin;
    uint64_t layout;
    uint64_t repair_bytes_per_s, repair_objects_per_hour;
    uint64_t n_lost, n_passes;
    uint64_t n_missed_schedules;
    struct mirror_figures mirrors;
    uint64_t kept_size, kept_ms;
    uint64_t snapshot_size, trash_size;
    uint64_t n_rewrite, rewrite_bytes_per_s;
    /* Policies of its objects: bit m of element k is set for k+m. */
    uint16_t policies[EC_K_MAX + 1];
    uint64_t members[15]; /* leaders: ids of the group's members */
    size_t n_members;
    Gabion__ShardStatsReply *reply; /* owned: for its lists; NULL: none */
};

/* Health, from best to worst. */
enum status_health {
    HEALTH_GOOD,     /* everything is up */
    HEALTH_DEGRADED, /* something is down or full, but more may fail */
    HEALTH_AT_RISK   /* no further failure is tolerated, or writes lack space */
};

/* One metadata shard. */
struct shard_status {
    uint32_t id;
    enum status_health health;
    struct replica_status replicas[15]; /* the preferred leader first */
    size_t n_replicas;
    size_t n_up;
    const struct replica_status *leader; /* one of `replicas`, or NULL */
};

/* What keeps a repair from finishing. */
enum repair_obstacle {
    OBSTACLE_NONE,
    OBSTACLE_TOO_FEW_NODES, /* for a full stripe */
    OBSTACLE_NODES_DOWN,    /* blocks are assigned to them */
    OBSTACLE_SPACE,         /* nodes are full, and nothing is restored */
};

/* The state of block repair, summed over all shards. */
struct repair_status {
    uint64_t n_objects;    /* with blocks that may be missing or misplaced */
    uint64_t n_endangered; /* of those: tolerate no further block loss */
    uint64_t n_lost;       /* of those: have lost too many blocks */
    uint64_t bytes_per_s;  /* recent restore rate */
    uint64_t left_s;       /* estimated; 0: not known, or it waits */
    /* Shards that have no leader or have not finished checking their blocks. */
    size_t n_unchecked_shards;
    size_t n_unverified; /* nodes with is_unverified */
    /* The most assigned nodes of one stripe that are unreachable or have lost
     * all their blocks. */
    int n_absent;
    bool has_full_nodes; /* some nodes have no space for blocks */
    int n_nodes_needed;  /* additional nodes needed to hold a full stripe */
    int margin; /* fewest further block losses that a stripe tolerates */
    /* `margin` when no block is missing. Files may have a policy that tolerates
     * fewer losses than the default one. */
    int margin_max;
    /* How many more nodes can verifiably be lost now. Negative: some data is
     * unreadable now. */
    int n_losable;
    uint64_t n_rewrite;           /* mostly dead objects and fragmented files */
    uint64_t rewrite_bytes_per_s; /* recent rewrite rate */
};

struct cluster_status {
    struct cluster_map *map;     /* holds a reference */
    struct node_status *nodes;   /* owned: one per node of the map */
    struct shard_status *shards; /* owned: one per shard of the map */
    size_t n_shards;
    struct repair_status repair;
    enum status_health redundancy;   /* ignoring space and links */
    enum status_health health;       /* overall */
    bool lacks_time;                 /* no majority of clocks agree */
    struct link_faults *own_faults;  /* owned: of this process; may be NULL */
    Gabion__ListMountsReply *mounts; /* owned; NULL: not fetched */
    Gabion__ListSnapshotsReply *schedules; /* owned; NULL: not fetched */
};

/* Query all nodes of the map in parallel, until `deadline_ms`
 * (clock_mono_ms()). Nodes that do not reply are not an error. The caller
 * releases the result with status_clear().
 *
 * Errors: -ENOMEM; -EINVAL an address is invalid */
MUST_CHECK int status_collect(struct rpc_client *rpc,
                              struct cluster_map *map,
                              int64_t deadline_ms,
                              struct cluster_status *ret_status);

/* Like status_collect(), but waits out transient states, because the result may
 * trigger an alert. A shard with a quorum soon has a leader again, as after a
 * leadership transfer, and a small shard verifies a restarted node equally
 * quickly. All nodes are queried repeatedly until then, for at most
 * `patience_ms`. A round is also repeated if it has missed a node that a relay
 * reaches. Each round, and each search for relays, has `timeout_ms` to
 * complete. Errors: those of status_collect() */
MUST_CHECK int status_collect_stable(struct rpc_client *rpc,
                                     struct cluster_map *map,
                                     int64_t timeout_ms,
                                     int64_t patience_ms,
                                     struct cluster_status *ret_status);

void status_clear(struct cluster_status *status);

/* Sum up the block state that the leaders report. The nodes and shards in
 * `status` must already be classified (status_repair.c). */
struct repair_status status_repair(const struct cluster_status *status);

/* Whether the node at index `i` of the map should be up, but is not. Nodes that
 * are dead or have never started do not count. */
bool status_is_node_down(const struct cluster_status *status, size_t i);

/* How many entries a replica is behind the leader; 0 if there is no leader. */
uint64_t status_lag(const struct shard_status *shard,
                    const struct replica_status *replica);

/* Call `report` with each warning: faulty links, mass-deletion alarms,
 * certificates that expire soon or are not renewed, edits of cluster.conf that
 * have no effect, clock skew, blocks that are not spread over the hosts, and a
 * disk that limits the capacity. For the warnings about space, see
 * status_space.h. */
typedef void status_warning_cb(const char *warning, void *context);
void status_find_warnings(const struct cluster_status *status,
                          status_warning_cb *report,
                          void *context);

/* Print the status as text, starting with the health and its reasons. Shards
 * are listed only if they have a problem, or with `verbose`. */
void status_print(const struct cluster_status *status,
                  bool verbose,
                  FILE *file);

/* Return "healthy", "degraded" or "at risk". Static. */
const char *status_health_name(enum status_health health);

/* List the reasons for the health, such as "1 node down, 3 objects to
 * repair". */
void status_describe_health(const struct cluster_status *status,
                            struct errmsg *ret_text);

/* Print the status as one JSON object. */
void status_print_json(const struct cluster_status *status, FILE *file);

/* Summarize the progress of repair, such as "3 objects to repair, 1 endangered,
 * 12 MiB/s, about 2 minutes left". */
void status_describe_repair(const struct repair_status *repair,
                            struct errmsg *ret_text);

enum repair_obstacle status_find_obstacle(const struct repair_status *repair);

/* What the repair waits for, such as "1 more node"; "" if it can finish. */
struct errmsg status_describe_obstacle(const struct repair_status *repair);

/* Print the state of the blocks, and how many more nodes may fail. */
void status_print_repair(const struct cluster_status *status, FILE *file);

/* Add the members "repair" and "rewrite" to a JSON object. */
void status_put_repair(const struct repair_status *repair, json_t **object);

/* Fetch the details of backup jobs and missed schedules, if there are any. */
void status_fetch_schedules(struct cluster_status *status,
                            struct rpc_client *rpc,
                            int64_t timeout_ms);

/* The most advanced replica that has replied, if any has. */
const struct replica_status *status_newest_replica(
    const struct shard_status *shard);

/* As the leader of shard 0 reports them; zeros if there is none. */
struct mirror_figures status_mirrors(const struct cluster_status *status);
