/* The healer's passes, which look for objects that need repair and mark them.
 * Its rounds (healer.c) then repair the marked ones. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/random.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/jobs/heal_ops.h"
#include "storaged/meta/jobs/healer_impl.h"
#include "storaged/meta/query/meta_read_hold.h"

/* The pass after a return reaches this much further back if it can, because the
 * start of a node is known only approximately. */
constexpr int RECENT_MARGIN_MS = 5000;

/* Between attempts to verify a node that does not report its blocks. */
constexpr int VERIFY_RETRY_MS = 2000;

constexpr int PARKING_PAUSE_MS = 1000;
constexpr int PARKING_PAUSE_FACTOR = 10;

/* A pass over all objects, or over recent ones. */
struct pass {
    uint64_t number;    /* 0: the layout is unchanged */
    bool only_verifies; /* it ends when no unverified node needs it */
    int64_t since_ms; /* of the recent objects; HEAL_VERIFY_ALL: all objects */
    struct meta_object_list recent; /* those objects; no `ids`: all objects */
    struct shard_job_round round;   /* over all objects */
    uint64_t n_objects;
    uint64_t n_marked;
};

/* `has_ended`: as in heal_verify_get_update() */
static int publish_verified(struct healer *healer, bool has_ended)
{
    Gabion__MarkObjects *update =
        heal_verify_get_update(healer->verify, has_ended);

    return update != nullptr
               ? shard_run_op(healer->job.shard, GABION__OP__BODY_MARK_OBJECTS,
                              update)
               : 0;
}

static int read_batch(struct healer *healer,
                      struct pass *pass,
                      struct meta_stored_object ret_stored[HEAL_BATCH],
                      size_t *ret_n)
{
    struct shard *shard = healer->job.shard;
    int rc;

    *ret_n = 0;
    if (pass->recent.ids != nullptr) {
        return SHARD_QUERY(shard, meta_read_listed_objects, &pass->recent,
                           HEAL_BATCH, ret_stored, ret_n);
    }
    if (pass->round.is_over) {
        return 0;
    }
    rc = SHARD_QUERY(shard, meta_read_objects, &pass->round.after, HEAL_BATCH,
                     ret_stored, ret_n);
    if (rc != 0) {
        return rc;
    }
    return shard_job_round_advance(
        &pass->round,
        *ret_n == HEAL_BATCH ? &ret_stored[*ret_n - 1].id : nullptr);
}

/* Scan the next batch. `*ret_done`: no objects were left. */
static int scan_batch(struct healer *healer, struct pass *pass, bool *ret_done)
{
    struct heal_work *work = &healer->work;
    struct heal_marks marks = { .body = GABION__MARK_OBJECTS__INIT };
    struct meta_stored_object stored[HEAL_BATCH];
    int rc = read_batch(healer, pass, stored, &work->n);

    *ret_done = rc == 0 && work->n == 0;
    if (rc != 0 || *ret_done) {
        return rc;
    }
    for (size_t i = 0; i < work->n; i++) {
        work->objects[i].stored = stored[i];
    }
    rc = heal_work_locate(work, false);
    for (size_t i = 0; i < work->n && rc == 0; i++) {
        heal_verify_skip(healer->verify, &work->objects[i]);
        if (stored[i].is_marked && pass->number == 0) {
            heal_margins_amend(healer->margins, &work->objects[i]);
        }
        if (heal_ops_needs_mark(&work->objects[i], pass->number != 0)) {
            heal_ops_add_mark(&marks, &work->objects[i]);
        }
    }
    pass->n_objects += work->n;
    pass->n_marked += marks.body.n_object;
    return rc != 0 ? rc : heal_ops_run_marks(healer->job.shard, &marks);
}

static void set_passing(struct healer *healer, bool is_passing)
{
    LOCK_GUARD(&healer->job.lock);
    healer->is_passing = is_passing;
}

static void count_pass(struct healer *healer)
{
    LOCK_GUARD(&healer->job.lock);
    healer->n_passes++;
}

/* List the objects since `pass->since_ms`. If that is not possible, the pass
 * covers all objects. */
static void list_recent(struct healer *healer, struct pass *pass)
{
    int64_t margin_ms = pass->only_verifies ? 0 : RECENT_MARGIN_MS;
    struct meta_reader *reader;
    int rc = pass->since_ms != HEAL_VERIFY_ALL
                 ? shard_reader_take(healer->job.shard, &reader)
                 : -ERANGE;

    if (rc == 0) {
        rc = meta_read_recent_objects(reader, pass->since_ms - margin_ms,
                                      &pass->recent);
        if (rc != 0) {
            rc =
                meta_read_recent_objects(reader, pass->since_ms, &pass->recent);
        }
        shard_reader_release(healer->job.shard, reader);
    }
    if (rc != 0) {
        pass->since_ms = HEAL_VERIFY_ALL;
    }
}

/* Scan the objects. Errors: -EAGAIN there is a newer layout */
static int run_pass(struct healer *healer, struct pass *pass)
{
    int64_t begin_ms = clock_mono_ms();
    bool is_done = false;
    int rc = shard_job_round_begin(&pass->round, healer->job.shard);

    set_passing(healer, true);
    list_recent(healer, pass);
    heal_verify_begin(healer->verify, pass->since_ms);
    while (rc == 0 && !is_done &&
           (!pass->only_verifies || heal_verify_is_useful(healer->verify))) {
        rc = healer_is_outdated(healer) ? -EAGAIN
                                        : scan_batch(healer, pass, &is_done);
        if (rc == 0) {
            (void)healer_poll_nodes(healer);
            rc = publish_verified(healer, is_done);
        }
        if (rc == 0 && !is_done) {
            rc = healer_heal_reported(healer);
        }
    }
    free(pass->recent.ids);
    set_passing(healer, false);
    if (rc == 0 && (pass->number != 0 || pass->n_marked > 0 ||
                    (is_done && pass->only_verifies))) {
        log_info("block scan finished shard=%" PRIu32 " objects=%" PRIu64
                 " marked=%" PRIu64 " layout=%s ms=%" PRId64,
                 shard_number(healer->job.shard), pass->n_objects,
                 pass->n_marked, pass->number != 0 ? "new" : "old",
                 clock_mono_ms() - begin_ms);
    }
    return rc;
}

/* Make the map's layout the shard's target, mark the objects that must move,
 * and record their margins. */
static int switch_layout(struct healer *healer)
{
    struct pass pass = { .since_ms = HEAL_VERIFY_ALL, .number = random_id() };
    int rc;

    heal_margins_reset(healer->margins);
    rc = heal_ops_set_layout(healer->job.shard, healer->layout, pass.number);
    if (rc == 0) {
        rc = run_pass(healer, &pass);
    }
    if (rc != 0) {
        return rc;
    }
    heal_margins_end_pass(healer->margins);
    return heal_ops_set_layout(healer->job.shard, 0, pass.number);
}

static bool has_full_class(const struct cluster_map *map)
{
    return map->classes[DISK_CLASS_SSD].spill == GABION__SPILL__SPILL_FULL ||
           map->classes[DISK_CLASS_NVME].spill == GABION__SPILL__SPILL_FULL;
}

/* Mark the objects that have yet to be parked. A full class cannot wait for the
 * next pass over all objects. */
static int run_parking_pass(struct healer *healer)
{
    struct meta_parked_cursor cursor = { .first_death = healer->parked_until };
    int64_t begin_ms = clock_mono_ms();
    uint64_t n_marked = 0;
    int rc = 0;

    while (rc == 0 && !cursor.is_done && !healer_is_outdated(healer)) {
        struct object_id ids[META_PARKED_MAX];
        struct pass pass = { .recent.ids = ids };
        bool is_done = false;

        rc = SHARD_QUERY(healer->job.shard, meta_read_parked, &cursor, ids,
                         &pass.recent.n_ids);
        while (rc == 0 && !is_done) {
            rc = scan_batch(healer, &pass, &is_done);
        }
        n_marked += pass.n_marked;
    }
    if (rc == 0 && cursor.is_done) {
        healer->parked_until = cursor.latest_death;
    }
    if (n_marked > 0) {
        healer->next_round_ms = 0;
    }
    healer->next_parking_ms =
        clock_mono_ms() + PARKING_PAUSE_MS +
        PARKING_PAUSE_FACTOR * (clock_mono_ms() - begin_ms);
    return rc;
}

/* Run a pass for nodes that have restarted or returned, or for a full class, if
 * one is due. */
static int run_return_pass(struct healer *healer)
{
    int64_t now_ms = clock_mono_ms();
    struct pass pass = { .since_ms = healer->recheck_since_ms };
    int rc = 0;

    if (healer->next_recheck_ms != 0 && now_ms >= healer->next_recheck_ms) {
        healer->next_recheck_ms = 0;
        rc = run_pass(healer, &pass);
        if (rc != 0) {
            healer_schedule_recheck(healer, pass.since_ms, 0);
        }
    } else if (now_ms >= healer->next_verify_ms &&
               heal_verify_is_due(healer->verify)) {
        healer->next_verify_ms = now_ms + VERIFY_RETRY_MS;
        pass.only_verifies = true;
        pass.since_ms = heal_verify_since_ms(healer->verify);
        rc = run_pass(healer, &pass);
    } else if (now_ms >= healer->next_parking_ms &&
               has_full_class(healer->map)) {
        rc = run_parking_pass(healer);
    }
    return rc;
}

int heal_pass_run_due(struct healer *healer)
{
    struct pass pass = { .since_ms = HEAL_VERIFY_ALL };
    uint64_t layout;
    uint64_t number;
    int rc = SHARD_QUERY(healer->job.shard, meta_read_target_layout, &layout,
                         &number);

    if (rc == 0 && (layout != healer->layout || number != 0 ||
                    heal_margins_include_dead(healer->margins, healer->map))) {
        rc = switch_layout(healer);
    } else if (rc == 0 && clock_mono_ms() >= healer->next_pass_ms) {
        rc = run_pass(healer, &pass);
    } else {
        return rc == 0 ? run_return_pass(healer) : rc;
    }
    if (rc == 0) {
        healer->next_pass_ms = clock_mono_ms() + PASS_PERIOD_MS;
        count_pass(healer);
    }
    return rc;
}
