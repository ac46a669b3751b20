/* Deletes the objects that nothing refers to. garbage.h explains why such an
 * object can never be needed again.
 *
 * An op drops the last reference to an object, and garbage_wake() has pass()
 * run. After ending expired holds, loans and trash entries, which can make more
 * garbage, the pass takes the object through these steps:
 *
 * 1. read_portion() reads it with the next GARBAGE_BATCH objects, by id. If
 *    the shard has little garbage, should_gather() may leave it to a
 *    later pass.
 * 2. confirm_portion() has a majority of the shard's replicas confirm that it
 *    is garbage.
 * 3. list_objects() lists it for each node of its partition, including the
 *    spares, and send_deletions() calls those nodes in parallel.
 * 4. settle_portion() notes the replies. Once all nodes have deleted their
 *    blocks, forget_objects() has the shard forget the object. Until then the
 *    database lists it as garbage, so no failure makes a deletion get lost.
 *
 * What can go wrong:
 *
 * - The leader's database is damaged, or too few replicas reply. The object is
 *   not confirmed, and nothing is deleted. The next pass tries again.
 * - A node fails or does not reply. target_failed() has it skipped for a
 *   growing time. Its objects go into the list `waiting`, with the nodes that
 *   have replied, so that later passes call only the others.
 * - A node is dead or removed. target_at() leaves it out, and the object is
 *   forgotten without it. If the node returns, it finds the blocks itself.
 * - The map changes, or another replica becomes the leader. The noted replies
 *   are lost, and all steps are repeated. Deleting twice does no harm, even if
 *   two replicas act as leader at once.
 * - A delayed op names the object after step 4. The shard remembers forgotten
 *   objects, and later refuses them like orphans (note_mark()), so the object
 *   is not added again. */
#include "storaged/meta/jobs/garbage.h"

#include <assert.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "proto/stubs.pb-c.h"
#include "storaged/block/deletion_window.h"
#include "storaged/membership/verdict_quorum.h"
#include "storaged/meta/jobs/garbage_gather.h"
#include "storaged/meta/jobs/hold_expiry.h"
#include "storaged/meta/jobs/instance_poll.h"
#include "storaged/meta/jobs/loans.h"
#include "storaged/meta/jobs/retention_expiry.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/query/meta_read_repair.h"
#include "storaged/meta/trash/trash_expiry.h"

/* Most changes wake the collector. One pass serves all of this period. */
constexpr int WAKE_MS = 250;

/* How long nodes take to erase deleted blocks if they are short of space. */
constexpr int ERASE_MS = 300;

/* garbage_collect() polls this often, and this long. */
constexpr int COLLECT_POLL_MS = 5;
constexpr int COLLECT_MS = 3000;

/* While writers wait, loans take at most this part of the time. */
constexpr int LOANS_PART = 10;

constexpr int CALL_DEADLINE_MS = 10000;
/* How often to check for a stop while calls are in flight. */
constexpr int CALL_WAIT_MS = 100;
/* Maximum waiting objects whose replies are remembered. For the rest, each pass
 * repeats the requests. */
constexpr unsigned WAITING_MAX = 1u << 18;

/* How long deleted objects are remembered: a multiple of `orphan_after`, which
 * by default covers a machine that is suspended overnight, or a fixed time if
 * orphans are never deleted. */
constexpr int FORGOTTEN_FACTOR = 8;
constexpr int64_t FORGOTTEN_MS = (int64_t)24 * 3600 * 1000;

/* A node's retry state, and its call for the current portion. */
struct target {
    struct rpc_peer *peer; /* borrowed from the client */
    int64_t retry_ms;      /* skipped until a pass after this; 0: none */
    int64_t back_off_ms;
    struct garbage *garbage; /* borrowed: the owner */
    struct rpc_call call;
    bool calling;                               /* the call is in flight */
    ProtobufCBinaryData objects[GARBAGE_BATCH]; /* point into the portion */
    size_t n_objects; /* of this portion; 0: no call */
};

/* An object whose deletion some nodes have not confirmed. */
struct waiting {
    struct meta_garbage garbage;
    uint32_t answered; /* bit i: node i of the partition's list has replied */
};

static_assert(PLACEMENT_WIDTH_MAX <= 32, "`answered` has a bit for each node");

/* Ascending object ids. */
struct waiting_list {
    struct waiting *items; /* owned */
    size_t n;
    size_t capacity;
};

struct garbage {
    struct shard_job job;
    struct cluster_map *map; /* counted: that of `targets` */
    struct rpc_queue *queue; /* owned; used by the worker only */
    struct target *targets;  /* owned: one for each node of the map */
    size_t n_calls;          /* in flight */

    struct waiting_list waiting; /* after the last pass */
    struct waiting_list next;    /* being gathered by this one */
    size_t waiting_index;        /* this pass's position in `waiting` */

    struct garbage_gather gather;
    struct hold_expiry holds;
    int64_t trash_wait_ms;     /* see trash_expiry_run() */
    int64_t retention_wait_ms; /* from retention_expiry_run() */
    struct loans_schedule loans;
    int64_t loans_wait_ms;  /* the result of the last loans_collect() */
    int64_t loans_urged_ms; /* from then on, an urged pass checks the loans */

    uint64_t long_ago; /* see note_mark(): ForgetObjects.long_ago */
    uint64_t mark;     /* the shard's next one at mark_ms; 0: not known yet */
    int64_t mark_ms;

    struct meta_garbage objects[GARBAGE_BATCH]; /* the portion at hand */
    uint32_t answered[GARBAGE_BATCH];           /* as in struct waiting */
    size_t n_objects;
    struct verdict_claim claims[GARBAGE_BATCH]; /* of confirm_portion() */
    bool has_postponed; /* the last pass has left objects out */

    int64_t pause_end_ms;           /* only an urged pass begins earlier */
    _Atomic int64_t deleted_ms;     /* when a node last deleted objects */
    _Atomic uint64_t n_urges;       /* so far */
    _Atomic uint64_t n_served;      /* of those, by passes that have ended */
    _Atomic int64_t fresh_until_ms; /* an urged pass has ended shortly before */
    _Atomic uint64_t n_wakes;       /* so far */
    _Atomic uint64_t n_settled; /* of those, by passes that postponed nothing */
};

static bool is_urged(const struct garbage *garbage)
{
    return garbage->n_served < garbage->n_urges;
}

static uint32_t count_places(const struct garbage *garbage,
                             const struct meta_garbage *object)
{
    struct object_id id;

    object_id_decode(object->object, &id);
    return placement_n_listed(garbage->map->placement, &id);
}

/* The target at a place of the object's list, or NULL if the node is removed or
 * dead. If it returns, it finds its unreferenced blocks itself. */
static struct target *target_at(struct garbage *garbage,
                                const struct meta_garbage *object,
                                unsigned place)
{
    const struct cluster_map *map = garbage->map;
    const struct cluster_node *node;
    struct object_id id;

    object_id_decode(object->object, &id);
    assert(place < placement_n_listed(map->placement, &id));
    node = cluster_map_node(map, placement_nodes(map->placement, &id)[place]);
    return node == nullptr || node->is_dead
               ? nullptr
               : &garbage->targets[node - map->nodes];
}

/* ------------------------------------------------------- waiting objects */

static int waiting_append(struct waiting_list *list,
                          const struct waiting *waiting)
{
    assert(list->n < WAITING_MAX);
    if (ARRAY_RESERVE(&list->items, &list->capacity, list->n + 1) != 0) {
        return -ENOMEM;
    }
    list->items[list->n++] = *waiting;
    return 0;
}

/* The nodes that have replied for the object. Call in ascending order. */
static uint32_t waiting_answers(struct garbage *garbage,
                                const struct meta_garbage *object)
{
    const struct waiting_list *list = &garbage->waiting;
    int order = -1;

    assert(garbage->waiting_index <= list->n);
    while (garbage->waiting_index < list->n) {
        order = memcmp(&list->items[garbage->waiting_index].garbage, object,
                       sizeof *object);
        if (order >= 0) {
            break;
        }
        garbage->waiting_index++;
    }
    return order == 0 ? list->items[garbage->waiting_index].answered : 0;
}

static void waiting_swap(struct garbage *garbage)
{
    struct waiting_list old = garbage->waiting;

    garbage->waiting = garbage->next;
    garbage->next = old;
    garbage->next.n = 0;
    garbage->waiting_index = 0;
}

/* -------------------------------------------------------------------- RPCs */

static void target_failed(struct target *target, int rc)
{
    if (target->back_off_ms == 0) {
        log_warn(
            "cannot delete garbage objects on a node, will retry address=%s "
            "error=\"%s\"",
            rpc_peer_address(target->peer), err_text(rc));
    }
    target->back_off_ms = backoff_next(
        target->back_off_ms, GARBAGE_BACK_OFF_MIN_MS, GARBAGE_BACK_OFF_MAX_MS);
    target->retry_ms = clock_mono_ms() + target->back_off_ms;
}

static void call_done(struct rpc_call *call)
{
    struct target *target = call->context;
    int rc = call->rc;

    assert(target->calling && target->garbage->n_calls > 0);
    if (rc == 0) {
        const Gabion__DeleteObjectsReply *reply =
            (const Gabion__DeleteObjectsReply *)call->reply;

        rc = -reply->error;
    }
    if (rc == 0) {
        target->back_off_ms = 0;
        target->retry_ms = 0;
        target->garbage->deleted_ms = clock_mono_ms();
    } else {
        target_failed(target, rc);
    }
    rpc_call_clear(call);
    target->calling = false;
    target->garbage->n_calls--;
}

static void call_start(struct garbage *garbage, struct target *target)
{
    Gabion__DeleteObjectsRequest request =
        DELETE_OBJECTS_REQUEST(.cluster = garbage->map->id,
                               .n_object = target->n_objects,
                               .object = target->objects);

    assert(!target->calling && target->retry_ms == 0);
    target->call = (struct rpc_call){
        RPC_CALL(rpc_block_delete_objects, &request),
        .lane = RPC_CONTROL,
        .deadline_ms = clock_mono_ms() + CALL_DEADLINE_MS,
        .done = call_done,
        .context = target,
    };
    target->calling = true;
    garbage->n_calls++;
    rpc_call_start(garbage->queue, target->peer, &target->call);
}

/* For each node that is not in backoff, list the objects that it has not
 * confirmed. Returns false if there are none. */
static bool list_objects(struct garbage *garbage)
{
    bool any = false;

    assert(garbage->n_calls == 0);
    for (size_t i = 0; i < garbage->map->n_nodes; i++) {
        garbage->targets[i].n_objects = 0;
    }
    for (size_t i = 0; i < garbage->n_objects; i++) {
        uint32_t width = count_places(garbage, &garbage->objects[i]);

        for (unsigned place = 0; place < width; place++) {
            struct target *target =
                target_at(garbage, &garbage->objects[i], place);

            if (target != nullptr && target->retry_ms == 0 &&
                (garbage->answered[i] & 1u << place) == 0) {
                target->objects[target->n_objects++] = (ProtobufCBinaryData){
                    .len = sizeof garbage->objects[i].object,
                    .data = garbage->objects[i].object,
                };
                any = true;
            }
        }
    }
    return any;
}

static void send_deletions(struct garbage *garbage)
{
    size_t n_nodes = garbage->map->n_nodes;

    for (size_t i = 0; i < n_nodes; i++) {
        if (garbage->targets[i].n_objects > 0) {
            call_start(garbage, &garbage->targets[i]);
        }
    }
    while (garbage->n_calls > 0) {
        (void)rpc_queue_wait(garbage->queue, clock_mono_ms() + CALL_WAIT_MS);
        for (size_t i = 0;
             worker_is_stopping(&garbage->job.worker) && i < n_nodes; i++) {
            if (garbage->targets[i].calling) {
                rpc_call_cancel(&garbage->targets[i].call);
            }
        }
    }
}

/* ------------------------------------------------------------- the portion */

/* Remove the objects from the portion that a majority of the replicas does not
 * confirm as garbage. An object that a node has already deleted was confirmed
 * in an earlier pass. */
static int confirm_portion(struct garbage *garbage)
{
    const struct replica_set set = { garbage->job.host->rpc, garbage->map,
                                     shard_number(garbage->job.shard),
                                     shard_job_should_abort, garbage };
    const struct verdict_claim *next = garbage->claims;
    size_t n_claims = 0;
    size_t n_kept = 0;
    int rc;

    assert(garbage->n_objects <= GARBAGE_BATCH);
    for (size_t i = 0; i < garbage->n_objects; i++) {
        if (garbage->answered[i] == 0) {
            struct verdict_claim *claim = &garbage->claims[n_claims++];

            *claim = (struct verdict_claim){ .verdict = OBJECT_GARBAGE };
            object_id_decode(garbage->objects[i].object, &claim->id);
        }
    }
    rc = verdict_quorum_confirm(&set, garbage->claims, n_claims);
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < garbage->n_objects; i++) {
        if (garbage->answered[i] == 0 && !(next++)->is_confirmed) {
            garbage->has_postponed = true;
            continue;
        }
        garbage->objects[n_kept] = garbage->objects[i];
        garbage->answered[n_kept++] = garbage->answered[i];
    }
    assert(next == garbage->claims + n_claims);
    garbage->n_objects = n_kept;
    return 0;
}

/* Record the nodes that have replied for object `i`. True when all have. */
static bool note_answers(struct garbage *garbage, size_t i)
{
    uint32_t width = count_places(garbage, &garbage->objects[i]);
    bool all = true;

    for (unsigned place = 0; place < width; place++) {
        const struct target *target =
            target_at(garbage, &garbage->objects[i], place);

        if (target == nullptr ||
            (target->n_objects > 0 && target->retry_ms == 0)) {
            garbage->answered[i] |= 1u << place;
        }
        all = all && (garbage->answered[i] & 1u << place) != 0;
    }
    return all;
}

static int forget_objects(struct garbage *garbage,
                          ProtobufCBinaryData *ids,
                          size_t n_ids)
{
    Gabion__ForgetObjects body = GABION__FORGET_OBJECTS__INIT;

    body.id = ids;
    body.n_id = n_ids;
    body.long_ago = garbage->long_ago;
    return shard_run_op(garbage->job.shard, GABION__OP__BODY_FORGET_OBJECTS,
                        &body);
}

/* Forget the objects of the portion that all nodes have answered for; remember
 * the others. */
static int settle_portion(struct garbage *garbage)
{
    ProtobufCBinaryData ids[GARBAGE_BATCH];
    size_t n_ids = 0;
    int rc = 0;

    assert(garbage->n_calls == 0);
    for (size_t i = 0; i < garbage->n_objects && rc == 0; i++) {
        struct waiting waiting = { .garbage = garbage->objects[i] };

        if (note_answers(garbage, i)) {
            ids[n_ids++] = (ProtobufCBinaryData){
                .len = sizeof garbage->objects[i].object,
                .data = garbage->objects[i].object,
            };
        } else if (garbage->next.n < WAITING_MAX) {
            waiting.answered = garbage->answered[i];
            rc = waiting_append(&garbage->next, &waiting);
        }
    }
    if (rc == 0 && n_ids > 0) {
        rc = forget_objects(garbage, ids, n_ids);
    }
    return rc;
}

/* For a waiting writer, a node that is reachable has the shortest back-off. */
static void end_back_offs(struct garbage *garbage)
{
    struct instance_poll *poll = garbage->job.host->instances;
    int64_t now_ms = clock_mono_ms();

    for (size_t i = 0; i < garbage->map->n_nodes; i++) {
        struct target *target = &garbage->targets[i];
        int64_t end_ms = target->retry_ms;

        if (end_ms != 0 && is_urged(garbage) &&
            instance_poll_get(poll, garbage->map->nodes[i].id).current != 0) {
            end_ms -= target->back_off_ms - GARBAGE_BACK_OFF_MIN_MS;
        }
        if (end_ms <= now_ms) {
            target->retry_ms = 0;
        }
    }
}

/* Milliseconds until the next backoff ends; -1: nothing to retry. */
static int64_t next_retry_ms(const struct garbage *garbage)
{
    int64_t now_ms = clock_mono_ms();
    int64_t wait_ms = -1;

    for (size_t i = 0; i < garbage->map->n_nodes; i++) {
        const struct target *target = &garbage->targets[i];
        int64_t left_ms = target->retry_ms - now_ms;

        if (target->retry_ms > 0 && (wait_ms < 0 || left_ms < wait_ms)) {
            wait_ms = left_ms > 0 ? left_ms : 0;
        }
    }
    return garbage->waiting.n > 0 ? wait_ms : -1;
}

/* The next portion, of the objects after `after`. */
static int read_portion(struct garbage *garbage, struct shard_job_round *round)
{
    struct meta_garbage after;
    struct object_id last;
    int rc;

    object_id_encode(&round->after, after.object);
    rc = SHARD_QUERY(garbage->job.shard, meta_read_garbage, &after,
                     GARBAGE_BATCH, garbage->objects, &garbage->n_objects);
    if (rc != 0) {
        return rc;
    }
    if (garbage->n_objects < GARBAGE_BATCH) {
        return shard_job_round_advance(round, nullptr);
    }
    object_id_decode(garbage->objects[GARBAGE_BATCH - 1].object, &last);
    return shard_job_round_advance(round, &last);
}

/* Create a target for each node of the map, keeping the retry state of known
 * nodes. Errors: -ENOMEM; -EINVAL invalid address */
static int make_targets(struct garbage *garbage,
                        const struct cluster_map *map,
                        struct target **ret_targets)
{
    const struct cluster_map *old = garbage->map;
    struct target *targets = calloc(map->n_nodes, sizeof *targets);
    int rc = targets != nullptr ? 0 : -ENOMEM;

    for (size_t i = 0; i < map->n_nodes && rc == 0; i++) {
        const struct cluster_node *before =
            old == nullptr ? nullptr : cluster_map_node(old, map->nodes[i].id);

        targets[i].garbage = garbage;
        if (before != nullptr) {
            const struct target *known = &garbage->targets[before - old->nodes];

            targets[i].retry_ms = known->retry_ms;
            targets[i].back_off_ms = known->back_off_ms;
        }
        rc = rpc_client_node(garbage->job.host->rpc, map->nodes[i].id,
                             map->nodes[i].address, &targets[i].peer);
    }
    if (rc != 0) {
        free(targets);
        return rc;
    }
    *ret_targets = targets;
    return 0;
}

/* Switch to the newest map. Earlier replies are discarded, because the nodes'
 * places in the lists may have changed. No call may be in flight. */
static int follow_map(struct garbage *garbage)
{
    struct cluster_map *map = shard_job_map(&garbage->job);
    struct target *targets = nullptr;
    int rc = 0;

    assert(garbage->n_calls == 0 && garbage->next.n == 0);
    if (garbage->map == nullptr || map->version != garbage->map->version) {
        rc = make_targets(garbage, map, &targets);
    }
    if (targets == nullptr) {
        cluster_map_unref(map);
        return rc;
    }
    free(garbage->targets);
    garbage->targets = targets;
    cluster_map_unref(garbage->map);
    garbage->map = map;
    for (size_t i = 0; i < garbage->waiting.n; i++) {
        garbage->waiting.items[i].answered = 0;
    }
    return 0;
}

/* Objects forgotten under a mark that is old by this leader's clock may be
 * refused like orphans. The delay is longer than for orphans, because refusing
 * an object also refuses those begun before it. It is finite even if orphans
 * are never deleted. */
static int note_mark(struct garbage *garbage)
{
    uint32_t orphan_after_s = garbage->map->orphan_after_s;
    int64_t after_ms = orphan_after_s > 0
                           ? (int64_t)orphan_after_s * 1000 * FORGOTTEN_FACTOR
                           : FORGOTTEN_MS;
    int64_t now_ms = clock_mono_ms();
    uint64_t mark = 0;
    int rc;

    if (garbage->mark != 0 && now_ms - garbage->mark_ms < after_ms) {
        return 0;
    }
    rc = SHARD_QUERY(garbage->job.shard, meta_read_next_mark, &mark);
    if (rc == 0) {
        garbage->long_ago = garbage->mark;
        garbage->mark = mark;
        garbage->mark_ms = now_ms;
    }
    return rc;
}

/* Objects whose last loan ends become garbage. */
static void collect_loans_and_trash(struct garbage *garbage)
{
    const struct object_query query = { garbage->job.host->rpc, garbage->map,
                                        shard_job_should_abort, garbage };
    int64_t begin_ms = clock_mono_ms();
    bool is_forced = is_urged(garbage) && begin_ms >= garbage->loans_urged_ms;

    if (is_forced) {
        garbage->loans.due_ms = 0;
    }
    garbage->loans_wait_ms =
        loans_collect(&garbage->loans, garbage->job.shard, &query);
    if (is_forced) {
        garbage->loans_urged_ms =
            begin_ms + MAX((clock_mono_ms() - begin_ms) * LOANS_PART,
                           GARBAGE_FRESH_MS / 2);
    }
    garbage->trash_wait_ms =
        trash_expiry_run(garbage->job.shard, &query, garbage->job.host->time);
}

/* Whether to wait for more garbage. The first portion of a pass is at hand.
 * The leader takes its own disk as typical of the cluster. */
static bool should_gather(struct garbage *garbage)
{
    const struct deletion_window *window = garbage->job.host->deletions;
    uint64_t total = 0;

    if (garbage->n_objects == GARBAGE_BATCH || window == nullptr ||
        is_urged(garbage) || !deletion_window_is_useful(window)) {
        garbage->gather = (struct garbage_gather){ 0 };
        return false;
    }
    for (size_t i = 0; i < garbage->n_objects; i++) {
        struct object_id id;
        uint64_t size = 0;

        object_id_decode(garbage->objects[i].object, &id);
        if (SHARD_QUERY(garbage->job.shard, meta_read_object_size, &id,
                        &size) != 0) {
            return false;
        }
        total += size;
    }
    return garbage_gather_should_wait(&garbage->gather, total,
                                      garbage->map->n_nodes);
}

static int delete_portion(struct garbage *garbage)
{
    int rc;

    for (size_t i = 0; i < garbage->n_objects; i++) {
        garbage->answered[i] = waiting_answers(garbage, &garbage->objects[i]);
    }
    rc = confirm_portion(garbage);
    if (rc != 0) {
        return rc;
    }
    if (list_objects(garbage)) {
        send_deletions(garbage);
    }
    return settle_portion(garbage);
}

static int pass(struct garbage *garbage)
{
    struct shard_job_round round;
    int rc = follow_map(garbage);

    if (rc == 0) {
        rc = note_mark(garbage);
    }
    if (rc == 0) {
        rc = hold_expiry_run(&garbage->holds, garbage->job.shard);
    }
    if (rc == 0) {
        rc = retention_expiry_run(garbage->job.shard, garbage->job.host->time,
                                  &garbage->retention_wait_ms);
    }
    if (rc == 0) {
        rc = shard_job_round_begin(&round, garbage->job.shard);
    }
    if (rc != 0) {
        return rc;
    }
    collect_loans_and_trash(garbage);
    end_back_offs(garbage);
    rc = read_portion(garbage, &round);
    garbage->has_postponed = rc == 0 && should_gather(garbage);
    if (garbage->has_postponed) {
        return 0;
    }
    while (rc == 0 && garbage->n_objects > 0) {
        rc = delete_portion(garbage);
        if (rc != 0 || round.is_over ||
            worker_is_stopping(&garbage->job.worker)) {
            break;
        }
        rc = read_portion(garbage, &round);
    }
    waiting_swap(garbage);
    return rc;
}

/* The shorter of two waits, either of which may be -1 for none. */
static int64_t earlier(int64_t a_ms, int64_t b_ms)
{
    return a_ms < 0 || (b_ms >= 0 && b_ms < a_ms) ? b_ms : a_ms;
}

static int64_t garbage_step(void *context)
{
    static struct log_limit limit;
    struct garbage *garbage = context;
    int64_t left_ms = garbage->pause_end_ms - clock_mono_ms();
    uint64_t n_urges = garbage->n_urges;
    uint64_t n_wakes = garbage->n_wakes;
    int rc;

    if (left_ms > 0 && n_urges == garbage->n_served) {
        return left_ms;
    }
    rc = pass(garbage);
    if (n_urges != garbage->n_served) {
        garbage->fresh_until_ms = clock_mono_ms() + GARBAGE_FRESH_MS;
    }
    if (rc != 0 || !garbage->has_postponed) {
        garbage->n_settled = n_wakes;
    }
    garbage->n_served = n_urges;
    garbage->pause_end_ms = clock_mono_ms() + GARBAGE_PERIOD_MS;
    shard_job_report(garbage->job.shard, &limit, "garbage collection failed",
                     rc);
    if (rc < 0) {
        return GARBAGE_BACK_OFF_MAX_MS;
    }
    return earlier(
        garbage->has_postponed ? GARBAGE_PERIOD_MS : next_retry_ms(garbage),
        earlier(earlier(garbage->loans_wait_ms, garbage->trash_wait_ms),
                earlier(garbage->holds.wait_ms, garbage->retention_wait_ms)));
}

/* --------------------------------------------------------------- lifecycle */

static bool has_garbage(const struct garbage *garbage)
{
    struct meta_garbage first;
    size_t n = 0;
    int rc = SHARD_QUERY(garbage->job.shard, meta_read_garbage, nullptr, 1,
                         &first, &n);

    return rc == 0 && n > 0;
}

/* Returns the number of the urge. */
static uint64_t urge(struct garbage *garbage)
{
    uint64_t number = ++garbage->n_urges;

    worker_wake(&garbage->job.worker);
    return number;
}

/* A borrower or a node that returns causes no wake-up, so only a pass can tell
 * whether they free anything. */
bool garbage_urge(struct garbage *garbage)
{
    bool is_woken = garbage->n_settled != garbage->n_wakes;
    bool may_free = clock_mono_ms() >= garbage->fresh_until_ms ||
                    (is_woken && has_garbage(garbage));

    if (may_free || is_woken) {
        (void)urge(garbage);
    }
    return may_free || clock_mono_ms() < garbage->deleted_ms + ERASE_MS;
}

void garbage_collect(struct garbage *garbage)
{
    struct backoff backoff =
        backoff_until(clock_mono_ms() + COLLECT_MS, COLLECT_POLL_MS);
    uint64_t n_urges = has_garbage(garbage) ? urge(garbage) : 0;

    while (garbage->n_served < n_urges && !shard_job_should_abort(garbage) &&
           backoff_wait(&backoff) == 0) {
    }
}

void garbage_wake(struct garbage *garbage)
{
    garbage->n_wakes++;
    worker_wake_in(&garbage->job.worker, WAKE_MS);
}

static int init_job(void *state)
{
    struct garbage *garbage = state;

    return rpc_queue_new(garbage->job.host->rpc, &garbage->queue);
}

static void close_job(void *state)
{
    struct garbage *garbage = state;

    assert(garbage->n_calls == 0);
    if (garbage->queue != nullptr) {
        rpc_queue_free(garbage->queue);
    }
    free(garbage->waiting.items);
    free(garbage->next.items);
    free(garbage->targets);
    cluster_map_unref(garbage->map);
}

const struct shard_job_type garbage_job = {
    .name = "garbage",
    .size = sizeof(struct garbage),
    .lead = garbage_step,
    .init = init_job,
    .close = close_job,
};
