/* The state that the nodes of a cluster report, and the health that follows
 * from it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/object/ec.h"
#include "common/rpc/rpc_client.h"
#include "proto/block.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "proto/snapshot.pb-c.h"
#include "proto/usage.pb-c.h"

struct space_accounts;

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
    bool up;     /* it replied, as the expected node */
    bool is_old; /* not up: its release is no longer served */
    /* Its data directory is unknown to the map, so its previous blocks are
     * lost. */
    bool is_new;
    bool is_unverified;         /* up, but some shard has not checked its blocks
                                   since it started */
    bool has_damage;            /* that its shards have yet to record */
    bool has_clock;             /* it reported its time */
    struct errmsg failure;      /* why it is not up */
    struct errmsg conf_warning; /* about its cluster.conf; "": none */
    uint64_t machine;           /* equal for the nodes of a host; 0: unknown */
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
    /* Like filesystem, total and available; 0 if it cannot measure them. */
    uint64_t metadata_filesystem, metadata_total, metadata_available;
    Gabion__NodeStatsReply
        *reply; /* owned: for its certificates; NULL: it is not up */
    struct served_calls served[LATENCY_KINDS]; /* by this process */
};

/* One replica of a metadata shard. */
struct replica_status {
    uint32_t node;
    bool is_catching_up;   /* its log or database is behind the leader's */
    bool up;               /* it replied */
    struct errmsg failure; /* why it is not up */
    bool leads;            /* it considers itself the leader */
    uint32_t behind;       /* leaders: as in ShardStatsReply */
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
    uint64_t kept_size, kept_ms;
    uint64_t snapshot_size, trash_size;
    uint64_t n_rewrite, rewrite_bytes_per_s;
    /* Policies of its objects, by class: bit m of element k is set for k+m. */
    uint16_t policies[DISK_CLASSES][EC_K_MAX + 1];
    uint64_t members[15]; /* leaders: ids of the group's members */
    size_t n_members;
    size_t n_voters;                /* among the members */
    Gabion__ShardStatsReply *reply; /* owned: for its lists; NULL: none */
};

/* Health, from best to worst. The numbers are those of gabion_cluster_health.
 */
enum status_health {
    HEALTH_GOOD,     /* everything is up */
    HEALTH_UNKNOWN,  /* no fault is known, but not everything was checked */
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
    size_t n_searching_shards; /* that still search for outdated codings */
    size_t n_unverified;       /* nodes with is_unverified */
    size_t n_damaged;          /* the other nodes with has_damage */
    /* The most assigned nodes of one stripe that are unreachable or have lost
     * all their blocks. */
    int n_absent;
    bool has_full_nodes; /* some nodes have no space for blocks */
    int n_nodes_needed;  /* additional nodes needed to hold a full stripe */
    int margin;     /* fewest further block losses that a stripe tolerates */
    int n_doubtful; /* of those: may have happened already */
    /* `margin` when no block is missing. Files may have a policy that tolerates
     * fewer losses than the default one. */
    int margin_max;
    uint32_t weakest_policy;      /* the one that has `margin_max` */
    uint32_t outdated_policy;     /* as in ShardStatsReply */
    uint64_t n_rewrite;           /* mostly dead objects and fragmented files */
    uint64_t rewrite_bytes_per_s; /* recent rewrite rate */
    uint64_t n_narrow;            /* objects that await a wider code */
    uint64_t narrow_size;         /* their bytes, without parity */
};

/* The data keys on the nodes that are up. */
struct key_status {
    size_t n_lacking;   /* nodes that lack a key */
    size_t n_unchecked; /* nodes that have not reported on every key */
    int n_holders; /* nodes known to have the rarest key; INT_MAX: no keys */
};

struct cluster_status {
    struct cluster_map *map;     /* holds a reference */
    struct node_status *nodes;   /* owned: one per node of the map */
    struct shard_status *shards; /* owned: one per shard of the map */
    size_t n_shards;
    struct repair_status repair;
    struct key_status keys;
    /* How many more nodes can verifiably be lost now. Negative: some data is
     * unreadable now. */
    int n_losable;
    enum status_health redundancy;   /* ignoring space and links */
    enum status_health health;       /* overall */
    bool lacks_time;                 /* no majority of clocks agree */
    struct link_faults *own_faults;  /* owned: of this process; may be NULL */
    Gabion__ListMountsReply *mounts; /* owned; NULL: not fetched */
    Gabion__ListSnapshotsReply *schedules; /* owned; NULL: not fetched */
    Gabion__ListSnapshotsReply *snapshots; /* owned; NULL: not fetched */
    const Gabion__ListQuotasReply *quotas; /* borrowed; NULL: not fetched */
    const struct space_accounts *accounts; /* borrowed; NULL: not fetched */
};

/* Query all nodes of the map in parallel, until `deadline_ms`
 * (clock_mono_ms()). In a large cluster the later queries wait for their turn,
 * and get that much more time. Nodes that do not reply are not an error. The
 * caller releases the result with status_clear().
 *
 * Errors: -ENOMEM; -EINVAL an address is invalid */
MUST_CHECK int status_query(struct rpc_client *rpc,
                            struct cluster_map *map,
                            int64_t deadline_ms,
                            struct cluster_status *ret_status);

void status_clear(struct cluster_status *status);

/* Packed policies, each with only a coding and a class. */
struct policy_list {
    uint32_t policies[DISK_CLASSES * EC_K_MAX * (EC_M_MAX + 1)];
    size_t n;
};

/* The default policy, and then those of stored objects, by class. */
struct policy_list status_list_policies(const struct cluster_status *status);

/* The node with this id. One that the map lacks appears as down. */
const struct node_status *status_node(const struct cluster_status *status,
                                      uint32_t id);

/* Whether the node at index `i` of the map should be up, but is not. Nodes that
 * are dead or have never started do not count. */
bool status_is_node_down(const struct cluster_status *status, size_t i);

/* How many entries a replica is behind the leader; 0 if there is no leader. */
uint64_t status_lag(const struct shard_status *shard,
                    const struct replica_status *replica);

/* The most advanced replica that has replied, if any has. */
const struct replica_status *status_newest_replica(
    const struct shard_status *shard);

/* The slow part of a node, or NULL. The reports of other nodes count only while
 * it is down. */
const Gabion__SlowPart *status_slow_part(const struct cluster_status *status,
                                         size_t index);

/* The number of nodes that are up, but slow. */
size_t status_slow_count(const struct cluster_status *status);
