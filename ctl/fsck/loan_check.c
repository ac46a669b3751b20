#include "ctl/fsck/loan_check.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cli/admin/newest_map.h"
#include "ctl/fsck/object_states.h"

#include "client/bulk/light_client.h"

constexpr unsigned LEND_MAX = 256; /* objects in one op */

/* ---------------------------------------------------------- restoring loans */

/* An op fails as a whole if one object is gone, so its halves are tried next.
 */
static void lend(struct op_queue *queue,
                 uint32_t owner,
                 uint32_t borrower,
                 struct checked_object *const *objects,
                 size_t n)
{
    uint8_t bytes[LEND_MAX][OBJECT_ID_SIZE];
    ProtobufCBinaryData ids[LEND_MAX];
    int rc;

    assert(n > 0 && n <= LEND_MAX);
    for (size_t i = 0; i < n; i++) {
        object_id_encode(&objects[i]->info.id, bytes[i]);
        ids[i] = (ProtobufCBinaryData){ OBJECT_ID_SIZE, bytes[i] };
    }
    rc = bulk_lend(queue, owner, borrower, ids, n);
    for (size_t i = 0; i < n; i++) {
        objects[i]->is_lent = rc == 0;
    }
    if (rc == -ERR_MUST_COPY && n > 1) {
        lend(queue, owner, borrower, objects, n / 2);
        lend(queue, owner, borrower, objects + n / 2, n - n / 2);
    }
}

/* An object that is not lent counts as abandoned, whatever the reason. */
static void restore_loans(struct loan_check *check,
                          uint32_t owner,
                          const struct object_states *missing)
{
    struct light_client light = { .rpc = check->rpc, .map = *check->map };
    struct op_queue queue = { 0 };
    int rc = light_client_begin(&light, &queue);

    for (size_t i = 0; rc == 0 && i < missing->n; i += LEND_MAX) {
        lend(&queue, owner, missing->borrower, &missing->objects[i],
             MIN(missing->n - i, LEND_MAX));
    }
    for (size_t i = 0; i < missing->n; i++) {
        check->n_restored += missing->objects[i]->is_lent;
    }
    (void)light_client_end(&light, &queue, rc, "restore loans");
    light_client_close(&light);
}

/* ---------------------------------------------------- finding missing loans */

static bool is_unlent(const struct checked_object *object)
{
    return !object->is_lent;
}

static bool lacks_loan(const struct checked_object *object)
{
    return object->is_referenced && !object->is_lent;
}

/* Run the query, and keep those of its objects that meet the condition. */
static int narrow(struct loan_check *check,
                  struct object_states *query,
                  bool (*keeps)(const struct checked_object *))
{
    size_t n = 0;
    int rc;

    query->map = *check->map;
    rc = object_states_query(query, check->msg);
    for (size_t i = 0; rc == 0 && i < query->n; i++) {
        if (keeps(query->objects[i])) {
            query->objects[n++] = query->objects[i];
        }
    }
    query->n = n;
    return rc;
}

/* The target of a move has rows without loans until the last chunk arrives. */
static bool is_target(const struct cluster_map *map, uint32_t shard)
{
    for (size_t i = 0; i < map->n_moves; i++) {
        if (map->moves[i].to == shard) {
            return true;
        }
    }
    return false;
}

/* Keep the objects that lack a loan. The map is fetched between the two
 * queries, so it shows any move that was unfinished at the first. */
static int find_missing(struct loan_check *check,
                        uint32_t owner,
                        struct object_states *query)
{
    int rc;

    query->shard = owner;
    query->checks_loans = true;
    rc = narrow(check, query, is_unlent);
    if (rc != 0 || query->n == 0) {
        return rc;
    }
    query->shard = query->borrower;
    query->checks_loans = false;
    rc = newest_map(check->rpc, check->map);
    return rc != 0 ? rc : narrow(check, query, lacks_loan);
}

/* Errors: -EBUSY the moves have not ended */
static int await_moves(struct loan_check *check, uint32_t borrower)
{
    if (newest_map_await_moves(check->rpc, check->map,
                               &check->moves_deadline_ms)) {
        return 0;
    }
    errmsg_set(check->msg, "slots are moving to shard %" PRIu32, borrower);
    return -EBUSY;
}

/* A loan counts as missing only if no move has overlapped the search. */
static int check_owner(struct loan_check *check,
                       uint32_t owner,
                       struct object_states *query)
{
    int rc = 0;

    while (rc == 0) {
        uint64_t version = (*check->map)->slots_version;

        rc = find_missing(check, owner, query);
        if (rc != 0 || query->n == 0) {
            break;
        }
        if (is_target(*check->map, query->borrower)) {
            rc = await_moves(check, query->borrower);
        } else if ((*check->map)->slots_version == version) {
            restore_loans(check, owner, query);
            break;
        }
    }
    if (rc == 0 && check->rc == 0) {
        check->moves_deadline_ms = 0; /* the next move may be hours later */
    }
    return rc;
}

void loan_check_page(struct loan_check *check,
                     uint32_t shard,
                     struct checked_object *objects,
                     size_t *n)
{
    size_t n_kept = 0;

    assert(*n <= CLASSIFY_OBJECTS_MAX);
    for (uint32_t owner = 0; owner < (*check->map)->n_shards; owner++) {
        struct object_states query = { .rpc = check->rpc, .borrower = shard };
        int rc;

        if (owner == shard || check->has_failed[owner]) {
            continue;
        }
        for (size_t i = 0; i < *n; i++) {
            if (object_id_shard(&objects[i].info.id) == owner) {
                query.objects[query.n++] = &objects[i];
            }
        }
        rc = check_owner(check, owner, &query);
        if (rc != 0) {
            check->has_failed[owner] = true;
            check->rc = rc;
        }
    }
    for (size_t i = 0; i < *n; i++) {
        uint32_t owner = object_id_shard(&objects[i].info.id);

        if (owner == shard ||
            (lacks_loan(&objects[i]) && !check->has_failed[owner])) {
            objects[n_kept++] = objects[i];
        }
    }
    *n = n_kept;
}

int loan_check_mark_abandoned(struct checked_object *object)
{
    struct data_damage *all = calloc(2 * object->n_damages + 1, sizeof *all);
    uint64_t from = 0;
    size_t n = 0;

    if (all == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < object->n_damages; i++) {
        const struct data_damage *damage = &object->damages[i];

        if (damage->state < DATA_ABANDONED) {
            continue;
        }
        if (from < damage->from) {
            all[n++] =
                (struct data_damage){ from, damage->from, DATA_ABANDONED };
        }
        all[n++] = *damage;
        from = damage->end;
    }
    if (from < object->info.size) {
        all[n++] =
            (struct data_damage){ from, object->info.size, DATA_ABANDONED };
    }
    free(object->damages);
    object->damages = all;
    object->n_damages = n;
    object->state = MAX(object->state, DATA_ABANDONED);
    return 0;
}
