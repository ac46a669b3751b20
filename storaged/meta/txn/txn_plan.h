/* Which shards take part in a client's op, and what each has to do.
 *
 * The plan is made from what the shards say their names lead to at the moment.
 * None of that is locked: each step tells what it expects, and is refused with
 * EAGAIN when that is no longer so; then a new plan is made. An error of the
 * op, too, is a step that must find things so (`refuse`): the parts are
 * prepared one after another, so that what is refused was wrong at that one
 * moment. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/metadata.pb-c.h"
#include "proto/validate.h"

/* Who serves the inodes. */
struct txn_map {
    uint32_t own; /* this shard */
    uint32_t (*shard_of)(void *context, uint64_t ino);
    void *context; /* borrowed */
};

/* What a peek has shown. */
struct txn_sight {
    bool is_known;
    bool is_there; /* the inode */
    uint32_t mode;
    uint32_t nlink;
    uint64_t entry; /* that the name leads to; 0 none */
    uint32_t entry_type;
};

struct txn_facts {
    struct txn_sight here;  /* the op's (source) parent, and its name */
    struct txn_sight there; /* the inode to be linked; the target of a rename */
    struct txn_sight moves; /* the lock of directory moves: known means free */
};

struct txn_part {
    uint32_t shard;
    size_t n;
    Gabion__TxnStep steps[TXN_STEPS_MAX];
    Gabion__TxnStep *pointers[TXN_STEPS_MAX]; /* to steps */
};

/* A directory must not come to lie below itself: whether `sought` is `from` or
 * above it. */
struct txn_walk {
    uint64_t from;
    uint64_t sought;
};

/* Stays where it is: it points into itself. Names are borrowed from the op. */
struct txn_plan {
    uint32_t error; /* of the op, for good; then there are no parts */
    struct txn_part parts[TXN_PARTS_MAX];
    size_t n_parts;
    size_t last;        /* part that is finished after the others; 0 none */
    size_t walk_before; /* the walks come before this part is prepared */
    struct txn_walk walks[2];
    size_t n_walks;
    uint64_t insert; /* inode that Begin works out; 0 none */
};

enum txn_need {
    TXN_NEEDS_PEEK, /* at `ret_peek`, at the shard of its ino */
    TXN_IS_SINGLE,  /* the shard alone can decide about it */
    TXN_IS_PLANNED
};

/* Whether an op of a client concerns several shards, as far as its numbers
 * tell. Others turn out to by EREMOTE when they are applied. */
bool txn_is_remote(const Gabion__Op *op, const struct txn_map *map);

/* Plan an op, which is one of those that can concern several shards or else
 * single. `ret_peek` borrows from the op. */
enum txn_need txn_plan(const Gabion__Op *op,
                       const struct txn_map *map,
                       const struct txn_facts *facts,
                       Gabion__TxnPeek *ret_peek,
                       struct txn_plan *ret_plan);

/* Where the next peek's answer has to be kept: the first that is not known. */
struct txn_sight *txn_facts_next(struct txn_facts *facts);
