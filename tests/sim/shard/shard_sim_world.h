/* What the files of the simulator of shards share. */
#pragma once

#include <stddef.h>

#include "common/buf.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/shard/shard_internal.h"
#include "storaged/meta/txn/txn_coordinator.h"
#include "storaged/raft/entry_list.h"
#include "storaged/raft/log/raft_members.h"
#include "storaged/raft/raft_group.h"
#include "storaged/raft/raft_message.h"
#include "tests/lib/meta_model.h"
#include "tests/sim/raft/raft_read_quorum.h"
#include "tests/sim/shard/shard_sim.h"

#define SIM_NODES      5u /* numbered 1..SIM_NODES */
#define SIM_CLIENTS    5u
#define SIM_READER     (SIM_CLIENTS - 1) /* a client that only reads */
#define SIM_CALLS      3u                /* of a client at a time */
#define SIM_OPS        6u                /* of a call */
#define SIM_READS      64u
#define SIM_CLUSTER    0x5252u
#define SIM_CREATED_NS 1000
#define SIM_LATE_MS    8000u /* that a message takes at most */

struct sim_node;

enum sim_kind {
    EV_RESTART,  /* node: it boots */
    EV_MESSAGE,  /* node: of Raft */
    EV_SYNC,     /* node: the log is synced */
    EV_TICK,     /* node: of Raft */
    EV_SUBMIT,   /* node: what was submitted reaches the group */
    EV_TASK,     /* node: of a pool */
    EV_REQUEST,  /* node: from a client */
    EV_QUESTION, /* node: its term, for a read */
    EV_TERM,     /* node: the answer */
    EV_TIMEOUT,  /* node: of a read's question */
    EV_LEAD,     /* node: a coordinator may begin */
    EV_CALL,     /* node: of a coordinator */
    EV_RETURN,   /* node: the answer to its coordinator */
    EV_CLOCK,    /* node: of a coordinator */
    EV_ANSWER,   /* to a client */
    EV_NEXT,     /* a client makes calls */
    EV_PATIENCE, /* a client asks again */
    EV_REAP,     /* somebody looks for orphans */
    EV_PLAN,     /* slots move, and maps spread */
    EV_SNAPSHOT, /* the filesystem gets or loses one */
    EV_NEMESIS,
};

struct sim_event {
    uint64_t time;
    uint64_t number; /* equal times: first in, first out */
    enum sim_kind kind;
    uint32_t node;          /* where it happens, 0: nowhere */
    uint64_t life;          /* of the node, when it is bound to one */
    struct buf *data;       /* counted, or NULL */
    struct pool_task *task; /* borrowed, of the node's life */
    uint64_t a, b, c;       /* by kind */
};

/* A version of the cluster map. */
struct sim_map {
    uint64_t version; /* the number of the last move that has ended */
    /* The shard that serves the slots with which each shard has started. */
    uint32_t shards[SIM_SHARDS_MAX];
    struct txn_move move; /* its number is 0 if there is none */
    uint32_t from;        /* its source */
};

/* A write that is not synced yet. */
struct sim_write {
    struct sim_replica *replica;
    struct raft_write write;
    struct raft_snapshot_ref snapshot;
    struct log_entry *entries; /* owned, with their data */
};

/* What the Raft log has of a replica. */
struct sim_disk {
    uint64_t replica;
    uint64_t term;
    uint64_t vote;
    struct raft_snapshot_ref snapshot;
    struct entry_list log;
};

/* The database of a replica. The file itself is durable, as only checkpoints
 * write it; of the write-ahead log what it held at the last sync. */
struct sim_store {
    char path[128];
    unsigned generation; /* in the path: it changes at a crash */
    size_t wal_size;     /* of the log at the last sync; 0: there was none */
    uint8_t wal_salt[8]; /* others after each restart of the log */
    uint64_t synced;     /* index that was applied then */
};

/* What the group has said and the shard has not heard yet. */
struct sim_handover {
    enum {
        TELL_APPLY,
        TELL_INSTALL,
        TELL_ROLE
    } kind;
    struct log_entry entry; /* with its data */
    struct raft_snapshot_ref pointer;
    uint64_t from;
    uint32_t node;
    enum group_role role;
    uint64_t term;
};

/* A linearizable read in want of terms. */
struct sim_check {
    uint64_t number;              /* 0: free */
    struct read_request *request; /* borrowed */
    struct raft_read read;
    struct raft_answer answers[RAFT_MEMBERS_MAX];
    size_t n_answers;
};

/* A replica of a shard on a node. */
struct sim_replica {
    struct sim_node *node;    /* borrowed */
    uint32_t number;          /* of the group */
    struct shard *shard;      /* owned; NULL: the node is down */
    struct raft_group *group; /* owned; so */
    struct sim_disk disk;
    struct sim_store store;
    uint64_t tick_at; /* by the world's clock */
    uint64_t stored;  /* writes up to this serial are durable */

    const struct raft_machine *machine; /* borrowed, as its context */
    void *context;
    struct sim_handover *handovers; /* owned */
    size_t n_handovers;

    struct txn_coordinator *coordinator; /* owned; NULL: the node is down */
    uint64_t clock_at;       /* by the world's clock: of its next EV_CLOCK */
    uint64_t leads;          /* the term that it leads in; 0: it does not */
    uint64_t begin_term;     /* of the read below; 0: it is not under way */
    struct shard_read begin; /* shows that the coordinator may begin */
    uint32_t leaders[SIM_SHARDS_MAX]; /* nodes that it believes to lead */
};

/* The opaque structures of the product, as the simulator has them. */
struct raft_node {
    struct sim_node *node;
};
struct read_check {
    struct sim_node *node;
};
struct thread_pool {
    struct sim_node *node;
    enum {
        POOL_APPLIERS,
        POOL_KEEPERS,
        POOL_INSTALLERS
    } kind;
};

struct sim_node {
    struct sim_world *world; /* borrowed */
    uint32_t number;
    uint64_t life;       /* counts starts */
    bool is_up;          /* shards and groups are there */
    bool is_dying;       /* nothing that it does has an effect any more */
    uint64_t crash_in;   /* effects until it dies, 0: it does not */
    uint64_t skew_ms;    /* of its clock */
    uint64_t slow_until; /* the disk is slow */
    struct sim_replica replicas[SIM_SHARDS_MAX];
    struct sim_write *pending; /* owned, n_pending: of all groups, in order */
    size_t n_pending;
    bool has_sync;                       /* an EV_SYNC is under way */
    struct raft_submission *submissions; /* borrowed, linked: queued */
    struct sim_check checks[SIM_READS];
    struct raft_node raft;
    struct read_check reads;
    struct thread_pool appliers, checkpointers, installers;
    struct shard_host host;
    struct sim_map map;
};

enum sim_call_kind {
    SIM_SUBMIT,
    SIM_GET_ATTR,
    SIM_LOOKUP,
    SIM_READ_DIR
};

/* A call of a client. */
struct sim_call {
    uint64_t number; /* 0: free */
    uint32_t shard;
    enum sim_call_kind kind;
    struct buf *data;  /* counted: the packed request */
    uint64_t session;  /* of its ops */
    uint64_t sequence; /* of the first one */
    size_t n_ops;
    bool is_close;  /* ends the session */
    uint64_t floor; /* what anybody knew of when it began */
    unsigned n_tries;
    uint64_t version; /* of the client's map, if it reserves inodes */
    bool is_reservation;
    uint64_t ino; /* of a read: the inode, or the parent */
    char name[8]; /* of a lookup */
};

/* What a client has at a shard. */
struct sim_seat {
    uint64_t sequence; /* of the last op */
    uint64_t next_ino; /* of those reserved: up to last_ino */
    uint64_t last_ino;
    bool is_open;
    bool is_opening; /* the session, or reserving inodes */
    uint32_t leader; /* node it believes to lead */
};

struct sim_client {
    uint32_t number;
    struct sim_world *world; /* borrowed */
    uint64_t session;        /* 0: it has none yet */
    struct sim_map map;
    struct sim_seat seats[SIM_SHARDS_MAX];
    struct sim_call calls[SIM_CALLS];
};

struct sim_checker; /* shard_sim_witness.h */

struct sim_world {
    struct sim_options options;
    struct sim_result *result; /* borrowed */
    uint64_t random;
    uint64_t now;
    struct sim_event *heap; /* owned */
    size_t n_heap;
    size_t heap_capacity;
    uint64_t n_numbers;
    struct sim_node node[SIM_NODES + 1];
    struct sim_client clients[SIM_CLIENTS];
    bool cut[SIM_NODES + 1][SIM_NODES + 1]; /* from, to; 0: the clients */
    unsigned loss, dup, late;               /* per 10,000 messages */
    bool is_harsh;                          /* slow disks, quick crashes */
    bool is_cut_up;                         /* leaders get isolated */
    bool is_calm;                           /* no more faults */
    uint64_t fault_every_ms;                /* at most, between faults */
    uint64_t call_every_ms;                 /* at most, of a client */
    uint64_t snapshot_entries;
    uint64_t wal_pages_max;
    uint64_t next_call;
    uint64_t next_check;
    bool has_new_leader[SIM_SHARDS_MAX]; /* since the last entry */
    unsigned n_calls;                    /* made by clients */
    int64_t now_ns;                      /* of the last op */
    struct sim_map map;                  /* the newest */
    const struct sim_map *client_map;    /* borrowed: of the client that acts */
    struct sim_checker *checker;         /* owned */
    struct sim_snapshots *snapshots;     /* owned */
};

/* The world that runs, for the functions that replace the product's. */
extern struct sim_world *sim_world;

/* Names are single letters: the first ones of the alphabet. */
#define SIM_NAMES 8u

/* shard_sim.c */
uint64_t sim_below(struct sim_world *world, uint64_t limit);
bool sim_one_in(struct sim_world *world, uint64_t n);
void sim_violate(struct sim_world *world, const char *format, ...)
    PRINTF_LIKE(2, 3);
bool sim_is_over(const struct sim_world *world);
void sim_tell(const struct sim_world *world, const char *format, ...)
    PRINTF_LIKE(2, 3);
void *sim_checked(void *memory);
void sim_push(struct sim_world *world,
              uint64_t delay,
              const struct sim_event *event);
/* Over the network, from node to node; 0: the clients. */
void sim_send(struct sim_world *world,
              uint32_t from,
              uint32_t to,
              const struct sim_event *event);
struct buf *sim_pack(const ProtobufCMessage *message);

/* shard_sim_raft.c: a node's raft_node. */
uint64_t sim_node_now(const struct sim_node *node);
/* Something is about to have an effect: does the node die before? */
bool sim_node_dies(struct sim_node *node);
void sim_raft_message(struct sim_node *node, const struct sim_event *event);
void sim_raft_sync(struct sim_node *node, const struct sim_event *event);
void sim_raft_tick(struct sim_replica *replica);
void sim_raft_submit(struct sim_node *node);
/* At a crash: the first of the pending writes get stored. */
void sim_raft_settle(struct sim_node *node, size_t n);
void sim_raft_bootstrap(struct sim_replica *replica, unsigned n_nodes);

/* shard_sim_host.c: task pools, term checks, the service. */
void sim_host_task(struct sim_node *node, const struct sim_event *event);
void sim_host_question(struct sim_node *node, const struct sim_event *event);
void sim_host_term(struct sim_node *node, const struct sim_event *event);
void sim_host_timeout(struct sim_node *node, const struct sim_event *event);
void sim_host_end_reads(struct sim_node *node);
void sim_host_request(struct sim_node *node, const struct sim_event *event);
/* The coordinator's answer to ops that it was given with this cookie. */
void sim_host_answer(void *cookie,
                     int rc,
                     Gabion__OpResult *const *results,
                     size_t n);

void sim_host_apply_now(struct sim_replica *replica);
int __real_apply_entry(struct meta_db *db,
                       uint64_t index,
                       const Gabion__Batch *batch,
                       struct apply_results *ret_results);

/* shard_sim_txn.c: coordinators, and what they ask of each other. */
void sim_txn_open(struct sim_replica *replica);
/* shard_config.led */
void sim_txn_led(void *context, bool leads, uint64_t term);
void sim_txn_begin(struct sim_replica *replica);
void sim_txn_call(struct sim_node *node, const struct sim_event *event);
void sim_txn_return(struct sim_node *node, const struct sim_event *event);
void sim_txn_clock(struct sim_replica *replica);
/* See to it that the clock strikes when a coordinator wants it. */
void sim_txn_watch(struct sim_node *node);
/* Nothing is under way, and nothing is locked. */
bool sim_txn_rests(const struct sim_replica *replica);

/* shard_sim_node.c: life of a node, its databases, and faults. */
void sim_node_boot(struct sim_node *node);
void sim_node_crash(struct sim_node *node);
void sim_node_free(struct sim_node *node);
struct sim_replica *sim_replica_of_db(const struct meta_db *db);
/* A replica to copy from; NULL when none can be reached. */
struct sim_replica *sim_find_source(struct sim_replica *replica,
                                    uint64_t applied);
/* All that is in the database is durable. */
void sim_store_synced(struct sim_replica *replica);
bool sim_leads(const struct sim_replica *replica);
struct sim_replica *sim_find_leader(struct sim_world *world, uint32_t group);
void sim_nemesis(struct sim_world *world);
void sim_heal(struct sim_world *world);

/* shard_sim_client.c */
void sim_client_init(struct sim_world *world);
void sim_client_next(struct sim_client *client);
void sim_client_patience(struct sim_client *client,
                         const struct sim_event *event);
void sim_client_answer(struct sim_client *client,
                       const struct sim_event *event);
void sim_client_reap(struct sim_world *world);
bool sim_clients_rest(const struct sim_world *world);
void sim_client_free(struct sim_world *world);

/* shard_sim_moves.c */
void sim_moves_init(struct sim_world *world);
void sim_moves_plan(struct sim_world *world);
uint32_t sim_map_shard(struct sim_world *world,
                       const struct sim_map *map,
                       uint64_t ino);
/* One of the slots that have inodes. */
unsigned sim_random_slot(struct sim_world *world);
/* A new inode number in the slot; 0: none is reserved at its shard. */
uint64_t sim_take_ino(struct sim_client *client, unsigned slot);

/* shard_sim_snapshots.c */
void sim_snapshots_init(struct sim_world *world);
void sim_snapshots_step(struct sim_world *world);
void sim_snapshots_check(struct sim_world *world);
void sim_snapshots_free(struct sim_world *world);

/* The checker: shard_sim_check.c, */
void sim_check_init(struct sim_world *world);
void sim_check_free(struct sim_world *world);
/* The tree as it is after all that was applied. */
struct model *sim_check_model(struct sim_world *world);
/* Index of the last entry of a shard that anybody has applied. */
uint64_t sim_check_last(const struct sim_world *world, uint32_t shard);
void sim_check_end(struct sim_world *world);

/* shard_sim_judge.c, */

/* A client sends an op. */
void sim_check_sent(struct sim_world *world,
                    const struct sim_call *call,
                    const Gabion__Op *op);
/* What anybody has been told of: a place in the order of all entries. */
uint64_t sim_check_floor(const struct sim_world *world);
/* A client has been told this of an op. */
void sim_check_answer(struct sim_world *world,
                      const struct sim_call *call,
                      size_t i,
                      const Gabion__OpResult *result);

/* shard_sim_reads.c */

/* A client has been shown this by a replica that had applied `index`. */
void sim_check_read(struct sim_world *world,
                    const struct sim_call *call,
                    uint64_t index,
                    const Gabion__AttrReply *reply);
void sim_check_dir(struct sim_world *world,
                   const struct sim_call *call,
                   uint64_t index,
                   const Gabion__ReadDirReply *reply);
