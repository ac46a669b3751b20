/* Determines which shards take part in a client op, and the steps of each.
 *
 * The plan is based on *peeks*: unlocked reads of the inodes that the names
 * currently refer to. Each step therefore states what it expects, and fails
 * with EAGAIN if that no longer holds; the op is then planned again. A failure
 * of the op is also a step with expectations (`refuse`). The parts are prepared
 * one after another, so the reason for a failure held at a single point in
 * time. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/validate/validate.h"
#include "proto/metadata.pb-c.h"

/* Maps inodes to the shards that serve them. */
struct txn_map {
    uint32_t own; /* this shard */
    uint32_t (*shard_of)(void *context, uint64_t ino);
    void *context; /* borrowed */
};

/* The result of a peek. */
struct txn_peek_result {
    bool is_known;
    bool exists; /* the inode exists */
    uint32_t mode;
    uint32_t nlink;
    uint64_t entry; /* inode that the name refers to; 0: none */
    uint32_t entry_type;
};

struct txn_peeks {
    struct txn_peek_result here; /* the op's (source) parent, and its name */
    struct txn_peek_result
        there; /* the inode to be linked; the target of a rename */
    struct txn_peek_result
        moves; /* the directory-move lock; is_known: it is free */
};

struct txn_part {
    uint32_t shard;
    size_t n;
    Gabion__TxnStep steps[TXN_STEPS_MAX];
    Gabion__TxnStep *pointers[TXN_STEPS_MAX]; /* to steps */
};

/* A cycle check, since a directory must not become its own descendant: tests
 * whether `sought` is `from` or one of its ancestors. */
struct txn_walk {
    uint64_t from;
    uint64_t sought;
};

/* A plan contains pointers into itself, so it must not be moved or copied.
 * Names are borrowed from the op. */
struct txn_plan {
    uint32_t error; /* final errno of the op; if set, there are no parts */
    struct txn_part parts[TXN_PARTS_MAX];
    size_t n_parts;
    size_t last;        /* part that is finished after the others; 0: none */
    size_t walk_before; /* the walks run before this part is prepared */
    struct txn_walk walks[2];
    size_t n_walks;
    uint64_t insert; /* inode that Begin computes; 0: none */
};

enum txn_need {
    TXN_NEEDS_PEEK, /* send `ret_peek` to the shard of its ino */
    TXN_IS_SINGLE,  /* this shard can execute the op alone */
    TXN_IS_PLANNED
};

/* Whether the inode numbers in a client op show that it involves several
 * shards. Other cross-shard ops are detected when applying them fails with
 * ERR_CROSS_SHARD. */
bool txn_is_remote(const Gabion__Op *op, const struct txn_map *map);

/* Plan an op. An op of a type that cannot involve several shards is
 * TXN_IS_SINGLE. `ret_peek` borrows from the op. */
enum txn_need txn_plan(const Gabion__Op *op,
                       const struct txn_map *map,
                       const struct txn_peeks *peeks,
                       Gabion__TxnPeek *ret_peek,
                       struct txn_plan *ret_plan);

/* Where to store the result of the next peek: the first member of `facts` that
 * is not known. */
struct txn_peek_result *txn_peeks_next(struct txn_peeks *peeks);

/* Give a step of the op the conditions of Op.is_late, which it borrows, and
 * Unlink.series_ns. */
void txn_step_inherit(Gabion__TxnStep *step, const Gabion__Op *op);

/* If `other`, a step of the same op, gives a name to the step's inode or takes
 * one from it, add that entry to the step. */
void txn_step_note_name(Gabion__TxnStep *step, const Gabion__TxnStep *other);
