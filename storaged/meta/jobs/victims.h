/* Ranks the objects of a shard that have dead bytes, by benefit and cost as in
 * Rosenblum and Ousterhout (1992). Emptying an object frees its dead bytes, and
 * costs its live ones. One that has lost no bytes for a while counts more,
 * because waiting would not make it cheaper.
 *
 * A *survey* reads all objects of the shard, and keeps the best VICTIMS_MAX.
 * Times are those of clock_mono_ms(). Not thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/meta/query/meta_read_rewrite.h"

constexpr unsigned VICTIMS_MAX = 4096;

constexpr uint32_t VICTIM_UNKNOWN = UINT32_MAX; /* more than any object has */

struct victim {
    struct meta_worn object;
    uint64_t foreign;      /* bytes that other shards use (foreign_use.h) */
    int64_t changed_ms;    /* when a survey first saw its live bytes */
    int64_t skip_until_ms; /* the caller sets it after a failure */
    uint32_t worth;        /* 0 if it is skipped, or has no gain */
};

/* A zeroed struct is an empty set. */
struct victims {
    struct victim *items; /* owned: by descending worth */
    size_t n;
    int64_t changed_ms; /* the latest of any item so far */
};

void victims_close(struct victims *victims);

/* The bytes that are freed once all shards have left it; 0: too few. */
uint64_t victim_gain(const struct victim *victim);

/* Restore the order after `foreign` has changed. */
void victims_rank(struct victims *victims, int64_t now_ms);

/* Replace the items. After an error there are none.
 * Errors: -ENOMEM; those of meta_read_worn() */
MUST_CHECK int victims_survey(struct meta_reader *reader,
                              struct victims *victims,
                              int64_t now_ms);
