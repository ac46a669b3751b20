/* A recursive watcher lists a new directory, and may add its watch only then.
 * This estimates from the kernel's requests when it has done so. Not
 * thread-safe. */
#pragma once

#include "fusefs/ops/echo_reply.h"

/* A new directory. The times are of clock_mono_ms(). */
struct echo_newcomer {
    uint64_t ino TRANSIENT;
    uint64_t parent TRANSIENT;
    bool is_expected TRANSIENT; /* there are signs of a recursive watcher */
    int64_t raised_ms TRANSIENT;
    int64_t until_ms TRANSIENT; /* a later listing is not that of a watcher */
    int64_t open_ms TRANSIENT;  /* when it was last seen open, or 0 */
    int64_t busy_ms TRANSIENT;  /* when its lister was last seen in a call */
};

enum echo_listing {
    ECHO_LISTING_NONE,
    ECHO_LISTING_POSSIBLE,
    ECHO_LISTING_EXPECTED,
    ECHO_LISTING_RUNS,
};

struct echo_listings {
    const struct ops_context *ops TRANSIENT; /* borrowed */
    /* Owned: ECHO_NEW_MAX, by hash. */
    struct echo_newcomer *newcomers TRANSIENT;
};

/* Errors: -ENOMEM */
MUST_CHECK int echo_listings_init(struct echo_listings *listings,
                                  const struct ops_context *ops);

/* A zeroed struct is allowed. */
void echo_listings_close(struct echo_listings *listings);

/* The directory's event has been raised, after echo_reply_expect_lister(). */
void echo_listing_expect(struct echo_listings *listings,
                         uint64_t directory,
                         uint64_t parent);

/* Whether watchers may still be adding a watch to the directory. */
enum echo_listing echo_listing_of(struct echo_listings *listings,
                                  uint64_t directory);
