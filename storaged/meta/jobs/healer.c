#include "storaged/meta/jobs/healer.h"

#include <errno.h>
#include <inttypes.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/jobs/heal_ops.h"
#include "storaged/meta/jobs/heal_parking.h"
#include "storaged/meta/jobs/healer_impl.h"

/* Minimum time between steps. */
constexpr int PERIOD_MS = 1000;

/* How often to check for nodes that have returned or restarted. */
constexpr int POLL_MS = 2000;

/* From a node's return to the pass over the objects since then. */
constexpr int PASS_AFTER_RETURN_MS = 60000;

/* The previous leader has made that pass for nodes that started earlier than
 * this before. */
constexpr int64_t RECENT_START_MS = (int64_t)3 * PASS_AFTER_RETURN_MS;

/* A batch ends once it has this many bytes, so that progress is visible and
 * newly endangered objects do not wait long. */
constexpr unsigned BATCH_BYTES = 1u << 30;

/* -------------------------------------------------------------------- speed */

static void note_restored(void *context, uint64_t bytes)
{
    struct healer *healer = context;

    healer->n_bytes += bytes;
    rate_meter_count(&healer->rate_meter, bytes, 0);
}

void healer_get_rate(struct healer *healer,
                     uint64_t *ret_bytes_per_s,
                     uint64_t *ret_objects_per_hour)
{
    rate_meter_get(&healer->rate_meter, ret_bytes_per_s, ret_objects_per_hour);
}

uint64_t healer_n_passes(struct healer *healer)
{
    LOCK_GUARD(&healer->job.lock);
    return healer->n_passes;
}

/* ---------------------------------------------------------------- the map */

void healer_connect(struct healer *healer, struct worker *listener)
{
    healer->listener = listener;
}

static void wake_listener(struct healer *healer)
{
    if (healer->listener != nullptr) {
        worker_wake(healer->listener);
    }
}

static bool has_new_death(const struct cluster_map *old,
                          const struct cluster_map *new)
{
    for (size_t i = 0; i < new->n_nodes; i++) {
        const struct cluster_node *node =
            cluster_map_node(old, new->nodes[i].id);

        if (new->nodes[i].is_dead && node != nullptr && !node->is_dead) {
            return true;
        }
    }
    return false;
}

bool healer_is_outdated(const struct healer *healer)
{
    struct cluster_map *map = shard_job_map(&healer->job);
    bool is = cluster_map_layout(map) != healer->layout ||
              (map != healer->map && has_new_death(healer->map, map));

    cluster_map_unref(map);
    return is;
}

static int follow_map(struct healer *healer)
{
    struct cluster_map *map = shard_job_map(&healer->job);
    int rc = 0;

    if (map == healer->map) {
        cluster_map_unref(map);
        return 0;
    }
    rc = heal_nodes_set_map(healer->nodes, map);
    if (rc == 0) {
        rc = heal_verify_set_map(healer->verify, map);
    }
    if (rc != 0) {
        cluster_map_unref(map);
        return rc;
    }
    cluster_map_unref(healer->map);
    healer->map = map;
    healer->layout = cluster_map_layout(map);
    healer->work.cluster = map->id;
    healer->work.placement = map->placement;
    healer->work.layout = healer->layout;
    healer->work.bytes_per_s_max = map->repair_bytes_per_s;
    healer->next_round_ms = 0;
    wake_listener(healer);
    return 0;
}

/* Whether more nodes are up than at the last check. */
static bool have_nodes_returned(struct healer *healer)
{
    const struct cluster_view *view = healer->job.host->view;
    size_t n_up = 0;
    bool any;

    for (size_t i = 0; i < healer->map->n_nodes; i++) {
        n_up += view->is_up(view->context, healer->map->nodes[i].id);
    }
    any = n_up > healer->n_up;
    healer->n_up = n_up;
    return any;
}

void healer_schedule_recheck(struct healer *healer,
                             int64_t since_ms,
                             int64_t delay_ms)
{
    if (healer->next_recheck_ms == 0 || since_ms < healer->recheck_since_ms) {
        healer->recheck_since_ms = since_ms;
    }
    if (healer->next_recheck_ms == 0) {
        healer->next_recheck_ms = clock_mono_ms() + delay_ms;
    }
}

/* Retry a node that has returned. It is scanned once more a little later, for
 * blocks that were stored before it left and committed afterwards. */
static void note_return(struct healer *healer)
{
    int64_t after_ms = clock_mono_ms() - RECENT_START_MS;

    heal_nodes_reset_backoff(healer->nodes);
    healer->next_round_ms = 0;
    healer->next_verify_ms = 0;
    healer_schedule_recheck(healer,
                            heal_verify_started_ms(healer->verify, after_ms),
                            PASS_AFTER_RETURN_MS);
    wake_listener(healer);
}

bool healer_poll_nodes(struct healer *healer)
{
    bool has_appeared = heal_verify_poll(healer->verify);

    if (has_appeared) {
        note_return(healer);
    }
    return has_appeared;
}

void healer_apply_marks(struct healer *healer, const Gabion__MarkObjects *op)
{
    heal_verify_apply(healer->verify, op);
    heal_inbox_add(&healer->inbox, op);
    healer_wake(healer);
}

void healer_report_margins(struct healer *healer,
                           struct meta_reader *reader,
                           Gabion__ShardStatsReply *reply)
{
    struct cluster_map *map = shard_job_map(&healer->job);

    if (reply->n_repair > 0 && reply->layout == cluster_map_layout(map)) {
        heal_margins_report(healer->margins, reader, map, reply);
    }
    cluster_map_unref(map);
}

uint64_t *healer_list_verified(struct healer *healer, size_t *ret_n)
{
    return heal_verify_list(healer->verify, &healer->inbox, ret_n);
}

/* -------------------------------------------------------------------- batch */

/* heal_work.choose_lists */
static int choose_lists(void *context)
{
    struct healer *healer = context;

    return heal_parking_assign(healer->job.shard, healer->map, &healer->work);
}

/* Unmark the batch's complete objects. Update the margins of the others, unless
 * the batch will be repeated: a new mark would put them off to the next round.
 */
static int record_batch(struct healer *healer,
                        struct heal_settlements *settled,
                        bool will_repeat)
{
    const struct heal_work *work = &healer->work;
    struct heal_marks marks = { .body = GABION__MARK_OBJECTS__INIT };
    int rc;

    for (size_t i = 0; i < work->n; i++) {
        const struct heal_object *object = &work->objects[i];

        if (object->home == heal_object_all(object)) {
            heal_ops_add_settled(settled, &object->stored);
        } else if (!will_repeat) {
            heal_margins_add(healer->margins, object);
            if (heal_object_margin(object) != object->stored.margin) {
                heal_ops_add_mark(&marks, object);
            }
        }
    }
    rc = heal_ops_run_settled(healer->job.shard, healer->layout, settled);
    return rc != 0 ? rc : heal_ops_run_marks(healer->job.shard, &marks);
}

static void log_begin(struct healer *healer)
{
    healer->begin_ms = clock_mono_ms();
    healer->begin_bytes = healer->n_bytes;
    healer->begin_repaired = healer->n_repaired;
    rate_meter_begin(&healer->rate_meter);
    log_info("repairing missing or misplaced blocks shard=%" PRIu32,
             shard_number(healer->job.shard));
}

/* Repair the marked objects that are in the batch.
 * Errors: also -EINTR new reports or a new map come first, and the batch must
 * be repeated */
static int heal_batch(struct healer *healer, struct heal_settlements *settled)
{
    bool has_yielded;
    int rc = 0;

    if (healer->work.n > 0 && healer->begin_ms == 0) {
        log_begin(healer);
    }
    if (healer->work.n > 0) {
        rc = heal_work_locate(&healer->work, true);
    }
    if (rc == 0 && healer->work.n > 0) {
        rc = heal_work_restore(&healer->work);
    }
    has_yielded = rc == -EINTR;
    if (rc == 0 || has_yielded) {
        heal_parking_evict(healer->map, &healer->work);
        rc = record_batch(healer, settled, has_yielded);
    }
    if (rc == 0) {
        healer->n_repaired += settled->body.n_object;
        rate_meter_count(&healer->rate_meter, 0, settled->body.n_object);
    }
    return rc == 0 && has_yielded ? -EINTR : rc;
}

/* ------------------------------------------------------------------ reports */

/* Status promises nothing until new damage or a new map has been assessed. */
static bool should_yield(void *context)
{
    struct healer *healer = context;

    return heal_inbox_has_reports(&healer->inbox) || healer_is_outdated(healer);
}

static bool is_outdated(void *context)
{
    return healer_is_outdated(context);
}

bool healer_is_assessing(struct healer *healer)
{
    return heal_inbox_has_doubts(&healer->inbox);
}

int healer_heal_reported(struct healer *healer)
{
    int rc;

    if (heal_inbox_has_reports(&healer->inbox)) {
        healer->next_round_ms = healer->back_off_ms = 0;
    }
    heal_inbox_retry(&healer->inbox, healer->nodes, false);
    rc = heal_inbox_assess(&healer->inbox, healer->job.shard, &healer->work,
                           &healer->urgent);
    while (rc == 0 && healer->urgent.n > 0 && !healer_is_outdated(healer)) {
        struct heal_settlements settled = { .body =
                                                GABION__SETTLE_OBJECTS__INIT };

        rc =
            heal_reports_pop(&healer->urgent, healer->job.shard, &healer->work);
        if (rc == 0) {
            rc = heal_batch(healer, &settled);
        }
    }
    if (rc == -EINTR) {
        heal_reports_add_batch(&healer->urgent, &healer->work);
        return 0;
    }
    return rc;
}

/* -------------------------------------------------------------------- round */

/* Read the marked objects after `*last` into the batch, and advance `*last`.
 * Garbage goes directly to `settled`. `*ret_n` is the number of objects read.
 */
static int read_marked(struct healer *healer,
                       const struct shard_job_round *round,
                       struct meta_stored_object *last,
                       struct heal_settlements *settled,
                       size_t *ret_n)
{
    struct heal_work *work = &healer->work;
    struct meta_stored_object stored[HEAL_BATCH];
    uint64_t bytes = 0;
    size_t n = 0;
    int rc =
        SHARD_QUERY(healer->job.shard, meta_read_repairs, round->next_mark,
                    last->mark != 0 ? last : nullptr, HEAL_BATCH, stored, &n);

    work->n = 0;
    *ret_n = 0;
    for (size_t i = 0; i < n && rc == 0 && bytes < BATCH_BYTES; i++) {
        bytes += stored[i].size;
        if (stored[i].is_live) {
            work->objects[work->n++].stored = stored[i];
        } else {
            heal_ops_add_settled(settled, &stored[i]);
        }
        *last = stored[i];
        ++*ret_n;
    }
    return rc;
}

static void log_end(struct healer *healer)
{
    log_info("block repair finished shard=%" PRIu32 " objects=%" PRIu64
             " bytes=%" PRIu64 " ms=%" PRId64,
             shard_number(healer->job.shard),
             healer->n_repaired - healer->begin_repaired,
             healer->n_bytes - healer->begin_bytes,
             clock_mono_ms() - healer->begin_ms);
    healer->begin_ms = 0;
}

/* Process once each object that is marked now; `*ret_n_left` remain marked. */
static int run_round(struct healer *healer, uint64_t *ret_n_left)
{
    struct meta_stored_object last = { .mark = 0 };
    struct shard_job_round round;
    size_t n = 1;
    int rc = shard_job_round_begin(&round, healer->job.shard);

    heal_margins_begin_round(healer->margins, round.next_mark);
    *ret_n_left = 0;
    while (rc == 0 && n > 0) {
        struct heal_settlements settled = { .body =
                                                GABION__SETTLE_OBJECTS__INIT };
        struct meta_stored_object end = last;

        rc = read_marked(healer, &round, &end, &settled, &n);
        if (rc == 0) {
            rc = heal_batch(healer, &settled);
        }
        if (rc == 0) {
            last = end;
            *ret_n_left += n - settled.body.n_object;
        }
        if (rc == -EINTR || (rc == 0 && n > 0)) {
            rc = healer_heal_reported(healer);
        }
        if (rc == 0 &&
            (healer_is_outdated(healer) || healer_poll_nodes(healer))) {
            rc = -EAGAIN;
        }
    }
    if (rc == 0) {
        heal_margins_end_round(healer->margins);
        heal_inbox_retry(&healer->inbox, healer->nodes, true);
    }
    return rc;
}

/* The delay after a round, in milliseconds. */
static int64_t after_round(struct healer *healer,
                           uint64_t n_left,
                           bool any_repaired)
{
    if (n_left == 0) {
        healer->back_off_ms = 0;
        if (healer->begin_ms != 0) {
            log_end(healer);
        }
        /* All idle healers of the node wake together, and share one poll. */
        return POLL_MS - clock_mono_ms() % POLL_MS;
    }
    healer->back_off_ms =
        backoff_next(any_repaired ? 0 : healer->back_off_ms,
                     HEAL_BACK_OFF_MIN_MS, HEAL_BACK_OFF_MAX_MS);
    healer->next_round_ms = clock_mono_ms() + healer->back_off_ms;
    return healer->back_off_ms < POLL_MS ? healer->back_off_ms : POLL_MS;
}

/* ------------------------------------------------------------------- steps */

uint64_t healer_request_pass(struct healer *healer)
{
    uint64_t pass;

    (void)pthread_mutex_lock(&healer->job.lock);
    healer->is_pass_requested = true;
    pass = healer->n_passes + (healer->is_passing ? 2 : 1);
    (void)pthread_mutex_unlock(&healer->job.lock);
    worker_wake(&healer->job.worker);
    return pass;
}

/* Whether a pass has been requested. Clears the request. */
static bool take_pass_request(struct healer *healer)
{
    LOCK_GUARD(&healer->job.lock);
    bool is_pass_requested = healer->is_pass_requested;
    healer->is_pass_requested = false;
    return is_pass_requested;
}

static int heal(struct healer *healer, int64_t *ret_wait_ms)
{
    uint64_t n_repaired = healer->n_repaired;
    uint64_t n_bytes = healer->n_bytes;
    uint64_t n_left = 0;
    uint64_t term = healer->job.host->term;
    int rc = follow_map(healer);

    *ret_wait_ms = POLL_MS;
    if (rc != 0 || term == 0) {
        return rc;
    }
    heal_margins_set_map(healer->margins, healer->map);
    if (healer->term != term) {
        healer->term = term;
        instance_poll_expire_all(healer->job.host->instances);
    }
    (void)healer_poll_nodes(healer);
    if (have_nodes_returned(healer)) {
        note_return(healer);
    }
    if (take_pass_request(healer)) {
        heal_nodes_reset_backoff(healer->nodes);
        healer->next_round_ms = 0;
        healer->next_pass_ms = 0;
    }
    rc = heal_pass_run_due(healer);
    if (rc == 0) {
        rc = healer_heal_reported(healer);
    }
    if (rc != 0 || clock_mono_ms() < healer->next_round_ms) {
        return rc;
    }
    rc = run_round(healer, &n_left);
    if (rc == 0) {
        *ret_wait_ms = after_round(healer, n_left,
                                   healer->n_repaired != n_repaired ||
                                       healer->n_bytes != n_bytes);
    }
    return rc;
}

static void end_term(void *state)
{
    struct healer *healer = state;

    if (healer->term != 0) {
        healer->term = 0;
        instance_poll_cancel(healer->job.host->instances);
    }
}

static int64_t follow(void *context)
{
    struct healer *healer = context;

    end_term(healer);
    healer->begin_ms = 0;
    healer->n_up = 0;
    heal_inbox_discard(&healer->inbox);
    heal_reports_clear(&healer->urgent);
    heal_margins_reset(healer->margins);
    heal_margins_set_map(healer->margins, nullptr);
    return WORKER_NO_TIMER;
}

static int64_t healer_step(void *context)
{
    static struct log_limit limit;
    struct healer *healer = context;
    int64_t wait_ms;
    int rc = heal(healer, &wait_ms);

    if (rc == -EAGAIN || rc == -ESTALE) {
        return 0; /* there is a newer layout, or an unverified node */
    }
    shard_job_report(healer->job.shard, &limit, "cannot repair objects", rc);
    return wait_ms;
}

/* --------------------------------------------------------------- lifecycle */

void healer_wake(struct healer *healer)
{
    worker_wake(&healer->job.worker);
}

static int init_job(void *state)
{
    struct healer *healer = state;
    int rc = heal_nodes_new(healer->job.host->rpc, &healer->nodes);

    rate_meter_init(&healer->rate_meter);
    heal_inbox_init(&healer->inbox);
    healer->next_pass_ms = clock_mono_ms() + PASS_PERIOD_MS;
    healer->work.nodes = healer->nodes;
    healer->work.is_stopping = shard_job_should_abort;
    healer->work.should_yield = should_yield;
    healer->work.is_outdated = is_outdated;
    healer->work.choose_lists = choose_lists;
    healer->work.restored = note_restored;
    healer->work.context = healer;
    if (rc == 0) {
        rc = heal_verify_new(healer->job.host->instances, &healer->verify);
    }
    return rc != 0 ? rc : heal_margins_new(&healer->margins);
}

static void close_job(void *state)
{
    struct healer *healer = state;

    heal_inbox_close(&healer->inbox);
    heal_reports_clear(&healer->urgent);
    heal_margins_free(healer->margins);
    heal_verify_free(healer->verify);
    heal_nodes_free(healer->nodes);
    heal_work_clear(&healer->work);
    cluster_map_unref(healer->map);
    rate_meter_close(&healer->rate_meter);
}

const struct shard_job_type healer_job = {
    .name = "healer",
    .size = sizeof(struct healer),
    .pause_ms = PERIOD_MS,
    .lead = healer_step,
    .follow = follow,
    .init = init_job,
    .stop = end_term,
    .close = close_job,
};
