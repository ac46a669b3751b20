#include "storaged/meta/jobs/freeing.h"

#include "common/clock.h"
#include "storaged/meta/jobs/reaper.h"
#include "storaged/meta/jobs/reservations.h"
#include "storaged/meta/query/meta_read_accounts.h"
#include "storaged/meta/query/meta_read_cut.h"
#include "storaged/meta/query/meta_read_freeing.h"
#include "storaged/meta/query/meta_read_hold.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/snapshot/rows/history_report.h"

/* The next stage may be on another shard, which has lent the objects. */
constexpr int64_t HAND_OVER_MS = INT64_C(2) * GARBAGE_FRESH_MS;

/* Orphans are examined in at most so many portions. */
constexpr unsigned PORTION = 256;
constexpr unsigned PORTIONS_MAX = 64;

static bool has_unused_orphan(const struct shard_job *job)
{
    struct meta_orphan orphans[PORTION];
    struct sessions_orphan uses[PORTION];
    size_t n = PORTION;

    for (unsigned i = 0; i < PORTIONS_MAX && n == PORTION; i++) {
        uint64_t after = i > 0 ? orphans[PORTION - 1].number : 0;

        if (SHARD_QUERY(job->shard, meta_read_sized_orphans, after, PORTION,
                        orphans, &n) != 0) {
            return false;
        }
        for (size_t j = 0; j < n; j++) {
            uses[j] = (struct sessions_orphan){ .number = orphans[j].number,
                                                .ino = orphans[j].ino };
        }
        sessions_find_lasting(job->host->sessions, uses, n);
        for (size_t j = 0; j < n; j++) {
            if (!uses[j].is_needed) {
                return true;
            }
        }
    }
    return false;
}

static bool has_reaper_work(const struct shard_job *job)
{
    struct history_summary history = { 0 };
    uint64_t ino;
    uint64_t start;

    return (SHARD_QUERY(job->shard, meta_read_history_summary, &history) == 0 &&
            history.is_pruning) ||
           has_unused_orphan(job) ||
           SHARD_QUERY(job->shard, meta_read_cut_file, 0, &ino, &start) == 0;
}

static bool has_expired(struct shard *shard)
{
    struct meta_holds holds = { 0 };
    bool has_trash = false;

    return (SHARD_QUERY(shard, meta_read_holds, &holds) == 0 &&
            holds.stamp != 0 && holds.left_ms_min == 0) ||
           (SHARD_QUERY(shard, meta_read_has_new_trash, &has_trash) == 0 &&
            has_trash);
}

/* Whether the nodes still set more space aside than the files reserve. */
static bool has_released(struct shard_job *reservations)
{
    struct meta_reserved sums[META_RESERVED_POLICIES_MAX];
    uint64_t published = reservations_published(reservations);
    uint64_t size = 0;
    size_t n = 0;

    if (published == 0 ||
        SHARD_QUERY(reservations->shard, meta_read_reserved, sums, &n) != 0) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        size += sums[i].size;
    }
    return size < published;
}

void freeing_hand_over(struct freeing *freeing)
{
    freeing->until_ms = clock_mono_ms() + HAND_OVER_MS;
}

/* The stages are examined in their order, so that data which moves on meanwhile
 * is not missed. */
bool freeing_urge(struct freeing *freeing)
{
    bool is_expiring = has_expired(freeing->reaper->shard);
    bool is_reaping = has_reaper_work(freeing->reaper);

    if (is_reaping) {
        reaper_urge(freeing->reaper);
    }
    if (is_reaping || has_released(freeing->reservations)) {
        freeing_hand_over(freeing);
    }
    return garbage_urge(freeing->garbage) || is_expiring ||
           clock_mono_ms() < freeing->until_ms;
}
