/* A metadata service of one's own for tests: nodes that answer over real RPC,
 * shards that all of them replicate and one of them leads. It notes what it is
 * asked. Nodes can die and come back on their ports, fall silent, and lead or
 * not; the shards forget nothing. */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_server.h"
#include "proto/metadata.pb-c.h"

constexpr unsigned META_FAKE_OPS_MAX = 4096;
constexpr unsigned META_FAKE_NODES_MAX = 4;
constexpr unsigned META_FAKE_SHARDS_MAX = 4;
constexpr unsigned META_FAKE_HELD_MAX = 1024;

struct meta_client;

/* An op that has been applied. */
struct meta_fake_op {
    uint64_t session;
    uint64_t sequence;
    uint64_t acked;
    uint64_t given_up; /* the first op that it tells of as given up; else 0 */
    uint64_t ino;      /* of a Link, a Create, a lease, a CommitWrites' first
                          file; else 0 */
    unsigned times;    /* that it was submitted */
    Gabion__LeaseKinds kinds; /* of a GiveLeases */
};

/* Guarded by the fake's lock. */
struct meta_fake_shard {
    uint32_t leader; /* node id; 0: there is none */
    bool is_coy;     /* replicas do not tell who leads */
    uint32_t lie;    /* they tell this one instead, and it node 1; 0: the
                        truth */
    struct meta_fake_op ops[META_FAKE_OPS_MAX];
    size_t n_ops;
    uint64_t attached;      /* the latest session; of shard 0: its number */
    unsigned n_attached;    /* how often one was told of (shard 0: opened) */
    unsigned n_repeated;    /* how often one was told of again */
    unsigned n_closed;      /* sessions that took leave */
    unsigned n_refused;     /* requests that came to the wrong replica */
    unsigned n_heartbeats;  /* answered */
    unsigned n_reads;       /* answered */
    uint64_t next_sequence; /* of inodes */
    uint64_t lost_session;  /* sessions up to this number are unknown */
    uint64_t orphan;        /* told in heartbeats; 0: none */
    uint64_t orphans_seen;  /* as the last heartbeat says */
    uint64_t held;          /* likewise: the first; 0: none */
};

struct meta_fake_node {
    struct meta_fake *fake;    /* borrowed */
    uint32_t id;               /* from 1 */
    struct rpc_server *server; /* owned; NULL: it is dead */
    int port;
    bool is_unresponsive; /* guarded by lock: takes requests, says nothing */
    unsigned n_asked;     /* guarded by lock: requests that came */
};

struct meta_fake {
    size_t n_nodes;
    size_t n_shards;
    uint64_t map_version; /* of meta_fake_map(), 1 at first */
    struct meta_fake_node nodes[META_FAKE_NODES_MAX]; /* by id - 1 */
    _Atomic int64_t no_heartbeats_until_ms; /* they are told to come again */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* Guarded by lock. */
    struct meta_fake_shard shards[META_FAKE_SHARDS_MAX];
    bool holds_answers; /* apply ops, but do not answer */
    unsigned n_busy;    /* requests that are told to come again */
    bool says_exists;   /* a session that is told of again: EEXIST */
    struct rpc_request *held[META_FAKE_HELD_MAX]; /* not answered, and by */
    uint32_t held_by[META_FAKE_HELD_MAX];         /* which node */
    size_t n_held;
    int op_error;                /* result of ordinary ops */
    bool says_created;           /* a Create or Link with an error was applied
                                    before */
    uint64_t too_big;            /* there is no room for a message with an op
                                    of this inode; 0: there is */
    int too_big_error;           /* that is said then; 0: ENOSPC */
    uint64_t expires_at;         /* an op of this inode finds its session lost,
                                    and no room for a new one; 0: none */
    uint64_t far_ino;            /* what "far" stands for, at another shard */
    unsigned n_far_gone;         /* times that it is not there when asked for */
    unsigned n_far_open;         /* times that it then has no name */
    struct cluster_map *offered; /* borrowed: for who has an older one; NULL */
    unsigned n_map_asked;        /* questions for it */
    uint64_t grant;              /* in replies; ample at first */
    uint64_t leased_size;        /* names in a directory that is leased */
};

void meta_fake_init(struct meta_fake *fake, size_t n_nodes, size_t n_shards);
void meta_fake_close(struct meta_fake *fake);

/* The node, by its id: start it on its old port; kill it. What it has held is
 * dropped. */
void meta_fake_start(struct meta_fake *fake, uint32_t node);
void meta_fake_stop(struct meta_fake *fake, uint32_t node);

/* Answer nothing any more; go on, dropping what came meanwhile. */
void meta_fake_silence(struct meta_fake *fake, uint32_t node);
void meta_fake_wake(struct meta_fake *fake, uint32_t node);

/* From now on the shard is led by the node; 0: by nobody. */
void meta_fake_lead(struct meta_fake *fake, size_t shard, uint32_t node);

/* The cluster. Every shard has all nodes as replicas, the first one of shard i
 * is node i % n_nodes + 1, and leads at first. The caller's reference. */
struct cluster_map *meta_fake_map(const struct meta_fake *fake);

/* Set the timeout of the client's later calls. A test shortens it only around a
 * call that is to time out. */
void meta_fake_set_timeout(struct meta_client *client, int64_t timeout_ms);
