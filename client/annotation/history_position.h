/* Where a version enters the history of its key. Pure. */
#pragma once

#include "common/mix64.h"

#include "client/annotation/version_id.h"

constexpr unsigned HISTORY_POSITION_SPREAD = 1u << 20;

/* Get a position above `highest`: the version's id if possible. Otherwise it
 * depends on the version, so that the names in two histories are unlikely to
 * collide when one bucket is copied into the other. */
static inline uint64_t history_position_above(uint64_t highest,
                                              uint64_t version,
                                              uint64_t file_id)
{
    const uint64_t lowest = version_id_lowest_position(version);
    const uint64_t hash = mix64(version ^ mix64(file_id));

    return lowest > highest ? lowest
                            : highest + 1 + hash % HISTORY_POSITION_SPREAD;
}
