#include "storaged/scrub/deletion_guard.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "common/log.h"
#include "common/sorted.h"
#include "storaged/membership/verdict_quorum.h"

/* The saved variables, in this order. */
enum variable {
    VAR_HELD,
    VAR_DELETED,
    N_VARS
};

/* The objects of one call of deletion_guard_filter(). */
struct batch {
    struct queried_object *objects; /* borrowed */
    size_t n;
    uint32_t
        n_deletable[CLASSIFY_OBJECTS_MAX]; /* blocks that the verdict deletes */
    struct verdict_claim claims[CLASSIFY_OBJECTS_MAX]; /* of one shard */
    struct queried_object
        *claimed[CLASSIFY_OBJECTS_MAX]; /* borrowed, by claim */
};

/* ------------------------------------------------------------------- quorum */

DEFINE_ORDER(by_id, struct queried_object, object, &object->id);

bool deletion_guard_is_misplaced(const struct deletion_guard *guard,
                                 const struct cluster_map *map,
                                 const struct block_key *key)
{
    return key->index >= placement_n_listed(map->placement, &key->object) ||
           placement_nodes(map->placement, &key->object)[key->index] !=
               guard->node;
}

static void count_deletable(struct batch *batch,
                            const struct cluster_map *map,
                            const struct block_key *key,
                            const struct deletion_guard *guard)
{
    const struct queried_object *object =
        SEARCH(batch->objects, batch->n, by_id, .id = key->object);

    assert(object != nullptr);
    if (object->verdict == OBJECT_REFUSED ||
        (object->verdict == OBJECT_HEALTHY && object->layout == map->layout &&
         deletion_guard_is_misplaced(guard, map, key))) {
        batch->n_deletable[object - batch->objects]++;
    }
}

static int confirm_shard(struct batch *batch,
                         const struct object_query *object_query,
                         uint32_t shard)
{
    const struct replica_set set = { object_query->rpc, object_query->map,
                                     shard, object_query->should_abort,
                                     object_query->context };
    size_t n = 0;
    int rc;

    for (size_t i = 0; i < batch->n; i++) {
        struct queried_object *object = &batch->objects[i];

        if (batch->n_deletable[i] > 0 &&
            object_id_shard(&object->id) == shard) {
            batch->claimed[n] = object;
            batch->claims[n++] =
                (struct verdict_claim){ .id = object->id,
                                        .verdict = object->verdict,
                                        .layout = object->layout };
        }
    }
    rc = n > 0 ? verdict_quorum_confirm(&set, batch->claims, n) : 0;
    for (size_t i = 0; i < n && rc == 0; i++) {
        if (!batch->claims[i].is_confirmed) {
            batch->claimed[i]->verdict = 0;
        }
    }
    return rc;
}

/* -------------------------------------------------------------------- alarm */

/* Whether `n` orphaned blocks may be deleted now. If not, they are counted. */
static bool admit_orphans(struct deletion_guard *guard, uint64_t n)
{
    if (guard->n_granted >= n) {
        guard->n_granted -= n;
        return true;
    }
    guard->n_counted += n;
    return false;
}

static void end_alarm(struct deletion_guard *guard, const char *reason)
{
    if (guard->n_held > 0) {
        log_warn("mass-deletion alarm ended reason=\"%s\"", reason);
        guard->n_held = 0;
    }
}

static void raise_alarm(struct deletion_guard *guard, uint64_t n_blocks)
{
    if (guard->n_held == 0) {
        log_error("mass-deletion alarm: the metadata has no record of an "
                  "implausible share of this node's blocks; they are kept. If "
                  "no files are missing, run gabion scrub --allow-deletion "
                  "orphans=%" PRIu64 " blocks=%" PRIu64,
                  guard->n_counted, n_blocks);
    }
    guard->n_held = guard->n_counted;
}

void deletion_guard_load(struct deletion_guard *guard,
                         struct block_store *store)
{
    struct block_store_stats stats;
    uint64_t vars[N_VARS];

    if (block_store_get_variables(store, BLOCK_VAR_ALARM, N_VARS, vars) == 0 &&
        vars[VAR_HELD] > 0 && block_store_stats(store, &stats) == 0) {
        guard->n_counted = guard->n_saved = vars[VAR_HELD];
        guard->n_deleted = vars[VAR_DELETED];
        raise_alarm(guard, stats.n_blocks);
    }
}

int deletion_guard_save(struct deletion_guard *guard, struct block_store *store)
{
    const uint64_t vars[N_VARS] = {
        [VAR_HELD] = guard->n_held, [VAR_DELETED] = guard->n_deleted
    };
    int rc = 0;

    if (guard->n_held != guard->n_saved) {
        rc = block_store_set_variables(store, BLOCK_VAR_ALARM, vars, N_VARS);
    }
    if (rc == 0) {
        guard->n_saved = guard->n_held;
    }
    return rc;
}

void deletion_guard_begin_pass(struct deletion_guard *guard)
{
    guard->n_counted = 0;
    guard->is_incomplete = false;
    if (atomic_exchange(&guard->is_allowed, false) && guard->n_held > 0) {
        /* Only the blocks that the alarm has reported are released. */
        guard->n_granted = guard->n_held;
        guard->n_deleted = 0;
        end_alarm(guard, "an administrator allowed the deletion");
    }
}

void deletion_guard_note_skipped(struct deletion_guard *guard)
{
    guard->is_incomplete = true;
}

int deletion_guard_filter(struct deletion_guard *guard,
                          const struct object_query *object_query,
                          const struct block_info *blocks,
                          size_t n_blocks,
                          struct queried_object *objects,
                          size_t n_objects)
{
    struct batch *batch = calloc(1, sizeof *batch);
    int rc = 0;

    assert(n_objects <= CLASSIFY_OBJECTS_MAX);
    if (batch == nullptr) {
        return -ENOMEM;
    }
    batch->objects = objects;
    batch->n = n_objects;
    for (size_t i = 0; i < n_blocks; i++) {
        count_deletable(batch, object_query->map, &blocks[i].key, guard);
    }
    for (uint32_t shard = 0; shard < object_query->map->n_shards && rc == 0;
         shard++) {
        rc = confirm_shard(batch, object_query, shard);
    }
    for (size_t i = 0; i < n_objects && rc == 0; i++) {
        if (objects[i].verdict == 0) {
            guard->is_incomplete |=
                object_id_shard(&objects[i].id) < object_query->map->n_shards;
        } else if (objects[i].verdict == OBJECT_REFUSED &&
                   !admit_orphans(guard, batch->n_deletable[i])) {
            objects[i].verdict = 0;
        }
    }
    free(batch);
    return rc;
}

void deletion_guard_end_pass(struct deletion_guard *guard,
                             uint64_t n_blocks,
                             uint32_t orphan_after_s,
                             int64_t now_ms)
{
    int64_t unit_ms = (int64_t)orphan_after_s * 1000;
    uint64_t n_total = guard->n_deleted + guard->n_counted;
    bool is_few = n_total <= DELETION_ALLOWANCE;
    bool is_plausible = guard->n_counted == 0 || is_few ||
                        n_total * 100 <= n_blocks * DELETION_PERCENT_MAX;

    if (!guard->is_incomplete) {
        guard->n_granted = 0;
    }
    if (!is_plausible) {
        if (!guard->is_incomplete || guard->n_counted > guard->n_held) {
            raise_alarm(guard, n_blocks);
        }
    } else if (!guard->is_incomplete || (is_few && guard->n_held == 0)) {
        guard->n_granted += guard->n_counted;
        guard->n_deleted = n_total;
        end_alarm(guard, "the number of orphans is plausible again");
    }
    if (guard->n_held == 0 &&
        now_ms - guard->window_ms >= DELETION_WINDOW_FACTOR * unit_ms) {
        guard->window_ms = now_ms;
        guard->n_deleted = 0;
    }
}

void deletion_guard_allow(struct deletion_guard *guard)
{
    if (guard->n_held > 0) {
        guard->is_allowed = true;
    }
}
