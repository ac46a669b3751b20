/* Random ops of all kinds for test_apply_model, most of which can be done, by
 * what the model says there is. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "tests/lib/meta_fixture.h"
#include "tests/lib/meta_model.h"

/* A run of ops, of which the world and the model know the same. */
struct run {
    struct meta_fixture f;
    struct model *model; /* owned */
    uint64_t random;
    Gabion__Op **ops;           /* owned: all that have been applied */
    Gabion__OpResult **results; /* owned: of each */
    size_t n_ops;
    uint64_t sequences[MODEL_SESSIONS_MAX]; /* by session number */
    uint64_t acked[MODEL_SESSIONS_MAX];
    uint64_t next_ino; /* of those reserved */
    uint64_t serial;
    Gabion__MoveExtents *move; /* owned: planned, to be committed later */
};

extern struct run r;

uint64_t random_below(uint64_t limit);
bool one_in(uint64_t n);
size_t n_living(void); /* inodes */

/* The next one, owned by the caller; not yet applied. */
Gabion__Op *random_op(void);
