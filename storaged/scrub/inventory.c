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

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/worker.h"
#include "storaged/scrub/deletion_guard.h"
#include "storaged/scrub/inventory_progress.h"
#include "storaged/scrub/object_query.h"

/* Blocks per step, and the pause between steps: at most about ten thousand
 * blocks a second. */
#define BATCH_BLOCKS  512u
#define STEP_PAUSE_MS 50

/* Time for compaction between two passes. */
#define COMPACT_MS 500

/* Pause between passes. It is at least PASS_PAUSE_FACTOR times the duration of
 * the last pass, so that objects that stay degraded cost little. */
#define PASS_PAUSE_MIN_MS 500
#define PASS_PAUSE_MAX_MS 60000
#define PASS_PAUSE_FACTOR 9

/* Number of (place, time) pairs that determine the age of blocks. */
#define MARKS 16u

/* The age limit with orphan_after = 0, which deletes only surplus copies. */
#define AGE_DEFAULT_S 3600u

/* Blocks that are put after `ms` have a place of at least `place`. */
struct age_mark {
    uint64_t place;
    int64_t ms; /* clock_mono_ms() */
};

struct inventory {
    struct inventory_config config;
    struct worker worker;
    struct deletion_guard guard;

    /* The worker thread. */
    struct inventory_progress progress;
    uint64_t at;         /* the pass has reached this place */
    bool is_running;     /* a pass is in progress */
    bool needs_recheck;  /* the pass has found a block to check again */
    uint64_t end;        /* of the pass: younger blocks have greater places */
    int64_t began_ms;    /* clock_mono_ms() */
    uint64_t damaged_at; /* damaged blocks up to this place are reported */
    struct age_mark marks[MARKS]; /* oldest first */
    size_t n_marks;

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

/* ------------------------------------------------------------ object states */

/* A batch of blocks and the states of their objects. */
struct batch {
    struct cluster_map *map; /* counted: the newest map before the query */
    struct block_info blocks[BATCH_BLOCKS];
    size_t n_blocks;
    struct queried_object objects[BATCH_BLOCKS]; /* sorted by id */
    size_t n_objects;
};

static int compare_objects(const void *a, const void *b)
{
    return object_id_compare(&((const struct queried_object *)a)->id,
                             &((const struct queried_object *)b)->id);
}

/* List the distinct objects of the blocks. Damaged blocks with the same index
 * in different stripes count once, because each stripe has lost only one of
 * them. */
static void list_objects(struct batch *batch, bool is_old, bool are_damaged)
{
    size_t n = 0;

    for (size_t i = 0; i < batch->n_blocks; i++) {
        batch->objects[i] = (struct queried_object){
            .id = batch->blocks[i].key.object,
            .is_old = is_old,
            .damaged = are_damaged ? 1u << batch->blocks[i].key.index % 32 : 0
        };
    }
    if (batch->n_blocks > 0) {
        qsort(batch->objects, batch->n_blocks, sizeof batch->objects[0],
              compare_objects);
    }
    for (size_t i = 0; i < batch->n_blocks; i++) {
        if (n > 0 &&
            compare_objects(&batch->objects[i], &batch->objects[n - 1]) == 0) {
            batch->objects[n - 1].damaged |= batch->objects[i].damaged;
        } else {
            batch->objects[n++] = batch->objects[i];
        }
    }
    for (size_t i = 0; i < n; i++) {
        batch->objects[i].damaged =
            (uint32_t)__builtin_popcount(batch->objects[i].damaged);
    }
    batch->n_objects = n;
}

/* Aborts a query when the inventory stops. */
static bool is_over(void *context)
{
    const struct inventory *inventory = context;

    return worker_is_stopping(&inventory->worker);
}

/* Query the states of the listed objects. */
static int query_shards(struct inventory *inventory, struct batch *batch)
{
    const struct object_query object_query = { inventory->config.rpc,
                                               batch->map, is_over, inventory };
    int rc = object_query_run(&object_query, batch->objects, batch->n_objects);

    if (rc == 0 && batch->n_objects > 0) {
        qsort(batch->objects, batch->n_objects, sizeof batch->objects[0],
              compare_objects);
    }
    return rc;
}

static const struct queried_object *object_of(const struct batch *batch,
                                              const struct block_info *block)
{
    const struct queried_object wanted = { .id = block->key.object };
    const struct queried_object *found =
        bsearch(&wanted, batch->objects, batch->n_objects,
                sizeof batch->objects[0], compare_objects);

    assert(found != NULL);
    return found;
}

/* Whether the block is a copy that belongs on another node, of an object that
 * is complete on its assigned nodes. */
static bool is_surplus(const struct inventory *inventory,
                       const struct batch *batch,
                       const struct block_info *block)
{
    const struct queried_object *object = object_of(batch, block);

    return object->verdict == OBJECT_HEALTHY &&
           object->layout == batch->map->layout &&
           deletion_guard_is_misplaced(&inventory->guard, batch->map,
                                       &block->key);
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
                         const struct batch *batch,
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
                           const struct batch *batch,
                           size_t *ret_final)
{
    struct block_info *orphans = calloc(BATCH_BLOCKS, sizeof *orphans);
    struct block_info *surplus = calloc(BATCH_BLOCKS, sizeof *surplus);
    size_t n_orphans = 0;
    size_t n_surplus = 0;
    int rc = orphans != NULL && surplus != NULL ? 0 : -ENOMEM;

    *ret_final = batch->n_blocks;
    for (size_t i = 0; i < batch->n_blocks && rc == 0; i++) {
        const struct block_info *block = &batch->blocks[i];
        const struct queried_object *object = object_of(batch, block);

        if (object->verdict == OBJECT_REFUSED) {
            orphans[n_orphans++] = *block;
        } else if (is_surplus(inventory, batch, block)) {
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

/* Check the next batch of the pass. */
static int check_batch(struct inventory *inventory, struct batch *batch)
{
    size_t n_final = 0;
    int rc = block_store_walk(inventory->config.store, inventory->at, false,
                              BATCH_BLOCKS, batch->blocks, &batch->n_blocks);

    if (rc != 0) {
        return rc;
    }
    inventory->is_running = batch->n_blocks == BATCH_BLOCKS;
    while (batch->n_blocks > 0 &&
           batch->blocks[batch->n_blocks - 1].place >= inventory->end) {
        batch->n_blocks--;
        inventory->is_running = false;
    }
    if (batch->n_blocks == 0) {
        return 0;
    }
    list_objects(batch, batch->map->orphan_after_s > 0, false);
    rc = query_shards(inventory, batch);
    if (rc == 0) {
        const struct object_query object_query = { inventory->config.rpc,
                                                   batch->map, is_over,
                                                   inventory };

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

/* Record in the store whether a file needs this damaged block.
 * `*ret_must_report` is set if the shard counts the block as intact. */
static int classify_damage(struct inventory *inventory,
                           const struct batch *batch,
                           const struct block_info *block,
                           bool *ret_must_report)
{
    struct block_store *store = inventory->config.store;
    enum object_state verdict = object_of(batch, block)->verdict;
    bool is_needed =
        (verdict == OBJECT_HEALTHY || verdict == OBJECT_MISPLACED) &&
        !is_surplus(inventory, batch, block);

    *ret_must_report = is_needed && verdict == OBJECT_HEALTHY;
    if (verdict == 0 || is_needed == (block->damage == DAMAGE_FOUND)) {
        return 0;
    }
    return is_needed ? block_store_mark_damaged(store, block)
                     : block_store_mark_unreferenced(store, block);
}

/* Report to the shards the damaged blocks that they count as intact. */
static int report_damage(struct inventory *inventory, struct batch *batch)
{
    size_t n = 0;
    int rc =
        block_store_walk(inventory->config.store, inventory->damaged_at, true,
                         BATCH_BLOCKS, batch->blocks, &batch->n_blocks);

    if (rc != 0 || batch->n_blocks == 0) {
        inventory->damaged_at = 0;
        return rc;
    }
    list_objects(batch, false, false);
    rc = query_shards(inventory, batch);
    for (size_t i = 0; i < batch->n_blocks && rc == 0; i++) {
        bool must_report;

        rc = classify_damage(inventory, batch, &batch->blocks[i], &must_report);
        if (must_report) {
            batch->blocks[n++] = batch->blocks[i];
        }
    }
    inventory->damaged_at = batch->n_blocks == BATCH_BLOCKS
                                ? batch->blocks[BATCH_BLOCKS - 1].place
                                : 0;
    batch->n_blocks = n;
    if (rc == 0 && n > 0) {
        list_objects(batch, false, true);
        rc = query_shards(inventory, batch);
    }
    if (rc == 0) {
        (void)__atomic_add_fetch(&inventory->stats.n_reported, n,
                                 __ATOMIC_RELAXED);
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

/* `*ret_wait_ms` is 0 if more remains to be compacted, or else -1. */
static int compact(struct inventory *inventory, int64_t *ret_wait_ms)
{
    struct block_store *store = inventory->config.store;
    int64_t until_ms = clock_mono_ms() + COMPACT_MS;
    uint64_t bytes;
    int rc;

    do {
        struct disk_turn turn = block_store_wait_to_free(store, DISK_COMPACT);

        rc = block_store_compact(store, &bytes);
        disk_scheduler_end(&turn);
    } while (rc == 0 && bytes > 0 && clock_mono_ms() < until_ms);
    *ret_wait_ms = bytes > 0 ? 0 : -1;
    return rc == -ENOSPC ? block_store_reclaim(store) : rc;
}

/* Run one step. On success `*ret_wait_ms` is the delay before the next one, or
 * -1 if the pass has ended. */
static int run(struct inventory *inventory,
               struct batch *batch,
               int64_t *ret_wait_ms)
{
    int rc = 0;

    if (!inventory->is_running) {
        begin_pass(inventory, batch->map);
        rc = report_damage(inventory, batch);
    } else if (inventory->damaged_at > 0) {
        rc = report_damage(inventory, batch);
    }
    if (rc == 0) {
        rc = check_batch(inventory, batch);
    }
    if (rc == 0 && !inventory->is_running) {
        end_pass(inventory, batch->map);
    }
    if (rc != 0 || inventory->is_running || inventory->damaged_at > 0) {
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
    struct batch *batch = calloc(1, sizeof *batch);
    uint64_t dropped;
    int64_t wait_ms;
    int rc;

    if (batch == NULL) {
        return PASS_PAUSE_MAX_MS;
    }
    batch->map = view->map(view->context);
    rc = run(inventory, batch, &wait_ms);
    save_progress(inventory, false);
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

    if (inventory == NULL) {
        return -ENOMEM;
    }
    inventory->config = *config;
    inventory->guard.node = config->node;
    if (inventory_progress_load(&inventory->progress, config->store, now_s()) !=
        0) {
        inventory_progress_reset(&inventory->progress, now_s());
    }
    *ret_inventory = inventory;
    return 0;
}

void inventory_free(struct inventory *inventory)
{
    free(inventory);
}

int inventory_start(struct inventory *inventory)
{
    return worker_start_shared(&inventory->worker, "inventory", inventory_step,
                               inventory, STEP_PAUSE_MS);
}

void inventory_stop(struct inventory *inventory)
{
    worker_stop(&inventory->worker);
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
    worker_wake(&inventory->worker);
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
    ret_stats->n_reported =
        __atomic_load_n(&inventory->stats.n_reported, __ATOMIC_RELAXED);
}
