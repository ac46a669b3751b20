/* Servers that reply to status requests as the nodes of one shard would. */
#pragma once

#include "common/rpc/rpc_server.h"
#include "ctl/status/status.h"
#include "proto/block.pb-c.h"

constexpr uint64_t CLUSTER = 0x0123456789abcdef;

/* A node as the test wants it. */
struct fake {
    struct rpc_server *server;
    uint32_t id;        /* as told in NodeStats */
    int error;          /* of all answers */
    const char *detail; /* likewise */
    bool no_shard;      /* its replica is not at work */
    bool leads;
    bool is_catching_up;
    bool is_looking;      /* for blocks: what it knows is of an older map */
    unsigned n_unelected; /* answers before it says that it does */
    uint64_t term;
    uint64_t applied;
    uint64_t n_repair; /* objects */
    uint64_t n_lost;   /* of these */
    int margin;        /* of these */
    uint32_t policy;   /* of some object; 0: of none */
    uint64_t instance; /* of its life, as the next one */
    uint64_t put_bytes;
    Gabion__ServedCalls syncs;
    uint64_t verified[5]; /* instances */
    size_t n_verified;    /* 0: an older version, which does not verify */
    uint32_t outdated_policy;
    bool assesses_damage;
    bool searches_outdated;
    unsigned n_behind; /* replies before its replica has caught up */
    uint32_t behind;   /* a bit for each member */
    uint64_t n_unreported_damage;
    uint64_t machine;
    bool disk_is_failing;
    bool metadata_disk_is_failing;
    bool lists_key; /* its map has the only key */
    bool lacks_key;
    uint32_t stale_level; /* not 0: it has the previous map, with this level */
    uint32_t n_members, n_voters;
    uint64_t n_held_orphans;
    int64_t ahead_s; /* its clock */
    int64_t certificate_left_s;
};

constexpr unsigned N_NODES = 5;

extern struct fake fakes[N_NODES];
extern struct rpc_client *rpc;
extern struct cluster_map *map;

/* Check's fixture: a healthy cluster, in which node 2 leads. */
void start_all(void);
void stop_all(void);

void stop_fake(struct fake *fake);

/* Query all nodes. The caller clears `status`. */
void collect(struct cluster_status *status);
