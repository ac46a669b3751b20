/* Whole metadata shards on simulated nodes, driven by one seed, and a checker
 * that looks on.
 *
 * What runs is the product's own: raft_group, the shard (shard*.c, which
 * batches requests, applies, takes snapshots and installs copies), the state
 * machine and its SQLite databases, the coordinators of transactions between
 * shards (txn_*.c). Simulated are the threads and disks around them (raft_node,
 * thread_pool, read_check, txn_runner: shard_sim_raft.c, shard_sim_host.c,
 * shard_sim_txn.c), time, the network between nodes and to clients, the
 * clients, and the loss of power: what a database has not synced goes away in
 * part or whole, in pieces of a page.
 *
 * What is checked:
 *   - the order in which entries were committed, as a witness: each op, the
 *     first time that it is applied, must answer what a filesystem in memory
 *     answers at that place (meta_model.h), each later time what was kept, on
 *     every replica;
 *   - a client is told what one of those times has given, and the place is
 *     behind all that anybody had been told of when the client first asked;
 *   - a read shows the state of one place, which is not before what anybody had
 *     been told of when it began;
 *   - replicas that have applied the same have equal tables;
 *   - no replica stops itself, and none loses what its database had synced;
 *   - when all faults have been mended, every call ends, all replicas catch up,
 *     no transaction, intent or lock is left, and the databases are sound, each
 *     and together, equal, and show the model's tree.
 *
 * With several shards there is one order of places over all of them, in which
 * an op over several happens at once, or not at all. What an op is refused with
 * must have been right at some moment since it was sent; that it has met a lock
 * and comes again is always right.
 *
 * When slots move (shard_sim_moves.c), an op may succeed only at the shard that
 * serves them, and fail with ERR_SLOT_MOVED only at another. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Bugs to be planted; each must be caught. */
#define SIM_PLANT_LYING_SYNC    1u  /* the log is durable before it is */
#define SIM_PLANT_EARLY_ANSWER  2u  /* a leader answers before the commit */
#define SIM_PLANT_NO_DEDUP      4u  /* results are not looked up */
#define SIM_PLANT_NO_TERM_CHECK 8u  /* reads are answered without asking */
#define SIM_PLANT_LYING_DB_SYNC 16u /* the database is durable before it is */
#define SIM_PLANT_EARLY_COMPACT \
    32u /* compacts what was applied after the sync */
#define SIM_PLANT_NO_APPLIED_WAIT 64u  /* reads do not wait for applying */
#define SIM_PLANT_NO_TOMBSTONE    128u /* finished parts are prepared again */
#define SIM_PLANT_NO_COMMIT       256u /* transactions end without a commit */
#define SIM_PLANT_LOST_LOCKS      512u /* a new leader knows no locks */

#define SIM_PLANT_LOST_CHANGES 1024u /* moving slots log no changes */
#define SIM_PLANT_NO_FREEZE    2048u /* frozen slots are still served */

#define SIM_PLANT_NO_FINISH_WAIT 4096u /* a snapshot splits a transaction */

/* Bugs of the transaction coordinator (shard_sim_plants.c). */
#define TXN_PLANT_EARLY_ANSWER  1u /* reply before the commit */
#define TXN_PLANT_NO_MOVES_LOCK 2u /* move directories without the lock */
#define TXN_PLANT_NO_WALK       4u /* move them without the cycle check */
#define TXN_PLANT_WHOLE_BATCH   8u /* finish also the ops that have failed */

#define SIM_SHARDS_MAX 3u

struct sim_options {
    uint64_t seed;
    unsigned n_shards;           /* 1..SIM_SHARDS_MAX */
    unsigned n_nodes;            /* each with a voter of each shard: 1..5 */
    unsigned n_calls;            /* that all clients make together */
    unsigned batch_ms;           /* as in struct raft_group_config */
    unsigned plants;             /* SIM_PLANT_* */
    unsigned coordinator_plants; /* TXN_PLANT_* */
    const char *folder; /* borrowed: for databases; is empty afterwards */
    bool is_verbose;    /* tell what happens */
    /* The shards migrate, each at its own time, and clients then also send
     * whole-file ops, or requests whose ops state their inodes. */
    bool has_whole_ops;
    bool has_stated_ops;
    bool has_moves;     /* slots move; needs several shards that migrate */
    bool has_snapshots; /* of the filesystem; needs the same */
};

struct sim_result {
    char violation[512]; /* "" when there is none */
    uint64_t n_events;
    uint64_t n_entries; /* that hold ops, each counted once */
    uint64_t n_ops;     /* applied for the first time */
    uint64_t n_repeats; /* applied again */
    uint64_t n_answers; /* that clients have got */
    uint64_t n_reads;   /* answered */
    uint64_t n_txns;    /* committed */
    uint64_t n_aborts;
    uint64_t n_batches;      /* committed */
    uint64_t n_long_batches; /* of them, with several ops */
    uint64_t n_published;    /* successful Publish ops */
    uint64_t n_moves;        /* of slots, completed */
    uint64_t n_replays;      /* chunks of a move with rows that had changed */
    uint64_t n_loans;        /* objects that other shards use in the end */
    uint64_t n_epochs;       /* snapshots of the filesystem that were checked */
    uint64_t n_leaders;
    uint64_t n_overlaps; /* of them, elected while another still led */
    uint64_t n_crashes;
    uint64_t n_snapshots;
    uint64_t n_installs;
    uint64_t hash; /* of what has happened */
};

/* Run one seed to its end, or to the first violation. Equal options give equal
 * results. One at a time in a process. */
void sim_run(const struct sim_options *options, struct sim_result *ret_result);
