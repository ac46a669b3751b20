/* The cluster map in memory: nodes, default policy, placement, shards.
 *
 * A map is immutable and reference-counted. Readers hold a reference while they
 * use it. */
#pragma once

#include <stdint.h>

#include "cluster/map/slot_set.h"
#include "cluster/map/zone.h"
#include "cluster/validate/validate.h"
#include "common/crypto/access_key.h"
#include "common/err.h"
#include "common/object/objio.h"
#include "common/object/placement.h"
#include "common/tls/role.h"
#include "proto/cluster.pb-c.h"

constexpr unsigned CLUSTER_WEIGHT_DEFAULT = 100;
constexpr unsigned CLUSTER_WEIGHT_MAX = 1000000;

struct cluster_node {
    uint32_t id;
    uint32_t zone;
    char zone_name[ZONE_NAME_SIZE]; /* "": the zone has only a number */
    uint32_t weight;
    Gabion__WeightSource weight_source;
    /* cluster.conf leaves the weight to the size of the disk. This is not
     * encoded, because nodes of all releases compare the encoded map. */
    bool wants_disk_weight;
    bool is_dead;           /* declared dead, until it announces itself */
    bool is_draining;       /* serves its data, receives no new data */
    bool has_fast_metadata; /* on a separate SSD */
    bool is_crowded;        /* see Node in cluster.proto */
    uint64_t incarnation;   /* of its data directory; 0: not known yet */
    uint64_t joined_ms; /* join tokens created up to this time are invalid */
    /* id of the join attempt that used the last token; 0: none */
    uint64_t join;
    /* since the epoch: it is not declared dead before; 0: not in maintenance */
    uint64_t maintenance_until_ms;
    char *address;       /* owned, "host:port" */
    uint32_t disk_class; /* common/object/disk_class.h */
    Gabion__ClassSource class_source;
};

/* See ClassTable in cluster.proto, and placement_of_class() for the table. */
struct cluster_class {
    uint32_t n_assigned; /* 0: no policy names the class */
    Gabion__Spill spill;
    uint16_t codings[EC_K_MAX + 1]; /* by k: a bit for each m */
};

constexpr size_t CLUSTER_HOT_TIERS_MAX =
    (size_t)DISK_CLASSES * EC_K_MAX * (EC_M_MAX + 1);

struct cluster_shard {
    uint32_t id;
    /* The slots with which it was created, inclusive; 1..0 if it was added
     * later. For those that it serves now, see cluster_map.slot_shard. */
    uint32_t first_slot, last_slot;
    uint32_t replicas[15]; /* node ids, the preferred leader first */
    /* The id of each replica. A retired id is never reused. All 0: not known
     * yet. */
    uint64_t replica_ids[15];
    size_t n_replicas; /* at least 1 */
    /* The first members of its Raft group, if the shard was added later. */
    uint32_t initial_replicas[15];
    uint64_t initial_replica_ids[15];
    size_t n_initial_replicas;
};

/* Slots on their way to another shard; see SlotMove in cluster.proto. */
struct cluster_move {
    uint64_t number;
    uint32_t from, to; /* shards */
    struct slot_set slots;
};

/* The restrictions of a confined client; see Confines in cluster.proto. */
struct cluster_restrictions {
    uint32_t number; /* 0: not confined */
    char *path;      /* owned; "": all directories */
    uint64_t root;   /* inode of that directory; 0: not created yet */
    uint32_t above;
    bool is_read_only;
    Gabion__Squash squash;
    uint32_t owner_uid; /* 0: none */
    uint32_t owner_gid;
};

/* Per-second rate limits of a client's mounts; see ClientLimits in
 * cluster.proto. 0: unlimited. */
struct cluster_limits {
    uint32_t ops;
    uint64_t bytes;
};

/* A client's access through S3 gateways; see S3User in cluster.proto. */
struct cluster_s3_user {
    char access_key[ACCESS_KEY_ID_SIZE]; /* "": the client is not an S3 user */
    uint32_t uid, gid;
    bool owns_client;
    struct access_key_import import;
    Gabion__S3Identity *identity; /* owned by the map; may be NULL */
};

/* A client that may mount, use S3 gateways, or both. */
struct cluster_client_entry {
    uint64_t id; /* equals role.id */
    bool is_removed;
    char name[ROLE_NAME_SIZE];
    struct cluster_restrictions confines;
    struct cluster_limits limits;
    struct cluster_s3_user s3;
};

/* A data encryption key that has been used; see common/crypto/key_file.h. */
struct cluster_key {
    uint32_t number;
    uint64_t check; /* see cipher_key_check_value() */
};

/* These bits are all set in the id of a confined client, so that its
 * certificate shows the confinement. A node whose map does not list the
 * client's restrictions denies it everything. */
constexpr uint64_t CLUSTER_CONFINED_BITS = UINT64_C(0xffff) << 48;

/* The number of evicted sessions that a map lists. */
constexpr unsigned CLUSTER_EVICTED_MAX = 256;

struct cluster_map {
    uint64_t id; /* of the cluster */
    uint64_t version;
    uint32_t feature_level;     /* common/feature.h */
    struct objio_policy policy; /* default policy of files */
    /* The first n_assigned nodes of a partition's list are its assigned nodes.
     * This is the block count of the widest policy in use. */
    uint32_t n_assigned;
    uint32_t n_assigned_before;                 /* ClusterMap.former_homes */
    struct cluster_class classes[DISK_CLASSES]; /* the first is unused */
    uint32_t hot_tiers[CLUSTER_HOT_TIERS_MAX];  /* ClusterMap.hot_tier */
    size_t n_hot_tiers;
    struct cluster_node *nodes; /* owned, ascending ids */
    size_t n_nodes;
    struct cluster_client_entry *clients; /* owned, ascending ids */
    size_t n_clients;
    uint64_t forgotten[MAP_CLIENTS_MAX]; /* ClusterMap.forgotten */
    size_t n_forgotten;
    uint32_t n_reuses[MAP_CLIENTS_MAX + 1];       /* by realm */
    uint64_t first_sessions[MAP_CLIENTS_MAX + 1]; /* see Confines, by number */
    struct cluster_alias
        *aliases; /* owned; see cluster/map/cluster_aliases.h */
    size_t n_aliases;
    Gabion__RemovedCopies *removed_copies; /* owned; may be NULL */
    struct cluster_admin *admins; /* owned; see cluster/map/cluster_admins.h */
    size_t n_admins;
    bool has_mirrored;
    bool has_draining;
    bool is_draining[MAP_CLIENTS_MAX + 1]; /* by realm */
    bool is_mirrored[MAP_CLIENTS_MAX + 1]; /* by realm */
    bool has_confined;                     /* some client is confined */
    bool has_limited;                      /* some client has rate limits */
    /* the enclosing realm, indexed by realm */
    uint16_t realm_parent[MAP_CLIENTS_MAX + 1];
    struct cluster_shard *shards; /* owned; shards[i].id == i */
    size_t n_shards;
    /* Target number of replicas per shard, if there are enough nodes; 0: keep
     * the current number. */
    uint32_t n_replicas;
    uint32_t n_replicas_min; /* ClusterMap.min_replicas */

    /* The table in cluster_settings.c describes these. 0: never, unlimited. */
    uint32_t dead_after_s;
    uint32_t scrub_period_s;
    uint32_t orphan_after_s;
    uint32_t rewrite_after_s;
    uint32_t min_nines;
    bool manual_shards;
    bool strict_policy;
    uint64_t repair_bytes_per_s;

    uint64_t evicted[CLUSTER_EVICTED_MAX]; /* sessions, oldest first */
    size_t n_evicted;
    uint32_t client_level;    /* the lowest that a program must support */
    uint32_t last_node;       /* highest id of a removed node; 0: none */
    struct cluster_key *keys; /* owned; new data uses the last one */
    size_t n_keys;
    uint16_t slot_shard[METADATA_SLOTS];  /* the shard that serves each slot */
    uint16_t slot_target[METADATA_SLOTS]; /* the shard that is to serve it */
    bool has_slot_table;          /* they may differ from the initial slots */
    bool has_manual_slots;        /* that table is not `automatic` */
    uint64_t slots_version;       /* number of the last finished move */
    struct cluster_move moves[1]; /* in progress */
    size_t n_moves;
    struct placement *placement; /* holds a reference */
    uint64_t layout;             /* see cluster_map_layout() */
    int refs;                    /* atomic */
};

/* Validate `message` and build a map from it. Errors: -EINVAL with the reason
 * in `msg`, -ENOMEM */
MUST_CHECK int cluster_map_decode(const Gabion__ClusterMap *message,
                                  struct cluster_map **ret_map,
                                  struct errmsg *msg);

/* Encode the map as a protobuf message. The caller frees it with
 * gabion__cluster_map__free_unpacked(message, NULL). Returns NULL when out of
 * memory. */
Gabion__ClusterMap *cluster_map_encode(const struct cluster_map *map);

/* Set the zone name of a node of an encoded map. Errors: -ENOMEM */
MUST_CHECK int cluster_map_name_zone(Gabion__Node *node, const char *name);

/* Load a map from a cluster.conf file. The map has version 1 and a newly
 * computed placement.
 *
 * Errors, described in `msg`: those of config_read(), -EINVAL, -ENOMEM */
MUST_CHECK int cluster_map_load(const char *path,
                                struct cluster_map **ret_map,
                                struct errmsg *msg);

/* The section to append to the cluster.conf from which `conf` was loaded, for a
 * node that was added later. The caller frees it. NULL: out of memory. */
char *cluster_map_print_added(const struct cluster_map *conf,
                              uint32_t node,
                              const char *address);

struct cluster_map *cluster_map_ref(struct cluster_map *map);
void cluster_map_unref(struct cluster_map *map); /* NULL is allowed */

/* Return the layout: a fingerprint of everything that determines where blocks
 * belong, namely the assigned nodes of each partition and the incarnations of
 * their data directories. Spares are excluded. The value is equal on all
 * machines and never 0. */
uint64_t cluster_map_layout(const struct cluster_map *map);

/* Return `n_assigned` (see struct cluster_map) for an encoded map. */
uint32_t cluster_map_count_assigned(const Gabion__ClusterMap *message);

/* Whether the ids of the shard's replicas are known. */
bool cluster_shard_has_ids(const struct cluster_shard *shard);

/* Return the id of the shard's replica on `node`, or 0 if the map assigns none
 * to the node or the id is not known. */
uint64_t cluster_shard_replica_on(const struct cluster_shard *shard,
                                  uint32_t node);

/* How many replicas of metadata shards the map gives to the node. */
size_t cluster_map_count_replicas(const struct cluster_map *map, uint32_t node);

/* The client with this id, or NULL: it may have been added a moment ago, or
 * removed long ago. Borrowed from the map. */
const struct cluster_client_entry *cluster_map_client(
    const struct cluster_map *map,
    uint64_t id);

/* The present or the first removed client with this name, or NULL. Borrowed. */
const struct cluster_client_entry *cluster_map_find_client(
    const struct cluster_map *map,
    const char *name,
    bool is_removed);

/* Whether the session belongs to a mount that has been evicted. */
bool cluster_map_is_evicted(const struct cluster_map *map, uint64_t session);

/* The number of the key for new data; 0: there is none. */
uint32_t cluster_map_newest_key(const struct cluster_map *map);

/* Whether `realm` (cluster/meta/ino.h) is `top` or is nested in it at any
 * depth. */
bool cluster_map_is_within(const struct cluster_map *map,
                           uint32_t realm,
                           uint32_t top);

/* The node with this id, or NULL. Borrowed from the map. */
const struct cluster_node *cluster_map_node(const struct cluster_map *map,
                                            uint32_t id);

/* Whether only a mirror may change the realm, or one that encloses it. */
bool cluster_map_is_mirrored(const struct cluster_map *map, uint32_t realm);

/* Whether the realm, or one that encloses it, is in ClusterMap.draining. */
bool cluster_map_is_draining(const struct cluster_map *map, uint32_t realm);
