#include "fusefs/echo/echo_listing.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "fusefs/ops/inflight.h"

/* The time that watchers get to add a watch to a new directory. */
constexpr int NEW_DIRECTORY_MS = 40;

/* A listing counts as ended if its thread makes no call for this long, with the
 * directory open and closed; and at the latest this long after the close. */
constexpr int OPEN_IDLE_MS = 200;
constexpr int CLOSED_IDLE_MS = 3;
constexpr int CLOSED_MS = 250;

/* The longest wait for a watcher's lookup of a new directory. */
constexpr int LOOKUP_MS = 1000;

/* The longest time between the listings of a watcher that is behind, unless it
 * is waiting for the mount. */
constexpr int QUEUED_MS = 500;

int echo_listings_init(struct echo_listings *listings,
                       const struct ops_context *ops)
{
    listings->ops = ops;
    listings->newcomers = calloc(ECHO_NEW_MAX, sizeof *listings->newcomers);
    return listings->newcomers != nullptr ? 0 : -ENOMEM;
}

void echo_listings_close(struct echo_listings *listings)
{
    free(listings->newcomers);
}

/* The directory of echo_reply_last_listed(), or NULL if that was long ago. */
static const struct echo_newcomer *find_last_listed(
    const struct echo_listings *listings,
    int64_t *ret_ms)
{
    uint64_t ino = echo_reply_last_listed(ret_ms);
    const struct echo_newcomer *last = &listings->newcomers[ino % ECHO_NEW_MAX];

    return ino != 0 && last->ino == ino &&
                   clock_mono_ms() < *ret_ms + ECHO_NEW_MS
               ? last
               : nullptr;
}

void echo_listing_expect(struct echo_listings *listings,
                         uint64_t directory,
                         uint64_t parent)
{
    int64_t listed_ms;
    const struct echo_newcomer *last = find_last_listed(listings, &listed_ms);

    listings->newcomers[directory % ECHO_NEW_MAX] = (struct echo_newcomer){
        .ino = directory,
        .parent = parent,
        .is_expected = echo_reply_lister(parent) != 0 ||
                       (last != nullptr && last->parent == parent),
        .raised_ms = clock_mono_ms(),
        .until_ms = clock_mono_ms() + ECHO_NEW_MS,
    };
}

static bool is_opened(const struct echo_listings *listings, uint64_t directory)
{
    struct fs_known known;

    return fs_known_get(listings->ops->client, directory, &known) &&
           known.is_open;
}

/* The last time at which the lister was seen in a call, or 0. */
static int64_t busy_ms_of(const struct echo_listings *listings, uint32_t lister)
{
    return !echo_reply_is_working(lister) &&
                   inflight_has_caller(listings->ops->channel.inflight, lister)
               ? clock_mono_ms()
               : echo_reply_called_ms(lister);
}

/* Whether a watcher is still busy with earlier directories of the tree. */
static bool is_queued(const struct echo_listings *listings,
                      const struct echo_newcomer *newcomer)
{
    int64_t listed_ms;
    const struct echo_newcomer *last = find_last_listed(listings, &listed_ms);

    if (last == nullptr || last->raised_ms > newcomer->raised_ms ||
        (!newcomer->is_expected && last->parent != newcomer->parent)) {
        return false;
    }
    return ((newcomer->raised_ms <= listed_ms ||
             is_opened(listings, last->ino)) &&
            clock_mono_ms() < listed_ms + QUEUED_MS) ||
           clock_mono_ms() <
               busy_ms_of(listings, echo_reply_lister(last->ino)) +
                   CLOSED_IDLE_MS;
}

/* A watcher's way to the directory may wait for the writer's leases. */
static enum echo_listing predict_listing(const struct ops_context *ops,
                                         struct echo_newcomer *newcomer)
{
    struct inflight *inflight = ops->channel.inflight;
    uint64_t parent = ops_node(ops->client, newcomer->parent);
    int64_t now_ms = clock_mono_ms();

    if (now_ms < newcomer->raised_ms + LOOKUP_MS &&
        (inflight_has(inflight, FUSE_GETATTR, parent) ||
         inflight_has(inflight, FUSE_LOOKUP, parent) ||
         inflight_has(inflight, FUSE_GETATTR, newcomer->ino))) {
        newcomer->busy_ms = now_ms;
        newcomer->is_expected = true;
    }
    if (now_ms >=
        MAX(newcomer->raised_ms, newcomer->busy_ms) + NEW_DIRECTORY_MS) {
        return ECHO_LISTING_NONE;
    }
    return newcomer->is_expected ? ECHO_LISTING_EXPECTED
                                 : ECHO_LISTING_POSSIBLE;
}

enum echo_listing echo_listing_of(struct echo_listings *listings,
                                  uint64_t directory)
{
    struct echo_newcomer *newcomer =
        &listings->newcomers[directory % ECHO_NEW_MAX];
    uint32_t lister = echo_reply_lister(directory);
    int64_t listed_ms;
    uint64_t listed = echo_reply_last_listed(&listed_ms);
    int64_t now_ms = clock_mono_ms();
    int64_t busy_ms;
    bool is_open;

    if (directory == 0 || newcomer->ino != directory ||
        now_ms >= newcomer->until_ms || !echo_reply_is_new(directory)) {
        return ECHO_LISTING_NONE;
    }
    if (lister == 0 && is_queued(listings, newcomer)) {
        newcomer->until_ms = now_ms + ECHO_NEW_MS;
        newcomer->busy_ms = now_ms;
        newcomer->is_expected = true;
        return ECHO_LISTING_EXPECTED;
    }
    if (lister == 0) {
        return predict_listing(listings->ops, newcomer);
    }
    is_open = is_opened(listings, directory);
    if (!is_open && listed != directory &&
        echo_reply_lister(listed) == lister) {
        return ECHO_LISTING_NONE; /* it has gone on to the next one */
    }
    busy_ms = newcomer->open_ms == 0 ? now_ms : busy_ms_of(listings, lister);
    newcomer->busy_ms = MAX(newcomer->busy_ms, busy_ms);
    if (newcomer->open_ms == 0 || is_open) {
        newcomer->open_ms = now_ms;
    }
    return (is_open ? now_ms < newcomer->busy_ms + OPEN_IDLE_MS
                    : now_ms < MAX(newcomer->busy_ms, newcomer->open_ms) +
                                   CLOSED_IDLE_MS &&
                          now_ms < newcomer->open_ms + CLOSED_MS)
               ? ECHO_LISTING_RUNS
               : ECHO_LISTING_NONE;
}
