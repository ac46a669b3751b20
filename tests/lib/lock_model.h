/* Who has locked which byte of a short file: what locks are to be like. */
#pragma once

#include <stddef.h>
#include <stdint.h>

constexpr unsigned LOCK_MODEL_OWNERS = 4;
constexpr unsigned LOCK_MODEL_BYTES = 12;

/* Types as in metadata.proto's LockFile. Zeros: nobody has any. */
struct lock_model {
    uint32_t types[LOCK_MODEL_OWNERS][LOCK_MODEL_BYTES];
};

/* Something that an owner may want. */
struct lock_wish {
    uint64_t owner;
    uint32_t type;
    size_t first; /* bytes first..last */
    size_t last;
};

/* By rand(3). */
struct lock_wish lock_wish_draw(void);

/* Whether no other owner's lock is in the way. */
bool lock_model_may(const struct lock_model *model,
                    const struct lock_wish *wish);
void lock_model_set(struct lock_model *model, const struct lock_wish *wish);

/* Runs of one type, as few as there can be. */
unsigned lock_model_count(const struct lock_model *model);
