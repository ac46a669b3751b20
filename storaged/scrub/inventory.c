/* Why deleting a surplus copy is safe.
 *
 *   Claim: no shard counts a block as present because of a copy that is deleted
 *   as surplus, either at the time of the deletion or later.
 *
 *   Proof: the copy is deleted under a map M whose layout L assigns the block
 *   to another node. This node knew M when the shard reported the object as
 *   healthy under L, and M is still its newest map at the deletion
 *   (is_map_current()). A shard can only count the copy under another layout N,
 *   after this node has reported the block as present. The node does that only
 *   while N is the layout of its newest map, under block_store_lock_placement()
 *   (has_layout() in restore_service.c). There are three cases:
 *     - It reported after the deletion: impossible, as the block was absent.
 *     - It reported while M was its newest map: impossible, as N is not L.
 *     - It reported before it knew M: the shard has since switched to L and
 *       discarded all earlier reports. If a lagging leader switches back to N,
 *       it queries the nodes again (apply_repair.c).
 *
 * A node that is restoring from the copy rebuilds the block from any k others
 * instead. If an assigned node loses its block after the shard's reply, that is
 * an ordinary loss of one of k+m blocks, which is detected and repaired. */
#include "storaged/scrub/inventory.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/worker.h"
#include "storaged/block/block_compact.h"
#include "storaged/scrub/block_batch.h"
#include "storaged/scrub/damage_notifier.h"
#include "storaged/scrub/deletion_guard.h"
#include "storaged/scrub/inventory_progress.h"
#include "storaged/scrub/object_query.h"

/* The pause between batches: at most about ten thousand blocks a second. */
constexpr int STEP_PAUSE_MS = 50;

/* Time for compaction between two passes. */
constexpr int COMPACT_MS = 500;

/* The store is at rest after this time without a put or a deletion. */
constexpr int REST_MS = 60000;

/* Pause between passes. It is at least PASS_PAUSE_FACTOR times the duration of
 * the last pass, so that objects that stay degraded cost little. */
constexpr int PASS_PAUSE_MIN_MS = 500;
constexpr int PASS_PAUSE_MAX_MS = 60000;
constexpr int PASS_PAUSE_FACTOR = 9;

/* Number of (place, time) pairs that determine the age of blocks. */
constexpr unsigned MARKS = 16;

/* The age limit with orphan_after = 0, which deletes only surplus copies. */
constexpr unsigned AGE_DEFAULT_S = 3600;

/* Blocks that are put after `ms` have a place of at least `place`. */
struct age_mark {
    uint64_t place;
    int64_t ms; /* clock_mono_ms() */
};

struct inventory {
    struct inventory_config config;
    struct worker worker;
    struct deletion_guard guard;
    struct damage_notifier *notifier; /* owned */

    /* The worker thread. */
    struct inventory_progress progress;
    uint64_t at;        /* the pass has reached this place */
    bool is_running;    /* a pass is in progress */
    bool needs_recheck; /* the pass has found a block to check again */
    uint64_t end;       /* of the pass: younger blocks have greater places */
    int64_t began_ms;   /* clock_mono_ms() */
    struct age_mark marks[MARKS]; /* oldest first */
    size_t n_marks;
    uint64_t n_changes; /* puts and deletions, when last counted */
    int64_t changed_ms; /* when that number was first seen */

    /* Atomic. */
    struct inventory_stats stats;
    atomic_bool is_requested; /* see inventory_request_pass() */
};

/* ---------------------------------------------------------------------- age */

static uint64_t now_s(void)
{
    return (uint64_t)(clock_real_ns() / 1000000000);
}

static int64_t age_limit_ms(const struct cluster_map *map)
{
    return (map->orphan_after_s > 0 ? map->orphan_after_s : AGE_DEFAULT_S) *
           INT64_C(1000);
}

static void drop_marks(struct inventory *inventory, size_t n)
{
    inventory->n_marks -= n;
    memmove(inventory->marks, inventory->marks + n,
            inventory->n_marks * sizeof inventory->marks[0]);
}

/* Record the log's current end, unless the last mark is recent. */
static void record_age(struct inventory *inventory, int64_t limit_ms)
{
    int64_t now_ms = clock_mono_ms();
    size_t n = inventory->n_marks;

    if (n > 0 &&
        now_ms - inventory->marks[n - 1].ms < limit_ms / (int64_t)(MARKS / 2)) {
        return;
    }
    if (n == MARKS) {
        drop_marks(inventory, 1);
    }
    inventory->marks[inventory->n_marks++] =
        (struct age_mark){ block_store_next_place(inventory->config.store),
                           now_ms };
}

/* The place below which all blocks are old; 0: not known. */
static uint64_t old_place(struct inventory *inventory, int64_t limit_ms)
{
    int64_t now_ms = clock_mono_ms();
    size_t n = 0;

    while (n < inventory->n_marks &&
           now_ms - inventory->marks[n].ms >= limit_ms) {
        n++;
    }
    if (n > 1) {
        drop_marks(inventory, n - 1);
    }
    return n > 0 ? inventory->marks[0].place : 0;
}

/* ---------------------------------------------------------------- deletions */

/* The map under which copies were found to be surplus. */
struct map_check {
    const struct cluster_view *view; /* borrowed */
    uint64_t version;                /* of the map */
};

/* Whether that map is still the newest. A newer one may assign the copies to
 * this node. */
static bool is_map_current(void *context)
{
    const struct map_check *map_check = context;
    struct cluster_map *now = map_check->view->map(map_check->view->context);
    bool valid = now->version == map_check->version;

    cluster_map_unref(now);
    return valid;
}

static int delete_blocks(struct inventory *inventory,
                         const struct block_batch *batch,
                         const struct block_info *orphans,
                         size_t n_orphans,
                         const struct block_info *surplus,
                         size_t n_surplus)
{
    struct block_store *store = inventory->config.store;
    struct map_check map_check = { inventory->config.view,
                                   batch->map->version };
    uint64_t n = 0;
    int rc = 0;

    if (n_orphans > 0) {
        rc = block_store_delete_blocks(store, orphans, n_orphans, &n);
        (void)__atomic_add_fetch(&inventory->stats.n_orphans, n,
                                 __ATOMIC_RELAXED);
    }
    if (rc == 0 && n_surplus > 0) {
        rc = block_store_delete_surplus(store, surplus, n_surplus,
                                        is_map_current, &map_check, &n);
        (void)__atomic_add_fetch(&inventory->stats.n_surplus, n,
                                 __ATOMIC_RELAXED);
    }
    return rc;
}

/* Delete the orphans and surplus copies. `*ret_final` is the number of leading
 * blocks that need no further check. */
static int delete_unneeded(struct inventory *inventory,
                           const struct block_batch *batch,
                           size_t *ret_final)
{
    struct block_info *orphans = calloc(BLOCK_BATCH_MAX, sizeof *orphans);
    struct block_info *surplus = calloc(BLOCK_BATCH_MAX, sizeof *surplus);
    size_t n_orphans = 0;
    size_t n_surplus = 0;
    int rc = orphans != nullptr && surplus != nullptr ? 0 : -ENOMEM;

    *ret_final = batch->n_blocks;
    for (size_t i = 0; i < batch->n_blocks && rc == 0; i++) {
        const struct block_info *block = &batch->blocks[i];
        const struct queried_object *object = block_batch_object(batch, block);

        if (object->verdict == OBJECT_REFUSED) {
            orphans[n_orphans++] = *block;
        } else if (block_batch_is_surplus(batch, &inventory->guard, block)) {
            surplus[n_surplus++] = *block;
        } else if (object->verdict != OBJECT_HEALTHY ||
                   object->layout != batch->map->layout) {
            *ret_final = *ret_final < i ? *ret_final : i;
        }
    }
    if (rc == 0) {
        rc = delete_blocks(inventory, batch, orphans, n_orphans, surplus,
                           n_surplus);
    }
    free(orphans);
    free(surplus);
    return rc;
}

/* -------------------------------------------------------------------- steps */

/* Aborts a query when the inventory stops. */
static bool is_over(void *context)
{
    const struct inventory *inventory = context;

    return worker_is_stopping(&inventory->worker);
}

/* Check the next batch of the pass. */
static int check_batch(struct inventory *inventory, struct block_batch *batch)
{
    const struct object_query object_query = { inventory->config.rpc,
                                               batch->map, is_over, inventory };
    size_t n_final = 0;
    int rc = block_store_walk(inventory->config.store, inventory->at, false,
                              BLOCK_BATCH_MAX, batch->blocks, &batch->n_blocks);

    if (rc != 0) {
        return rc;
    }
    inventory->is_running = batch->n_blocks == BLOCK_BATCH_MAX;
    while (batch->n_blocks > 0 &&
           batch->blocks[batch->n_blocks - 1].place >= inventory->end) {
        batch->n_blocks--;
        inventory->is_running = false;
    }
    if (batch->n_blocks == 0) {
        return 0;
    }
    block_batch_list_objects(batch, batch->map->orphan_after_s > 0);
    rc = block_batch_query(batch, &object_query);
    if (rc == 0) {
        rc = deletion_guard_filter(&inventory->guard, &object_query,
                                   batch->blocks, batch->n_blocks,
                                   batch->objects, batch->n_objects);
    }
    if (rc == 0) {
        rc = delete_unneeded(inventory, batch, &n_final);
    }
    if (rc == 0) {
        inventory->at = batch->blocks[batch->n_blocks - 1].place;
        if (!inventory->needs_recheck && n_final > 0) {
            inventory->progress.final_to = batch->blocks[n_final - 1].place;
        }
        inventory->needs_recheck |= n_final < batch->n_blocks;
    }
    return rc;
}

/* Begin a pass at the first block that needs a check. */
static void begin_pass(struct inventory *inventory,
                       const struct cluster_map *map)
{
    int64_t limit_ms = age_limit_ms(map);

    record_age(inventory, limit_ms);
    deletion_guard_begin_pass(&inventory->guard);
    inventory_progress_follow(&inventory->progress, map, inventory->config.node,
                              now_s());
    if (atomic_exchange(&inventory->is_requested, false)) {
        inventory_progress_reset(&inventory->progress, now_s());
    }
    inventory->at = inventory->progress.final_to;
    inventory->end = old_place(inventory, limit_ms);
    if (inventory->end == 0) { /* no block is old yet, as after a restart */
        deletion_guard_note_skipped(&inventory->guard);
    }
    inventory->needs_recheck = false;
    inventory->is_running = true;
    inventory->began_ms = clock_mono_ms();
}

static void end_pass(struct inventory *inventory, const struct cluster_map *map)
{
    struct block_store_stats stats;

    if (block_store_stats(inventory->config.store, &stats) == 0) {
        deletion_guard_end_pass(&inventory->guard, stats.n_blocks,
                                map->orphan_after_s, clock_mono_ms());
    }
}

/* The pause after a pass or a failure. */
static int64_t pause_ms(const struct inventory *inventory,
                        const struct cluster_map *map)
{
    int64_t took_ms = clock_mono_ms() - inventory->began_ms;
    int64_t pause = age_limit_ms(map) / (int64_t)MARKS;

    if (pause > PASS_PAUSE_MAX_MS) {
        pause = PASS_PAUSE_MAX_MS;
    }
    if (pause < PASS_PAUSE_MIN_MS) {
        pause = PASS_PAUSE_MIN_MS;
    }
    return took_ms * PASS_PAUSE_FACTOR > pause ? took_ms * PASS_PAUSE_FACTOR
                                               : pause;
}

static bool is_at_rest(struct inventory *inventory)
{
    struct block_store_stats stats;

    if (block_store_stats(inventory->config.store, &stats) != 0) {
        return false;
    }
    if (inventory->n_changes != stats.counts.puts + stats.counts.deletes) {
        inventory->n_changes = stats.counts.puts + stats.counts.deletes;
        inventory->changed_ms = clock_mono_ms();
    }
    return clock_mono_ms() >= inventory->changed_ms + REST_MS;
}

/* `*ret_wait_ms` is 0 if more remains to be compacted, or else -1. */
static int compact(struct inventory *inventory, int64_t *ret_wait_ms)
{
    struct block_store *store = inventory->config.store;
    int64_t until_ms = clock_mono_ms() + COMPACT_MS;
    bool is_resting = is_at_rest(inventory);
    uint64_t bytes;
    int rc;

    do {
        struct disk_turn turn = block_store_wait_to_free(store, DISK_COMPACT);

        rc = is_resting ? block_compact_at_rest(store, &bytes)
                        : block_store_compact(store, &bytes);
        disk_scheduler_end(&turn);
    } while (rc == 0 && bytes > 0 && clock_mono_ms() < until_ms);
    *ret_wait_ms = bytes > 0 ? 0 : -1;
    return rc == -ENOSPC ? block_store_reclaim(store) : rc;
}

/* Run one step. On success `*ret_wait_ms` is the delay before the next one, or
 * -1 if the pass has ended. */
static int run(struct inventory *inventory,
               struct block_batch *batch,
               int64_t *ret_wait_ms)
{
    int rc;

    if (!inventory->is_running) {
        begin_pass(inventory, batch->map);
        damage_notifier_review(inventory->notifier);
    }
    rc = check_batch(inventory, batch);
    if (rc == 0 && !inventory->is_running) {
        end_pass(inventory, batch->map);
    }
    if (rc != 0 || inventory->is_running) {
        *ret_wait_ms = 0;
        return rc;
    }
    return compact(inventory, ret_wait_ms);
}

/* A state that cannot be saved costs only repeated checks. */
static void save_progress(struct inventory *inventory, bool is_urgent)
{
    int rc = inventory_progress_save(
        &inventory->progress, inventory->config.store, is_urgent, now_s());

    if (rc == 0) {
        rc = deletion_guard_save(&inventory->guard, inventory->config.store);
    }
    if (rc != 0) {
        log_debug("cannot save the progress of the inventory error=%s",
                  err_text(rc));
    }
}

/* worker_step */
static int64_t inventory_step(void *context)
{
    static struct log_limit limit;
    struct inventory *inventory = context;
    const struct cluster_view *view = inventory->config.view;
    struct block_batch *batch = calloc(1, sizeof *batch);
    uint64_t dropped;
    int64_t wait_ms;
    int rc;

    if (batch == nullptr) {
        return PASS_PAUSE_MAX_MS;
    }
    batch->map = view->map(view->context);
    rc = run(inventory, batch, &wait_ms);
    save_progress(inventory, false);
    if (damage_notifier_n_unreported(inventory->notifier) > 0) {
        damage_notifier_wake(inventory->notifier); /* compaction reads blocks */
    }
    if (rc != 0 && rc != -EAGAIN && rc != -ECANCELED &&
        log_limit_allow(&limit, 60000, &dropped)) {
        log_warn("block inventory interrupted, retrying error=\"%s\"",
                 err_text(rc));
    }
    if (rc != 0) {
        inventory->is_running = false;
    }
    if (rc != 0 || wait_ms < 0) {
        wait_ms = pause_ms(inventory, batch->map);
    }
    cluster_map_unref(batch->map);
    free(batch);
    return wait_ms;
}

/* ---------------------------------------------------------------- lifecycle */

int inventory_new(const struct inventory_config *config,
                  struct inventory **ret_inventory)
{
    struct inventory *inventory = calloc(1, sizeof *inventory);

    if (inventory == nullptr ||
        damage_notifier_new(config, &inventory->guard, &inventory->notifier) !=
            0) {
        free(inventory);
        return -ENOMEM;
    }
    inventory->config = *config;
    inventory->changed_ms = clock_mono_ms();
    inventory->guard.node = config->node;
    deletion_guard_load(&inventory->guard, config->store);
    if (inventory_progress_load(&inventory->progress, config->store, now_s()) !=
        0) {
        inventory_progress_reset(&inventory->progress, now_s());
    }
    *ret_inventory = inventory;
    return 0;
}

void inventory_free(struct inventory *inventory)
{
    if (inventory != nullptr) {
        damage_notifier_free(inventory->notifier);
        free(inventory);
    }
}

int inventory_start(struct inventory *inventory)
{
    int rc = damage_notifier_start(inventory->notifier);

    return rc != 0
               ? rc
               : worker_start_shared(&inventory->worker, "inventory",
                                     inventory_step, inventory, STEP_PAUSE_MS);
}

void inventory_stop(struct inventory *inventory)
{
    worker_stop(&inventory->worker);
    damage_notifier_stop(inventory->notifier);
    if (inventory->progress.final_to != inventory->progress.saved_to) {
        save_progress(inventory, true);
    }
}

void inventory_request_pass(struct inventory *inventory)
{
    atomic_store(&inventory->is_requested, true);
    worker_wake(&inventory->worker);
}

void inventory_wake(struct inventory *inventory)
{
    damage_notifier_wake(inventory->notifier);
}

void inventory_allow_deletion(struct inventory *inventory)
{
    deletion_guard_allow(&inventory->guard);
    worker_wake(&inventory->worker);
}

const _Atomic uint64_t *inventory_held_orphans(struct inventory *inventory)
{
    return &inventory->guard.n_held;
}

void inventory_get_stats(struct inventory *inventory,
                         struct inventory_stats *ret_stats)
{
    ret_stats->n_orphans =
        __atomic_load_n(&inventory->stats.n_orphans, __ATOMIC_RELAXED);
    ret_stats->n_held_orphans = inventory->guard.n_held;
    ret_stats->n_surplus =
        __atomic_load_n(&inventory->stats.n_surplus, __ATOMIC_RELAXED);
    ret_stats->n_reported = damage_notifier_n_reported(inventory->notifier);
    ret_stats->n_unreported = damage_notifier_n_unreported(inventory->notifier);
}
