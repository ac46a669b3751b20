/* The cluster map in memory: nodes, default policy, placement, shards.
 * Immutable and counted: readers keep a reference while they use it. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/objio.h"
#include "common/object/placement.h"
#include "common/tls/role.h"
#include "proto/cluster.pb-c.h"
#include "proto/validate.h"

struct cluster_node {
    uint32_t id;
    uint32_t zone;
    uint32_t weight;
    uint64_t incarnation; /* of its data directory; 0: not known yet */
    bool is_dead;         /* given up until it announces itself */
    bool is_draining;     /* serves what it has, gets nothing new */
    uint64_t joined_ms;   /* join tokens made until then are void */
    uint64_t join;        /* which attempt has used the last one; 0: none */
    char *address;        /* owned, "host:port" */
};

struct cluster_shard {
    uint32_t id;
    uint32_t first_slot, last_slot; /* serves these and those between */
    uint32_t replicas[15];          /* node ids, the preferred leader first */
    uint64_t replica_ids[15]; /* of each of them, never used again once it is
                                 given up; all 0: not known yet */
    size_t n_replicas;        /* at least 1 */
};

/* What a client must keep to, as the message of that name says. */
struct cluster_confines {
    uint32_t number; /* 0: to nothing */
    char *path;      /* owned; "": all directories */
    uint64_t root;   /* inode of that directory; 0: it is not there yet */
    uint32_t above;
    bool is_read_only;
    Gabion__Squash squash;
};

/* How much its mounts may do in a second, as the message of that name says; 0:
 * as much as they can. */
struct cluster_limits {
    uint32_t ops;
    uint64_t bytes;
};

/* Who was given an identity to mount with. */
struct cluster_mounter {
    uint64_t id; /* as that of the struct role */
    bool is_removed;
    char name[ROLE_NAME_SIZE];
    struct cluster_confines confines;
    struct cluster_limits limits;
};

/* A key that data has been encrypted with, as in common/crypto/key_file.h. */
struct cluster_key {
    uint32_t number;
    uint64_t check; /* see cipher_check() */
};

/* All set in the ids of clients that are confined, so that certificates say it:
 * a node whose map does not tell to what lets them do nothing. */
#define CLUSTER_CONFINED_BITS (UINT64_C(0xffff) << 48)

struct cluster_map {
    uint64_t id; /* of the cluster */
    uint64_t version;
    uint32_t feature_level;     /* common/feature.h */
    struct objio_policy policy; /* of files that have no other one */
    uint32_t n_homes; /* the first so many nodes of a partition's list are
                         homes: as many as the widest policy in use has blocks
                       */
    struct cluster_node *nodes; /* owned, ascending ids */
    size_t n_nodes;
    struct cluster_mounter *clients; /* owned, ascending ids */
    size_t n_clients;
    bool has_confined;                         /* any of them is */
    bool has_limited;                          /* any of them has limits */
    uint16_t realm_above[MAP_CLIENTS_MAX + 1]; /* by realm: the one around
                                                       it */
    struct cluster_shard *shards;              /* owned; shards[i].id == i */
    size_t n_shards;
    uint32_t n_replicas;     /* that a shard should have, if there are so many
                                nodes; 0: as many as it has */
    uint32_t dead_after_s;   /* when a silent node is declared dead; 0: never */
    uint32_t scrub_period_s; /* in which a node checks all its blocks; 0: never
                              */
    uint32_t orphan_after_s; /* blocks that nobody has committed for so long are
                                deleted; 0: never */
    uint32_t rewrite_after_s; /* a fragmented file that has been quiet for so
                                 long is rewritten; 0: nothing ever is */
    uint32_t
        last_node; /* no node above that id has been removed; 0: none has */
    struct cluster_key keys[OBJECT_KEYS_MAX]; /* new data gets the last one */
    size_t n_keys;
    uint16_t slot_shard[1024];   /* the shard of each metadata slot */
    struct placement *placement; /* counted */
    uint64_t layout;             /* see cluster_map_layout() */
    int refs;                    /* atomic */
};

/* From a message, validated. Errors: -EINVAL with the reason in `msg`, -ENOMEM
 */
MUST_CHECK int cluster_map_decode(const Gabion__ClusterMap *message,
                                  struct cluster_map **ret_map,
                                  struct errmsg *msg);

/* As a message for the wire; free with
 * gabion__cluster_map__free_unpacked(message, NULL). NULL when out of memory.
 */
Gabion__ClusterMap *cluster_map_encode(const struct cluster_map *map);

/* From a cluster.conf file: [cluster] id= policy= unit= min_write=
 * shards= replicas= dead_after= scrub_period= orphan_after= rewrite_after=,
 * [node N] address= zone= weight=; see cluster_map_load.c. The version is 1,
 * the placement is computed. Errors: those of config_read(), -EINVAL, -ENOMEM,
 * with the reason in `msg` */
MUST_CHECK int cluster_map_load(const char *path,
                                struct cluster_map **ret_map,
                                struct errmsg *msg);

struct cluster_map *cluster_map_ref(struct cluster_map *map);
void cluster_map_unref(struct cluster_map *map); /* NULL is allowed */

/* A fingerprint of what decides where the blocks of objects must be: the homes
 * of each partition, and which data directories these are. Equal on all
 * machines, and never 0. Spares do not count. */
uint64_t cluster_map_layout(const struct cluster_map *map);

/* The `n_homes` of a map that is a message. */
uint32_t cluster_map_count_homes(const Gabion__ClusterMap *message);

/* Whether the ids of the shard's replicas are known. */
bool cluster_shard_has_ids(const struct cluster_shard *shard);

/* The id of the shard's replica on `node`; 0 when there shall be none, or it is
 * not known. */
uint64_t cluster_shard_replica_on(const struct cluster_shard *shard,
                                  uint32_t node);

/* How many replicas of metadata shards the map gives to the node. */
size_t cluster_map_count_replicas(const struct cluster_map *map, uint32_t node);

/* Whether a node may be given new blocks and replicas. */
bool cluster_node_is_usable(const struct cluster_node *node);

/* The client with this id, or NULL: it may have been added a moment ago.
 * Borrowed from the map. */
const struct cluster_mounter *cluster_map_client(const struct cluster_map *map,
                                                 uint64_t id);

/* The number of the key for new data; 0: there is none. */
uint32_t cluster_map_newest_key(const struct cluster_map *map);

/* Whether `realm` (proto/ino.h) is `top` or lies somewhere below it. */
bool cluster_map_is_within(const struct cluster_map *map,
                           uint32_t realm,
                           uint32_t top);

/* The node with this id, or NULL. Borrowed from the map. */
const struct cluster_node *cluster_map_node(const struct cluster_map *map,
                                            uint32_t id);
