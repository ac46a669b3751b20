/* Ends the pins of directories that are no longer above a locked version.
 *
 * A *sweep* visits a bucket's pinned directories from the bottom up. For one
 * that has neither a retained file nor a pinned subdirectory, it
 *
 *   1. loosens the pin, so that each later change that locks sets it again;
 *   2. waits for the changes in progress, which hold their keys' mutexes;
 *   3. reads the directory again;
 *   4. ends the pin, unless it has been set since step 1.
 *
 * A loose pin binds like a firm one. So a sweep may be killed at any step, and
 * several may run at once. Failures are left to the next sweep. */
#pragma once

#include "common/hash_table.h"
#include "common/thread/worker.h"

#include "gateway/store/bucket.h"

/* For one thread. The caller zeroes it and sets the first two members. */
struct unpin {
    const struct store *store;   /* borrowed */
    const struct worker *worker; /* borrowed: a sweep ends if it is stopping */
    struct hash_table pauses; /* owned: of the buckets that were swept lately */
    bool has_pinned_bucket;   /* in this round */
};

void unpin_close(struct unpin *unpin);

/* Begin a round over all buckets. */
void unpin_begin_round(struct unpin *unpin);

/* Call for each bucket in a round. After a sweep, the bucket is skipped for a
 * time in proportion to its size. */
void unpin_bucket(struct unpin *unpin, const struct bucket *bucket);

/* End the round. If no bucket is pinned, release the directories above them. */
void unpin_end_round(struct unpin *unpin);
