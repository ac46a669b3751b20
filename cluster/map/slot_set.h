/* A set of metadata slots (cluster/meta/ino.h). A zeroed one is empty. */
#pragma once

#include <stdint.h>

#include "cluster/validate/validate.h"

struct slot_set {
    uint8_t bits[METADATA_SLOTS / 8]; /* the lowest bit of byte 0 is slot 0 */
};

static inline bool slot_set_has(const struct slot_set *set, unsigned slot)
{
    return slot < METADATA_SLOTS && (set->bits[slot / 8] >> slot % 8 & 1) != 0;
}

/* `slot` must be below METADATA_SLOTS. */
static inline void slot_set_add(struct slot_set *set, unsigned slot)
{
    set->bits[slot / 8] |= (uint8_t)(1u << slot % 8);
}

/* The lowest member from `slot` on, or METADATA_SLOTS if there is none. */
static inline unsigned slot_set_next(const struct slot_set *set, unsigned slot)
{
    while (slot < METADATA_SLOTS && !slot_set_has(set, slot)) {
        slot++;
    }
    return slot;
}
