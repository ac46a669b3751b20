/* From FEATURE_LEVEL_DORMANCY on, a ClaimObject op states the whole id of its
 * object, so that a later leader can delete the blocks of an interrupted copy.
 * The session half differs from OBJECT_SESSION_SHARD only in its top bits.
 * `skipped` has those, plus 1, above the count of skipped numbers. */
#pragma once

#include "common/object_id.h"
#include "proto/metadata.pb-c.h"

constexpr uint64_t OBJECT_CLAIM_SKIPPED_MAX =
    OBJECT_CLASSES * ((OBJECT_SESSION_SHARD >> OBJECT_REALM_SHIFT) + 2) - 1;

static inline void object_claim_set_session(Gabion__ClaimObject *claim,
                                            uint64_t session)
{
    claim->skipped +=
        OBJECT_CLASSES * (uint32_t)((session >> OBJECT_REALM_SHIFT) + 1);
}

/* 0 if the op states none. */
static inline uint64_t object_claim_session(const Gabion__ClaimObject *claim)
{
    uint64_t bits = claim->skipped / OBJECT_CLASSES;

    return bits > 0 ? (bits - 1) << OBJECT_REALM_SHIFT | OBJECT_SESSION_MAX : 0;
}
