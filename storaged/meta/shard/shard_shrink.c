/* Returns the disk space that a quiet shard does not need: the free pages of
 * its database, its write-ahead log, and its entries in the Raft log. Each
 * replica does so on its own, because no row changes.
 *
 * While space is short, the logs of a busy shard must not take the room in
 * which file data is overwritten. The replica then checkpoints and takes
 * snapshots early, and an absent member will sooner need a copy. On a nearly
 * full disk it drops all applied entries, to leave the space that remains for
 * an undo or for deleting a snapshot. */
#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "storaged/meta/shard/shard_internal.h"
#include "storaged/sql/page_format.h"

/* The pause after a transaction that releases pages is this many times its
 * duration, within limits, so that the node's other work is not slowed. */
constexpr int PAUSE_FACTOR = 15;
constexpr int PAUSE_MIN_MS = 10;
constexpr int PAUSE_MAX_MS = 1000;

constexpr unsigned SLACK_PERCENT = 5;
constexpr int WAL_SIZE_KEPT = 256 << 10;
constexpr int WAL_KEPT_MS = 10000;

/* One entry can change many pages. While space is short, a busy shard's WAL
 * then keeps at most this multiple of its limit, provided that the reserve is
 * large enough for it to grow again. */
constexpr int WAL_FACTOR = 4;
constexpr uint64_t WAL_RESERVE_MIN = UINT64_C(16) << 20;

/* Shorter logs would cost more syncs than their space is worth. */
constexpr uint64_t LOG_SIZE_MIN = UINT64_C(256) << 10;

/* A smaller log is not worth the copy that an absent member would need. */
constexpr uint64_t TRIM_BYTES_MIN = UINT64_C(1) << 20;

static uint64_t log_room(const struct shard *shard)
{
    return shard->config.log_room != nullptr
               ? shard->config.log_room(shard->config.context)
               : UINT64_MAX;
}

uint64_t shard_log_limit(const struct shard *shard)
{
    uint64_t room = log_room(shard);

    return MAX(room, LOG_SIZE_MIN);
}

bool shard_is_wal_full(const struct shard *shard, struct meta_db *db)
{
    uint64_t n_pages = meta_db_wal_pages(db);

    return n_pages > shard->config.wal_pages_max ||
           n_pages * WAL_FRAME_SIZE > shard_log_limit(shard);
}

int shard_reset_wal(struct shard *shard, struct meta_db *db)
{
    uint64_t limit = shard_log_limit(shard);
    bool is_truncated;
    int rc;

    shard->checkpointed_ms = clock_mono_ms();
    rc = meta_db_checkpoint(db);
    if (rc != 0 || limit == UINT64_MAX ||
        shard->config.reserve < WAL_RESERVE_MIN) {
        return rc;
    }
    return meta_db_truncate_wal(db, WAL_FACTOR * (int64_t)limit, &is_truncated);
}

/* A busy leader keeps its log, because its followers are a little behind. A
 * busy follower cannot wait, because the leader admits ops by its own free
 * space. */
static bool must_trim(struct shard *shard, bool is_busy_leader)
{
    return !is_busy_leader &&
           atomic_load(&shard->log_growth) >= TRIM_BYTES_MIN &&
           log_room(shard) == 0;
}

void shard_note_quiet(void *context, uint64_t trim_index)
{
    struct shard *shard = context;
    bool is_due;

    (void)pthread_mutex_lock(&shard->lock);
    is_due = trim_index > 0 || !shard->shrink.is_done ||
             atomic_load(&shard->log_growth) >= TRIM_BYTES_MIN;
    shard->shrink.is_due = is_due;
    shard->shrink.trim_index = trim_index;
    (void)pthread_mutex_unlock(&shard->lock);
    if (is_due) {
        pool_task_post(&shard->checkpoint_task);
    }
}

/* Clients wait for a leader, so it does no long rebuild. */
static enum free_pages_result release_pages(struct shard *shard,
                                            struct meta_db *db,
                                            bool leads)
{
    const struct free_pages_policy policy = { SLACK_PERCENT,
                                              leads ? 4 * FREE_PAGES_SMALL
                                                    : UINT64_MAX };
    enum free_pages_result result;
    int rc;

    shard_suspend(shard);
    rc = meta_db_release_pages(db, &policy, &result);
    shard_resume(shard);
    if (rc != 0) { /* nothing has changed; retry after the next entry */
        log_warn("cannot return free pages to the disk shard=%" PRIu32
                 " error=\"%s\"",
                 shard_number(shard), err_text(rc));
        return FREE_PAGES_NONE;
    }
    return result;
}

/* Few entries can change many pages. If the WAL were truncated between them,
 * writers would take the space that it needs again. */
static bool must_keep_wal(const struct shard *shard)
{
    uint64_t room = log_room(shard);

    return room > 0 && room < UINT64_MAX &&
           clock_mono_ms() < shard->checkpointed_ms + WAL_KEPT_MS;
}

/* Take one step, and schedule the next. */
static int shrink_database(struct shard *shard, struct meta_db *db, bool leads)
{
    int64_t begin_ms = clock_mono_ms();
    enum free_pages_result result = release_pages(shard, db, leads);
    int64_t pause_ms = PAUSE_FACTOR * (clock_mono_ms() - begin_ms);
    bool is_truncated = false;
    int rc = 0;

    shard->has_released |= result == FREE_PAGES_RELEASED;
    /* The file shrinks at a checkpoint. */
    if (result != FREE_PAGES_RELEASED && !must_keep_wal(shard)) {
        rc = meta_db_truncate_wal(db, shard->has_released ? 0 : WAL_SIZE_KEPT,
                                  &is_truncated);
        shard->has_released &= !is_truncated;
    }
    (void)pthread_mutex_lock(&shard->lock);
    shard->shrink.is_due |= result == FREE_PAGES_RELEASED;
    shard->shrink.is_done &= result == FREE_PAGES_NONE && is_truncated;
    (void)pthread_mutex_unlock(&shard->lock);
    if (result == FREE_PAGES_RELEASED) {
        pool_task_post_later(&shard->checkpoint_task,
                             MIN(PAUSE_MIN_MS + pause_ms, PAUSE_MAX_MS));
    }
    return rc == -ENOSPC ? 0 : rc; /* the WAL still has the pages */
}

int shard_shrink(struct shard *shard,
                 struct meta_db *db,
                 uint64_t *ret_trim_index)
{
    struct shard_shrink shrink;
    bool leads;
    int rc;

    *ret_trim_index = 0;
    (void)pthread_mutex_lock(&shard->lock);
    shrink = shard->shrink;
    leads = shard->leads;
    if (shrink.is_due) {
        shard->shrink = (struct shard_shrink){ .is_done = true };
    }
    (void)pthread_mutex_unlock(&shard->lock);
    if (must_trim(shard, leads && !shrink.is_due)) {
        shrink.trim_index = shard_applied(shard);
    }
    rc = shrink.is_due ? shrink_database(shard, db, leads) : 0;
    if (rc == 0 && shrink.trim_index > 0 &&
        shard_applied(shard) >= shrink.trim_index) {
        *ret_trim_index = shrink.trim_index;
        atomic_store(&shard->log_growth, 0);
        rc = meta_db_sync(db);
    }
    return rc;
}
