/* A set of realms, or of the confined clients that have their numbers. */
#pragma once

#include "common/object_id.h"

/* The bytes are those of CensusRequest.realms. */
struct realm_set {
    uint8_t bits[OBJECT_REALMS_MAX / 8];
};

static inline bool realm_set_has(const struct realm_set *set, uint32_t realm)
{
    return realm < OBJECT_REALMS_MAX &&
           (set->bits[realm / 8] >> realm % 8 & 1) != 0;
}

/* `realm` must be below OBJECT_REALMS_MAX. */
static inline void realm_set_add(struct realm_set *set, uint32_t realm)
{
    set->bits[realm / 8] |= (uint8_t)(1u << realm % 8);
}

static inline void realm_set_remove(struct realm_set *set, uint32_t realm)
{
    if (realm < OBJECT_REALMS_MAX) {
        set->bits[realm / 8] &= (uint8_t) ~(1u << realm % 8);
    }
}
