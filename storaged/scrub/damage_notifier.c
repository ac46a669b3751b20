#include "storaged/scrub/damage_notifier.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/sorted.h"
#include "common/thread/worker.h"
#include "storaged/scrub/block_batch.h"

constexpr int PAUSE_MS = 200;
constexpr int RETRY_MS = 1000;

/* An unknown object may be about to be committed, so new damage to one is
 * followed by frequent reviews for this long. */
constexpr int COMMIT_MS = 60000;

struct places {
    uint64_t *items; /* owned */
    size_t n;
};

struct damage_notifier {
    struct inventory_config config;
    const struct deletion_guard *guard; /* borrowed */
    struct worker worker;
    struct places
        known; /* ascending: the blocks that shards have acknowledged */
    int64_t review_until_ms; /* see COMMIT_MS */
    atomic_bool needs_review;
    _Atomic uint64_t n_reported;
    _Atomic uint64_t
        n_covered;           /* block_store_n_marked() before the last walk */
    _Atomic uint64_t n_left; /* by that walk */
};

/* A walk over all damaged blocks. */
struct walk {
    struct damage_notifier *notifier; /* borrowed */
    struct object_query query;
    bool is_review;
    struct places known; /* replaces the notifier's at the end */
    uint64_t n_left;     /* new blocks whose shards have not replied */
    struct block_batch batch;
};

static bool is_new(const struct walk *walk, const struct block_info *block)
{
    const struct places *known = &walk->notifier->known;

    return SEARCH(known->items, known->n, by_u64, block->place) == nullptr;
}

static int add_known(struct walk *walk, const struct block_info *block)
{
    int rc = ARRAY_GROW(&walk->known.items, walk->known.n);

    if (rc == 0) {
        walk->known.items[walk->known.n++] = block->place;
    }
    return rc;
}

/* Record in the store whether a file needs the block. If the shard must learn
 * of it, add that to its object, with `damaged` as a mask of indexes. */
static int classify(struct walk *walk, const struct block_info *block)
{
    struct damage_notifier *notifier = walk->notifier;
    struct block_batch *batch = &walk->batch;
    struct queried_object *object =
        &batch->objects[block_batch_object(batch, block) - batch->objects];
    bool is_needed = (object->verdict == OBJECT_HEALTHY ||
                      object->verdict == OBJECT_MISPLACED) &&
                     !block_batch_is_surplus(batch, notifier->guard, block);

    if (is_needed && object->verdict == OBJECT_HEALTHY) {
        object->damaged |= 1u << block->key.index % 32;
    } else if (is_needed && is_new(walk, block)) {
        object->renews_mark = true;
    } else if (object->verdict == OBJECT_UNKNOWN && is_new(walk, block)) {
        notifier->review_until_ms = clock_mono_ms() + COMMIT_MS;
    }
    if (object->verdict == 0 || is_needed == (block->damage == DAMAGE_FOUND)) {
        return 0;
    }
    return is_needed
               ? block_store_mark_damaged(notifier->config.store, block)
               : block_store_mark_unreferenced(notifier->config.store, block);
}

/* Blocks with the same index in different stripes count once, because each
 * stripe has lost only one of them. */
static int send_reports(struct walk *walk)
{
    bool has_reports = false;

    for (size_t i = 0; i < walk->batch.n_objects; i++) {
        struct queried_object *object = &walk->batch.objects[i];

        object->damaged = (uint32_t)__builtin_popcount(object->damaged);
        has_reports |= object->damaged > 0 || object->renews_mark;
    }
    return has_reports ? block_batch_query(&walk->batch, &walk->query) : 0;
}

static int report_batch(struct walk *walk)
{
    struct block_batch *batch = &walk->batch;
    bool is_classified[BLOCK_BATCH_MAX] = { false };
    int rc;

    block_batch_list_objects(batch, false);
    rc = block_batch_query(batch, &walk->query);
    for (size_t i = 0; i < batch->n_blocks && rc == 0; i++) {
        is_classified[i] =
            block_batch_object(batch, &batch->blocks[i])->verdict != 0;
        rc = classify(walk, &batch->blocks[i]);
    }
    if (rc == 0) {
        rc = send_reports(walk);
    }
    for (size_t i = 0; i < batch->n_blocks && rc == 0; i++) {
        const struct block_info *block = &batch->blocks[i];
        const struct queried_object *object = block_batch_object(batch, block);
        bool has_shard = object_id_shard(&object->id) < batch->map->n_shards;

        if (has_shard && is_new(walk, block) &&
            (!is_classified[i] || object->verdict == 0)) {
            walk->n_left++;
        } else {
            walk->notifier->n_reported += object->damaged > 0;
            rc = add_known(walk, block);
        }
    }
    return rc;
}

static int run_walk(struct walk *walk)
{
    struct block_batch *batch = &walk->batch;
    size_t n = BLOCK_BATCH_MAX;
    uint64_t after = 0;
    int rc = 0;

    while (rc == 0 && n == BLOCK_BATCH_MAX) {
        rc = block_store_walk(walk->notifier->config.store, after, true,
                              BLOCK_BATCH_MAX, batch->blocks, &n);
        batch->n_blocks = 0;
        for (size_t i = 0; rc == 0 && i < n; i++) {
            after = batch->blocks[i].place;
            if (walk->is_review || is_new(walk, &batch->blocks[i])) {
                batch->blocks[batch->n_blocks++] = batch->blocks[i];
            } else {
                rc = add_known(walk, &batch->blocks[i]);
            }
        }
        if (rc == 0 && batch->n_blocks > 0) {
            rc = report_batch(walk);
        }
    }
    SORT(walk->known.items, walk->known.n, by_u64);
    return rc;
}

static bool is_stopping(void *worker)
{
    return worker_is_stopping(worker);
}

static int notify(struct damage_notifier *notifier)
{
    const struct inventory_config *config = &notifier->config;
    uint64_t n_marked = block_store_n_marked(config->store);
    struct walk *walk = calloc(1, sizeof *walk);
    int rc;

    if (walk == nullptr) {
        return -ENOMEM;
    }
    walk->notifier = notifier;
    walk->is_review = atomic_exchange(&notifier->needs_review, false);
    walk->batch.map = config->view->map(config->view->context);
    walk->query = (struct object_query){ config->rpc, walk->batch.map,
                                         is_stopping, &notifier->worker };
    rc = run_walk(walk);
    if (rc == 0) {
        free(notifier->known.items);
        notifier->known = walk->known;
        notifier->n_left = walk->n_left;
        notifier->n_covered = n_marked;
    } else {
        free(walk->known.items);
    }
    cluster_map_unref(walk->batch.map);
    free(walk);
    return rc;
}

/* worker_step */
static int64_t step(void *context)
{
    static struct log_limit limit;
    struct damage_notifier *notifier = context;
    int rc = notify(notifier);
    uint64_t n_dropped;

    if (rc != 0 && rc != -ECANCELED &&
        log_limit_allow(&limit, 60000, &n_dropped)) {
        log_warn("cannot report damage to the shards, retrying error=\"%s\"",
                 err_text(rc));
    }
    if (clock_mono_ms() < notifier->review_until_ms) {
        notifier->needs_review = true;
        return RETRY_MS;
    }
    return rc != 0 || damage_notifier_n_unreported(notifier) > 0
               ? RETRY_MS
               : WORKER_NO_TIMER;
}

void damage_notifier_wake(struct damage_notifier *notifier)
{
    worker_wake(&notifier->worker);
}

void damage_notifier_review(struct damage_notifier *notifier)
{
    notifier->needs_review = true;
    worker_wake(&notifier->worker);
}

uint64_t damage_notifier_n_reported(const struct damage_notifier *notifier)
{
    return notifier->n_reported;
}

/* `n_covered` is read first and written last, so no block is missed. */
uint64_t damage_notifier_n_unreported(const struct damage_notifier *notifier)
{
    uint64_t n_covered = notifier->n_covered;

    return block_store_n_marked(notifier->config.store) - n_covered +
           notifier->n_left;
}

int damage_notifier_new(const struct inventory_config *config,
                        const struct deletion_guard *guard,
                        struct damage_notifier **ret_notifier)
{
    struct damage_notifier *notifier = calloc(1, sizeof *notifier);

    if (notifier == nullptr) {
        return -ENOMEM;
    }
    notifier->config = *config;
    notifier->guard = guard;
    *ret_notifier = notifier;
    return 0;
}

void damage_notifier_free(struct damage_notifier *notifier)
{
    free(notifier->known.items);
    free(notifier);
}

int damage_notifier_start(struct damage_notifier *notifier)
{
    return worker_start_shared(&notifier->worker, "damage", step, notifier,
                               PAUSE_MS);
}

void damage_notifier_stop(struct damage_notifier *notifier)
{
    worker_stop(&notifier->worker);
}
