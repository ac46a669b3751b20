/* `gabion status`: what the nodes of a cluster say of themselves. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/object/ec.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

/* One node. */
struct node_status {
    uint32_t id;
    const char *address;   /* borrowed from the map */
    bool up;               /* it answered as the node that it should be */
    bool is_new;           /* with a data directory that the map does not know:
                              blocks that it had are lost */
    bool is_unverified;    /* up, but some shard has not checked its blocks
                              since it started */
    struct errmsg trouble; /* why it is not up */
    uint64_t total;        /* bytes of its filesystem */
    uint64_t available;    /* bytes that may still be stored */
    uint64_t used;         /* bytes on the disk */
    uint64_t n_blocks;
    uint64_t block_bytes;       /* of these blocks */
    uint64_t instance;          /* random, of its present life */
    uint64_t put_bytes;         /* of blocks stored in this life */
    uint64_t get_bytes;         /* read */
    uint64_t n_held_orphans;    /* by a mass-deletion alarm; 0: no alarm */
    bool has_clock;             /* it has said what time it is */
    int64_t ahead_ms;           /* its clock, of the one here */
    int64_t ahead_error_ms;     /* by so much that may be wrong */
    int64_t certificate_ends_s; /* since the epoch; 0: not known, or none */
};

/* One replica of a metadata shard. */
struct replica_status {
    uint32_t node;
    bool is_catching_up;   /* its log or database is behind the leader's */
    bool up;               /* it answered */
    struct errmsg trouble; /* why it is not up */
    bool leads;            /* it believes that it does */
    uint64_t term;
    uint64_t applied;   /* index of the last entry */
    uint64_t committed; /* leaders: the same of all that is safe */
    uint64_t n_inodes, n_objects, n_garbage, n_sessions, n_leases;
    uint64_t n_repair, n_endangered; /* as in ShardStatsReply, like the rest */
    int margin;
    uint64_t layout;
    uint64_t repair_bytes_per_s, repair_objects_per_hour;
    uint64_t n_lost, n_passes;
    uint64_t n_rewrite, rewrite_bytes_per_s;
    uint16_t policies[EC_K_MAX + 1]; /* of its objects: bit m of [k] */
    uint64_t members[15];            /* leaders: ids of the group's members */
    size_t n_members;
    bool verifies;      /* leaders: it reports verified instances */
    uint64_t *verified; /* owned: these instances of nodes */
    size_t n_verified;
};

/* How well it is, from good to bad. */
enum status_health {
    HEALTH_GOOD,     /* everything is up */
    HEALTH_DEGRADED, /* something is not, but more may be lost */
    HEALTH_AT_RISK   /* nothing more may be lost, or too much is lost */
};

/* One metadata shard. */
struct shard_status {
    uint32_t id;
    struct replica_status replicas[15]; /* the preferred leader first */
    size_t n_replicas;
    size_t n_up;
    const struct replica_status *leader; /* one of them, or NULL */
    enum status_health health;
};

/* How far the blocks are from being where they should, over all shards. */
struct repair_status {
    uint64_t n_objects;    /* whose blocks may not all be at home */
    uint64_t n_endangered; /* of them: those that may lose no more block */
    uint64_t n_lost;       /* of them: those that have lost too many */
    uint64_t bytes_per_s;  /* restored lately */
    uint64_t left_s;       /* estimated; 0: not known */
    size_t n_looking;      /* shards that do not know yet, or nobody leads */
    size_t n_unverified;   /* nodes */
    int n_absent;   /* most homes of a stripe that do not answer, or have lost
                       all */
    int n_wanting;  /* nodes fewer than a stripe has blocks */
    int margin;     /* least number of blocks that a stripe may still lose */
    int margin_max; /* the same when all blocks are there: files may have a
                       policy that bears less than the default one */
    int n_losable;  /* nodes that are known to be expendable at this moment;
                       below 0: some data cannot be read now */
    uint64_t n_rewrite; /* objects of which little is live, files in pieces */
    uint64_t rewrite_bytes_per_s; /* moved lately */
};

struct cluster_status {
    struct cluster_map *map;     /* counted */
    struct node_status *nodes;   /* owned: one for each of the map */
    struct shard_status *shards; /* owned: one for each of the map */
    size_t n_shards;
    struct repair_status repair;
    enum status_health health; /* of all */
};

/* Ask all nodes of the map at once, until `deadline_ms` (clock_mono_ms()).
 * That some do not answer is no error. Release with status_clear().
 * Errors: -ENOMEM; -EINVAL an address is not one */
MUST_CHECK int status_collect(struct rpc_client *rpc,
                              struct cluster_map *map,
                              int64_t deadline_ms,
                              struct cluster_status *ret_status);

/* The same for a verdict that may wake somebody up. A shard whose majority is
 * there has a leader again in a moment, as when one hands over to another, and
 * a small shard verifies a restarted node as quickly: all are asked again until
 * then, for `patience_ms` at most. Each time they have
 * `timeout_ms` to answer. Errors: as status_collect() */
MUST_CHECK int status_collect_settled(struct rpc_client *rpc,
                                      struct cluster_map *map,
                                      int64_t timeout_ms,
                                      int64_t patience_ms,
                                      struct cluster_status *ret_status);

void status_clear(struct cluster_status *status);

/* Sum up what the leaders say of blocks; nodes and shards have been judged
 * (status_repair.c). */
struct repair_status status_repair(const struct cluster_status *status);

/* Whether all nodes and replicas are up, and all shards led. */
bool status_is_healthy(const struct cluster_status *status);

/* How many entries a replica is behind the leader; 0 without one. */
uint64_t status_lag(const struct shard_status *shard,
                    const struct replica_status *replica);

/* What else should be looked after, though all is well today: certificates near
 * their end, clocks that are wrong. A line each, or a member of an object. */
void status_print_warnings(const struct cluster_status *status, FILE *file);
void status_print_warnings_json(const struct cluster_status *status,
                                FILE *file);

/* Print for people, or as one JSON object. */
void status_print(const struct cluster_status *status, FILE *file);
void status_print_json(const struct cluster_status *status, FILE *file);
/* "3 objects in repair, 1 endangered, 12 MiB/s, about 2 minutes left", or
 * ", waits for 1 more node". */
void status_tell_repair(const struct repair_status *repair,
                        struct errmsg *ret_text);
void status_print_repair(const struct cluster_status *status, FILE *file);
void status_print_repair_json(const struct repair_status *repair, FILE *file);
