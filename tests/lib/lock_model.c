#include "tests/lib/lock_model.h"

#include <stdlib.h>

#define NONE      0u
#define EXCLUSIVE 2u

struct lock_wish lock_wish_draw(void)
{
    struct lock_wish wish = { .owner = (uint64_t)rand() % LOCK_MODEL_OWNERS,
                              .type = (uint32_t)rand() % 3,
                              .first = (size_t)rand() % LOCK_MODEL_BYTES };

    wish.last = wish.first + (size_t)rand() % (LOCK_MODEL_BYTES - wish.first);
    return wish;
}

bool lock_model_may(const struct lock_model *model,
                    const struct lock_wish *wish)
{
    for (size_t i = 0; i < LOCK_MODEL_OWNERS; i++) {
        for (size_t byte = wish->first; byte <= wish->last; byte++) {
            uint32_t type = model->types[i][byte];

            if (i != wish->owner && wish->type != NONE && type != NONE &&
                (wish->type == EXCLUSIVE || type == EXCLUSIVE)) {
                return false;
            }
        }
    }
    return true;
}

void lock_model_set(struct lock_model *model, const struct lock_wish *wish)
{
    for (size_t byte = wish->first; byte <= wish->last; byte++) {
        model->types[wish->owner][byte] = wish->type;
    }
}

unsigned lock_model_count(const struct lock_model *model)
{
    unsigned n = 0;

    for (size_t i = 0; i < LOCK_MODEL_OWNERS; i++) {
        const uint32_t *types = model->types[i];

        for (size_t byte = 0; byte < LOCK_MODEL_BYTES; byte++) {
            n += types[byte] != NONE &&
                 (byte == 0 || types[byte] != types[byte - 1]);
        }
    }
    return n;
}
