/* What the checker remembers, and what its files share: shard_sim_check.c (the
 * logs, and the end), shard_sim_judge.c (ops), shard_sim_reads.c (reads).
 *
 * An entry has its *place* when any replica applies it first. What clients are
 * told comes later, and what they ask for was sent before: so the places are an
 * order in which all changes may be said to have happened, over all shards. An
 * op over several shards happens at the place of its Commit. */
#pragma once

#include "storaged/meta/txn/txn_plan.h"
#include "tests/sim/shard/shard_sim_world.h"

/* What an op of a client answers, each time that it was applied. */
struct answer {
    uint64_t place;
    uint32_t shard;
    uint64_t session, sequence;
    uint64_t call; /* of an OpenSession that asks for a number */
    struct model_result result;
};

/* An inode or a name as it is from `place` on. */
struct version {
    uint64_t place;
    uint64_t ino;      /* or the parent */
    char name[8];      /* "" of an inode */
    Gabion__Attr attr; /* of an inode; of a name attr.ino; 0: not there */
};

struct witness_entry {
    uint32_t checksum; /* of the packed batch */
    uint64_t place;
    size_t first; /* of its ops among the results */
    size_t n_ops;
    bool is_hashed;
    uint64_t hash;         /* of the tables behind it */
    bool is_of_new_leader; /* the first one since somebody took the lead */
};

struct witness_log {
    struct witness_entry *entries; /* owned: n_entries, by index */
    size_t n_entries;
};

struct witness_session {
    uint32_t shard;
    uint64_t id;
    bool is_open;
    bool is_adopted; /* in a move of slots, and not attached yet */
    uint64_t acked;
};

/* A change that a client has sent; noted with several shards only. */
struct sent_op {
    uint32_t shard;
    Gabion__Op *op;  /* owned */
    uint64_t errors; /* that have been right since: model_errors() */
    bool is_over;    /* it has its answer, for good */
};

struct witness_txn {
    uint32_t shard;
    uint64_t number;
    bool is_batch;
    size_t op;      /* unless it is a batch: index of what was sent */
    uint32_t n_ops; /* of a batch: that have taken effect */
    bool is_over;
    bool has_moves_lock; /* so that no other one moves directories */
    bool is_finished[TXN_PARTS_MAX];
};

/* What the target of the latest move has imported. */
struct witness_move {
    uint64_t number;
    uint64_t n_chunks;
    bool is_complete;
};

struct sim_checker {
    struct model *model; /* owned */
    struct witness_log logs[SIM_SHARDS_MAX];
    uint64_t place;               /* of the last entry */
    struct model_result *results; /* owned: what each op in the logs answers */
    size_t n_results;
    struct answer *answers; /* owned, as all below */
    size_t n_answers;
    struct version *versions; /* by ascending place */
    size_t n_versions;
    struct witness_session *sessions;
    size_t n_sessions;
    struct sent_op *sent;
    size_t n_sent;
    struct witness_txn *txns;
    size_t n_txns;
    struct witness_move move;
    uint64_t floor; /* the highest place that anybody has been told of */
};

/* shard_sim_check.c */

/* One more at the end of an owned array, which doubles at powers of two. */
void *sim_grow(void *array, size_t n, size_t size);

/* shard_sim_judge.c */

/* The op is applied at this place; what must it answer? `real` is what the
 * first replica has said: with one shard the model alone decides, with several
 * it cannot know who holds which lock, and what is right is taken. */
void sim_judge(struct sim_world *world,
               uint32_t shard,
               const Gabion__Op *op,
               const Gabion__OpResult *real,
               struct model_result *ret_result);
bool sim_same_result(const Gabion__OpResult *real,
                     const struct model_result *expected);

/* Whether the attributes are the inode's as the model has them. With several
 * shards times of directories follow another order than places. */
bool sim_shows(const struct sim_checker *checker,
               const Gabion__Attr *real,
               const Gabion__Attr *expected);
void sim_raise_floor(struct sim_checker *checker, uint64_t place);

/* The shard opens a session of another, unless it is or was open there. */
void sim_adopt_session(struct sim_checker *checker,
                       uint32_t shard,
                       uint64_t id);

/* shard_sim_moves.c */

/* A step of a move has succeeded. */
void sim_judge_move(struct sim_world *world, const Gabion__MoveSlots *op);
/* The owners have lent all objects that the node's other shards use. */
void sim_check_loans(struct sim_node *node);

/* shard_sim_reads.c */

/* Remember what the op has changed, or may have. */
void sim_note_inode(struct sim_checker *checker, uint64_t ino);
void sim_note_changes(struct sim_checker *checker,
                      const Gabion__Op *op,
                      const struct model_result *result);
/* The replicas of a node show the model's tree. */
void sim_check_tree(struct sim_node *node);
