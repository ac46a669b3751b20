/* Why a surplus copy may go.
 *
 *   Claim: no shard believes a block to be at home because of a copy that is
 *   deleted as surplus, neither when it goes nor later.
 *
 *   Proof: the copy goes by a map M, with the layout L, of which this node is
 *   no home. M was known here when the shard said "settled under L", and is
 *   still the newest map here when the copy goes (are_valid()). If a shard
 *   believes in the copy, then by another layout N, because this node has said
 *   that it has the block. It says so only while N is the layout of its own
 *   newest map, and holds the store meanwhile (has_layout() of
 *   restore_service.c).
 *     - It said so after the copy went: no, it looked, and said no.
 *     - It said so while it knew M: no, N is not the layout of M.
 *     - It said so before it knew M: then the shard has turned to L since, and
 *       believes in nothing that it was told before. Should it turn to N again,
 *       under a leader who lags behind, it asks anew (apply_repair.c).
 *
 * Others may be restoring from the copy: they then make the block from any k
 * others. A home may lose its block after the shard has spoken: that is one of
 * k+m, found and repaired as any other. */
#include "storaged/scrub/inventory.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/keeper.h"
#include "storaged/scrub/deletion_guard.h"
#include "storaged/scrub/judge.h"

/* Blocks that are looked at in one step, and the rest between steps: some ten
 * thousand blocks a second at most. */
#define PORTION      512u
#define STEP_REST_MS 50

/* Rest after some of a segment was compacted. */
#define COMPACT_REST_MS 500

/* Rest between passes; a pass that took long is followed by so many times its
 * duration, so that objects which stay unsettled cost little. */
#define PASS_REST_MIN_MS 500
#define PASS_REST_MAX_MS 60000
#define PASS_REST_FACTOR 9

/* Places whose age is known. */
#define MARKS 16u

/* With orphan_after = 0 blocks are only looked at for being surplus. */
#define AGE_DEFAULT_S 3600u

/* What is put later lies at `place` or above. */
struct age_mark {
    uint64_t place;
    int64_t ms; /* clock_mono_ms() */
};

struct inventory {
    struct inventory_config config;
    struct keeper *keeper; /* owned */
    struct deletion_guard guard;

    /* The keeper's thread. */
    uint64_t layout;     /* of the map that what follows is about */
    uint64_t final_to;   /* blocks up to this place need no more looks */
    uint64_t at;         /* the pass has come up to this place */
    bool is_passing;     /* a pass is under way */
    bool is_doubtful;    /* it has met a block that needs another look */
    uint64_t end;        /* of the pass: younger blocks lie above */
    int64_t began_ms;    /* clock_mono_ms() */
    uint64_t damaged_at; /* damaged blocks up to this place are reported */
    struct age_mark marks[MARKS]; /* oldest first */
    size_t n_marks;

    /* Atomic. */
    struct inventory_stats stats;
};

/* ---------------------------------------------------------------------- age */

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

/* Note where new blocks go by now, if the last note is not quite fresh. */
static void note_age(struct inventory *inventory, int64_t limit_ms)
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

/* ------------------------------------------------------------------ verdicts
 */

/* Blocks at hand, and what is known of their objects. */
struct portion {
    struct cluster_map *map; /* counted: as it was before asking */
    struct block_info blocks[PORTION];
    size_t n_blocks;
    struct judged objects[PORTION]; /* as judge_objects() leaves them */
    size_t n_objects;
};

static int compare_objects(const void *a, const void *b)
{
    return object_id_compare(&((const struct judged *)a)->id,
                             &((const struct judged *)b)->id);
}

/* List the objects of the blocks, each once. Damaged blocks of the same index
 * in different stripes count as one: no stripe has lost more. */
static void list_objects(struct portion *portion, bool is_old, bool are_damaged)
{
    size_t n = 0;

    for (size_t i = 0; i < portion->n_blocks; i++) {
        portion->objects[i] = (struct judged){
            .id = portion->blocks[i].key.object,
            .is_old = is_old,
            .damaged = are_damaged ? 1u << portion->blocks[i].key.index % 32 : 0
        };
    }
    if (portion->n_blocks > 0) {
        qsort(portion->objects, portion->n_blocks, sizeof portion->objects[0],
              compare_objects);
    }
    for (size_t i = 0; i < portion->n_blocks; i++) {
        if (n > 0 && compare_objects(&portion->objects[i],
                                     &portion->objects[n - 1]) == 0) {
            portion->objects[n - 1].damaged |= portion->objects[i].damaged;
        } else {
            portion->objects[n++] = portion->objects[i];
        }
    }
    for (size_t i = 0; i < n; i++) {
        portion->objects[i].damaged =
            (uint32_t)__builtin_popcount(portion->objects[i].damaged);
    }
    portion->n_objects = n;
}

/* judge.is_over */
static bool is_over(void *context)
{
    const struct inventory *inventory = context;

    return keeper_is_stopping(inventory->keeper);
}

/* Ask about the listed objects. */
static int ask(struct inventory *inventory, struct portion *portion)
{
    const struct judge judge = { inventory->config.rpc, portion->map, is_over,
                                 inventory };
    int rc = judge_objects(&judge, portion->objects, portion->n_objects);

    if (rc == 0 && portion->n_objects > 0) {
        qsort(portion->objects, portion->n_objects, sizeof portion->objects[0],
              compare_objects);
    }
    return rc;
}

static const struct judged *object_of(const struct portion *portion,
                                      const struct block_info *block)
{
    const struct judged wanted = { .id = block->key.object };
    const struct judged *found =
        bsearch(&wanted, portion->objects, portion->n_objects,
                sizeof portion->objects[0], compare_objects);

    assert(found != NULL);
    return found;
}

/* Whether the node is the home of a block. */
static bool is_home(const struct inventory *inventory,
                    const struct cluster_map *map,
                    const struct block_key *key)
{
    return key->index < placement_width(map->placement) &&
           placement_nodes(map->placement, &key->object)[key->index] ==
               inventory->config.node;
}

/* ----------------------------------------------------------------- deletions
 */

/* What the rules for surplus copies are about. */
struct rules {
    const struct cluster_view *view; /* borrowed */
    uint64_t version;                /* of the map */
};

/* Whether that is still the newest map: under another one this node may have
 * been told to keep what was surplus. */
static bool are_valid(void *context)
{
    const struct rules *rules = context;
    struct cluster_map *now = rules->view->map(rules->view->context);
    bool valid = now->version == rules->version;

    cluster_map_unref(now);
    return valid;
}

static int delete_blocks(struct inventory *inventory,
                         const struct portion *portion,
                         const struct block_info *orphans,
                         size_t n_orphans,
                         const struct block_info *surplus,
                         size_t n_surplus)
{
    struct block_store *store = inventory->config.store;
    struct rules rules = { inventory->config.view, portion->map->version };
    uint64_t n = 0;
    int rc = 0;

    if (n_orphans > 0) {
        rc = block_store_delete_blocks(store, orphans, n_orphans, &n);
        (void)__atomic_add_fetch(&inventory->stats.n_orphans, n,
                                 __ATOMIC_RELAXED);
    }
    if (rc == 0 && n_surplus > 0) {
        rc = block_store_delete_surplus(store, surplus, n_surplus, are_valid,
                                        &rules, &n);
        (void)__atomic_add_fetch(&inventory->stats.n_surplus, n,
                                 __ATOMIC_RELAXED);
    }
    return rc;
}

/* Go by the verdicts. `*ret_final` is how many of the first blocks need no more
 * looks. */
static int carry_out(struct inventory *inventory,
                     const struct portion *portion,
                     size_t *ret_final)
{
    struct block_info *orphans = calloc(PORTION, sizeof *orphans);
    struct block_info *surplus = calloc(PORTION, sizeof *surplus);
    size_t n_orphans = 0;
    size_t n_surplus = 0;
    int rc = orphans != NULL && surplus != NULL ? 0 : -ENOMEM;

    *ret_final = portion->n_blocks;
    for (size_t i = 0; i < portion->n_blocks && rc == 0; i++) {
        const struct block_info *block = &portion->blocks[i];
        const struct judged *object = object_of(portion, block);

        if (object->verdict == OBJECT_REFUSED) {
            orphans[n_orphans++] = *block;
        } else if (object->verdict != OBJECT_SETTLED ||
                   object->layout != portion->map->layout) {
            *ret_final = *ret_final < i ? *ret_final : i;
        } else if (!is_home(inventory, portion->map, &block->key)) {
            surplus[n_surplus++] = *block;
        }
    }
    if (rc == 0) {
        rc = delete_blocks(inventory, portion, orphans, n_orphans, surplus,
                           n_surplus);
    }
    free(orphans);
    free(surplus);
    return rc;
}

/* --------------------------------------------------------------------- steps
 */

/* Look at the next blocks of the pass. */
static int look(struct inventory *inventory, struct portion *portion)
{
    size_t n_final = 0;
    int rc = block_store_walk(inventory->config.store, inventory->at, false,
                              PORTION, portion->blocks, &portion->n_blocks);

    if (rc != 0) {
        return rc;
    }
    inventory->is_passing = portion->n_blocks == PORTION;
    while (portion->n_blocks > 0 &&
           portion->blocks[portion->n_blocks - 1].place >= inventory->end) {
        portion->n_blocks--;
        inventory->is_passing = false;
    }
    if (portion->n_blocks == 0) {
        return 0;
    }
    list_objects(portion, portion->map->orphan_after_s > 0, false);
    rc = ask(inventory, portion);
    if (rc == 0) {
        const struct judge judge = { inventory->config.rpc, portion->map,
                                     is_over, inventory };

        rc = deletion_guard_filter(&inventory->guard, &judge, portion->blocks,
                                   portion->n_blocks, portion->objects,
                                   portion->n_objects);
    }
    if (rc == 0) {
        rc = carry_out(inventory, portion, &n_final);
    }
    if (rc == 0) {
        inventory->at = portion->blocks[portion->n_blocks - 1].place;
        if (!inventory->is_doubtful && n_final > 0) {
            inventory->final_to = portion->blocks[n_final - 1].place;
        }
        inventory->is_doubtful |= n_final < portion->n_blocks;
    }
    return rc;
}

/* Whether the block is a copy that belongs on another node, of an object that
 * is complete on its assigned nodes. */
static bool is_surplus(const struct inventory *inventory,
                       const struct portion *portion,
                       const struct block_info *block)
{
    const struct judged *object = object_of(portion, block);

    return object->verdict == OBJECT_SETTLED &&
           object->layout == portion->map->layout &&
           !is_home(inventory, portion->map, &block->key);
}

/* Record in the store whether a file needs this damaged block. `*ret_is_news`
 * is set if the shard counts the block as intact. */
static int classify_damage(struct inventory *inventory,
                           const struct portion *portion,
                           const struct block_info *block,
                           bool *ret_is_news)
{
    struct block_store *store = inventory->config.store;
    enum object_verdict verdict = object_of(portion, block)->verdict;
    bool is_needed = (verdict == OBJECT_SETTLED || verdict == OBJECT_ASTRAY) &&
                     !is_surplus(inventory, portion, block);

    *ret_is_news = is_needed && verdict == OBJECT_SETTLED;
    if (verdict == 0 || is_needed == (block->damage == DAMAGE_FOUND)) {
        return 0;
    }
    return is_needed ? block_store_mark_damaged(store, block)
                     : block_store_mark_unreferenced(store, block);
}

/* Report to the shards the damaged blocks that they count as intact. */
static int report_damage(struct inventory *inventory, struct portion *portion)
{
    size_t n = 0;
    int rc =
        block_store_walk(inventory->config.store, inventory->damaged_at, true,
                         PORTION, portion->blocks, &portion->n_blocks);

    if (rc != 0 || portion->n_blocks == 0) {
        inventory->damaged_at = 0;
        return rc;
    }
    list_objects(portion, false, false);
    rc = ask(inventory, portion);
    for (size_t i = 0; i < portion->n_blocks && rc == 0; i++) {
        bool is_news;

        rc = classify_damage(inventory, portion, &portion->blocks[i], &is_news);
        if (is_news) {
            portion->blocks[n++] = portion->blocks[i];
        }
    }
    inventory->damaged_at =
        portion->n_blocks == PORTION ? portion->blocks[PORTION - 1].place : 0;
    portion->n_blocks = n;
    if (rc == 0 && n > 0) {
        list_objects(portion, false, true);
        rc = ask(inventory, portion);
    }
    if (rc == 0) {
        (void)__atomic_add_fetch(&inventory->stats.n_reported, n,
                                 __ATOMIC_RELAXED);
    }
    return rc;
}

/* Begin a pass: from the first block that needs a look. */
static void begin_pass(struct inventory *inventory,
                       const struct cluster_map *map)
{
    int64_t limit_ms = age_limit_ms(map);

    note_age(inventory, limit_ms);
    deletion_guard_begin_pass(&inventory->guard);
    if (inventory->layout != map->layout) {
        inventory->layout = map->layout;
        inventory->final_to = 0;
    }
    inventory->at = inventory->final_to;
    inventory->end = old_place(inventory, limit_ms);
    inventory->is_doubtful = false;
    inventory->is_passing = true;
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

/* After the pass, or a failure. */
static int64_t rest_ms(const struct inventory *inventory,
                       const struct cluster_map *map)
{
    int64_t took_ms = clock_mono_ms() - inventory->began_ms;
    int64_t rest = age_limit_ms(map) / (int64_t)MARKS;

    if (rest > PASS_REST_MAX_MS) {
        rest = PASS_REST_MAX_MS;
    }
    if (rest < PASS_REST_MIN_MS) {
        rest = PASS_REST_MIN_MS;
    }
    return took_ms * PASS_REST_FACTOR > rest ? took_ms * PASS_REST_FACTOR
                                             : rest;
}

/* `*ret_wait_ms`, unless it fails: when to go on; -1: at leisure. */
static int run(struct inventory *inventory,
               struct portion *portion,
               int64_t *ret_wait_ms)
{
    uint64_t n_compacted = 0;
    int rc = 0;

    if (!inventory->is_passing) {
        begin_pass(inventory, portion->map);
        rc = report_damage(inventory, portion);
    } else if (inventory->damaged_at > 0) {
        rc = report_damage(inventory, portion);
    }
    if (rc == 0) {
        rc = look(inventory, portion);
    }
    if (rc == 0 && !inventory->is_passing) {
        end_pass(inventory, portion->map);
    }
    if (rc != 0 || inventory->is_passing || inventory->damaged_at > 0) {
        *ret_wait_ms = 0;
        return rc;
    }
    rc = block_store_compact(inventory->config.store, &n_compacted);
    *ret_wait_ms = n_compacted > 0 ? COMPACT_REST_MS : -1;
    return rc == -ENOSPC ? 0 : rc;
}

/* As keeper_step. */
static int64_t inventory_step(void *context)
{
    static struct log_limit limit;
    struct inventory *inventory = context;
    const struct cluster_view *view = inventory->config.view;
    struct portion *portion = calloc(1, sizeof *portion);
    uint64_t dropped;
    int64_t wait_ms;
    int rc;

    if (portion == NULL) {
        return PASS_REST_MAX_MS;
    }
    portion->map = view->map(view->context);
    rc = run(inventory, portion, &wait_ms);
    if (rc != 0 && rc != -EAGAIN && rc != -ECANCELED &&
        log_limit_pass(&limit, 60000, &dropped)) {
        log_warn("inventory interrupted, trying again error=\"%s\"",
                 err_text(rc));
    }
    if (rc != 0) {
        inventory->is_passing = false;
    }
    if (rc != 0 || wait_ms < 0) {
        wait_ms = rest_ms(inventory, portion->map);
    }
    cluster_map_unref(portion->map);
    free(portion);
    return wait_ms;
}

/* ---------------------------------------------------------------------- life
 */

int inventory_new(const struct inventory_config *config,
                  struct inventory **ret_inventory)
{
    struct inventory *inventory = calloc(1, sizeof *inventory);
    int rc;

    if (inventory == NULL) {
        return -ENOMEM;
    }
    inventory->config = *config;
    inventory->guard.node = config->node;
    rc =
        keeper_new(inventory_step, inventory, STEP_REST_MS, &inventory->keeper);
    if (rc != 0) {
        inventory_free(inventory);
        return rc;
    }
    *ret_inventory = inventory;
    return 0;
}

void inventory_free(struct inventory *inventory)
{
    if (inventory != NULL) {
        keeper_free(inventory->keeper);
        free(inventory);
    }
}

int inventory_start(struct inventory *inventory)
{
    return keeper_start(inventory->keeper);
}

void inventory_stop(struct inventory *inventory)
{
    keeper_stop(inventory->keeper);
}

void inventory_wake(struct inventory *inventory)
{
    keeper_wake(inventory->keeper);
}

void inventory_allow_deletion(struct inventory *inventory)
{
    deletion_guard_allow(&inventory->guard);
    keeper_wake(inventory->keeper);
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
