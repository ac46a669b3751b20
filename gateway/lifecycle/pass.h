/* One pass of the lifecycle rules over a bucket, in steps of bounded length.
 *
 * Listings only suggest candidates. Each is read again, checked against the
 * rules, and deleted on the condition that it has not changed since. Repeating
 * a step is therefore harmless, even if two gateways do so at once because one
 * has lost its lock. Nothing is deleted under rules that have been replaced,
 * and no lock is bypassed. */
#pragma once

#include <stdint.h>

#include "common/thread/worker.h"

#include "gateway/bucket/key_walk.h"
#include "gateway/store/bucket.h"

/* The values are stored. */
enum pass_phase {
    PASS_UPLOADS,
    PASS_CURRENT,
    PASS_HISTORY,
    PASS_DONE,
};

/* Pointers are borrowed. */
struct pass {
    struct store *store;
    struct bucket *bucket;       /* has the rules */
    const struct worker *worker; /* a step ends early if it is stopping */
    int64_t day_s;
    int64_t now_s; /* the agreed time */

    /* The progress. Zeros are the start. */
    int64_t began_s;
    enum pass_phase phase;
    char cursor[KEY_WALK_SIZE_MAX + 1]; /* the next key, or name of an upload */

    /* Of the last step. */
    int64_t end_ms; /* in clock_mono_ms() */
    uint64_t n_examined;
    uint64_t n_expired;
    uint64_t n_failed; /* these are left to the next pass */
};

/* A request without a client, for the functions of gateway/store/. */
struct s3_request pass_request(const struct pass *pass, struct arena *arena);

/* Whether a newer state of the bucket still has the rules of the pass. */
bool pass_has_rules_of(const struct pass *pass, const struct bucket *bucket);

/* Do the next step.
 * Errors: S3_NO_SUCH_LIFECYCLE_CONFIGURATION the rules have changed;
 *         S3_NO_SUCH_BUCKET; those of s3_error_from_errno() */
MUST_CHECK enum s3_error pass_advance(struct pass *pass);
