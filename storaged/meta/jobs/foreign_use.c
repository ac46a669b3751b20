#include "storaged/meta/jobs/foreign_use.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "cluster/calls/routes.h"
#include "cluster/health/object_accounts.h"
#include "cluster/map/cluster_slots.h"
#include "common/clock.h"
#include "common/sorted.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/query/meta_read_freeing.h"

/* No batch begins after UPDATE_MS, because writers may wait for the cleaner. */
constexpr int UPDATE_MS = 500;
constexpr int CALL_MS = 1000;
constexpr unsigned BATCH = 8;

constexpr size_t SPAN_FIELDS = sizeof(struct object_span) / sizeof(uint32_t);

struct batch {
    struct victim *victims[BATCH]; /* borrowed: by ascending id */
    uint64_t sizes[BATCH];         /* the bytes that other shards use */
    size_t n;
};

DEFINE_ORDER(by_id, struct victim, victim, &victim->object.id);

/* The spans ascend by their start, and may overlap. */
static uint64_t count_used(const Gabion__ObjectUse *use)
{
    uint64_t size = 0;
    uint32_t end = 0;

    for (size_t i = 0; i + SPAN_FIELDS <= use->n_span; i += SPAN_FIELDS) {
        uint32_t start = MAX(end, use->span[i]);

        end = MAX(start, use->span[i + 1]);
        size += end - start;
    }
    return use->is_kept ? use->size : size;
}

/* Count the page for the victims from `index` on. Returns the index of the
 * first one that is beyond it. */
static size_t take_page(struct batch *batch,
                        size_t index,
                        const Gabion__ReadAccountsReply *page)
{
    const struct object_id last = { page->after_session, page->after_serial };

    for (; index < batch->n; index++) {
        const struct object_id *id = &batch->victims[index]->object.id;

        if (last.session != 0 && object_id_compare(id, &last) > 0) {
            break;
        }
        for (size_t i = 0; i < page->n_shared; i++) {
            const Gabion__ObjectUse *use = page->shared[i];

            if (use->session == id->session && use->serial == id->serial) {
                batch->sizes[index] += count_used(use);
            }
        }
    }
    return index;
}

static int query_shard(const struct shard_job *job,
                       const struct cluster_map *map,
                       uint32_t shard,
                       struct batch *batch)
{
    size_t index = 0;
    int rc = 0;

    while (rc == 0 && index < batch->n) {
        const struct object_id *first = &batch->victims[index]->object.id;
        Gabion__ReadAccountsReply *page = nullptr;

        rc = CALL_READ_ACCOUNTS(TO_LEADER(job->host->rpc, map, .shard = shard,
                                          .timeout_ms = CALL_MS,
                                          .attempt_ms = CALL_MS),
                                &page, .after_session = first->session,
                                .after_serial = first->serial - 1,
                                .k = map->policy.k, .m = map->policy.m);
        if (rc == 0) {
            size_t next = take_page(batch, index, page);

            rc = next > index ? 0 : -EPROTO;
            index = next;
            gabion__read_accounts_reply__free_unpacked(page, nullptr);
        }
    }
    return rc;
}

static int update_batch(const struct shard_job *job,
                        const struct cluster_map *map,
                        struct batch *batch)
{
    int rc = 0;

    assert(batch->n > 0 && batch->n <= BATCH);
    for (uint32_t i = 0; rc == 0 && i < map->n_shards; i++) {
        rc =
            i != shard_number(job->shard) ? query_shard(job, map, i, batch) : 0;
    }
    for (size_t i = 0; i < batch->n; i++) {
        batch->victims[i]->foreign = rc == 0 ? batch->sizes[i] : VICTIM_UNKNOWN;
    }
    return rc;
}

/* The target then follows each change at once, and so leaves emptied objects.
 * A writer could not wait for the move, which waits for that writer's lease. */
static bool is_draining(struct shard *shard)
{
    uint64_t progress = 0;

    return SHARD_QUERY(shard, meta_read_move_progress, &progress) == 0 &&
           progress == GABION__SLOT_PHASE__SLOTS_DRAINING;
}

void foreign_use_update(const struct shard_job *job,
                        const struct cluster_map *map,
                        struct victims *victims,
                        struct object_id *cursor)
{
    bool is_moving =
        cluster_slots_count_pending(map) > 0 && !is_draining(job->shard);
    int64_t end_ms = clock_mono_ms() + UPDATE_MS;
    size_t i = 0;
    int rc = 0;

    SORT(victims->items, victims->n, by_id);
    while (rc == 0 && i < victims->n && clock_mono_ms() < end_ms) {
        struct batch batch = { .n = 0 };

        for (; i < victims->n && batch.n < BATCH; i++) {
            struct victim *victim = &victims->items[i];

            if (victim->object.is_shared && is_moving) {
                victim->foreign = VICTIM_UNKNOWN;
            } else if (victim->object.is_shared &&
                       object_id_compare(&victim->object.id, cursor) > 0) {
                batch.victims[batch.n++] = victim;
                *cursor = victim->object.id;
            }
        }
        rc = batch.n > 0 ? update_batch(job, map, &batch) : 0;
    }
    if (i == victims->n) {
        *cursor = (struct object_id){ 0, 0 };
    }
}
