#include "storaged/meta/jobs/cleaner.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/calls/routes.h"
#include "cluster/map/cluster_room.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"
#include "proto/reclaim.pb-c.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/jobs/eviction.h"
#include "storaged/meta/jobs/foreign_use.h"
#include "storaged/meta/jobs/sparse_objects.h"
#include "storaged/meta/jobs/victims.h"
#include "storaged/meta/query/meta_read_freeing.h"
#include "storaged/meta/query/meta_read_hold.h"
#include "storaged/meta/shard/meta_reply.h"

/* The polling interval, and the time after which a step begins no more work. */
constexpr int LOOK_MS = 2000;
constexpr int STEP_MS = 1000;

/* Upper bound on the delay before a sparse object is emptied. A shard is at
 * rest once no object has lost bytes for REST_MS more than that delay. */
constexpr int QUIET_MS_MAX = 60000;
constexpr int REST_MS = 20000;

/* At rest, an object is emptied if this part of it is dead. Dead bytes are then
 * less than a tenth of the live ones. */
constexpr unsigned REST_PART = 12;

/* Otherwise the dead share must also be this multiple of the free share. The
 * copies are the cheaper, the more of the unused space is dead and not free. */
constexpr int FREE_FACTOR = 4;

/* A survey is repeated after this multiple of its duration at the earliest. */
constexpr int SURVEY_PAUSE_FACTOR = 200;
constexpr int SURVEY_PAUSE_FACTOR_URGENT = 10;

/* How long the room of an ample cluster is cached, for each ROOM_NODES nodes.
 */
constexpr int ROOM_MS = 10000;
constexpr unsigned ROOM_NODES = 16;

/* A worn object of up to this part of the capacity may fit into the reserve. */
constexpr unsigned RESERVE_PART = 512;

/* After a failure. A copy that some nodes refuse leaves garbage on the others,
 * so the pause grows while that lasts. Another copy may only have taken the
 * room for a moment, so waiting writers sit out the first pauses. */
constexpr int BACK_OFF_MS_MIN = 125;
constexpr int BACK_OFF_MS_BRIEF = 500;
constexpr int BACK_OFF_MS_AWAITED = 5000;
constexpr int BACK_OFF_MS_MAX = 600000;

/* A writer that is short of room sends requests more often than this. */
constexpr int STEERED_MS = 15000;

/* A move of slots counts as stalled after this time without progress. */
constexpr int STALL_MS = 5000;
constexpr int PROBE_MS = 1000;

/* How long unreadable data is skipped. */
constexpr int64_t UNREADABLE_MS = (int64_t)600 * 1000;

/* Objects that are emptied together. */
constexpr unsigned OBJECTS_MAX = 64;

struct known_room {
    struct cluster_room room; /* zeros: unknown */
    int64_t until_ms;
};

struct cleaner {
    struct shard_job job;
    struct freeing freeing;
    struct cluster_map *map;   /* counted: while a step runs */
    struct rewrite_plan *plan; /* owned: while objects are emptied */
    bool evicts;               /* the one object that is being emptied */
    struct extent_mover mover;
    struct sparse_objects sparse;
    int64_t look_ms; /* when the work that no writer waits for is due */

    struct victims victims;
    int64_t current_ms;        /* when they were last known to be up to date */
    int64_t surveyed_ms;       /* the end of the last survey */
    int64_t survey_ms;         /* its duration */
    uint64_t surveyed_applied; /* shard_applied() at its start */
    bool has_shared;           /* victims, which other shards may leave */
    struct object_id cursor;   /* for foreign_use_update() */
    struct known_room rooms[DISK_CLASSES];
    uint32_t requested_class; /* of the last MakeRoomRequest */
    int64_t steered_until_ms;

    uint64_t move_progress; /* see meta_read_move_progress() */
    int64_t move_until_ms;  /* writers wait for the move until then */
    int64_t probe_ms;       /* when its shards may be probed again */
    bool lacked_shard;      /* at the last probe */

    uint64_t live_max;   /* since the last failure, larger objects are left */
    int64_t failed_ms;   /* the time of that failure */
    int64_t back_off_ms; /* the pause after it; 0: a success has followed */
    uint32_t n_silent;   /* the nodes whose absence may explain failures */

    /* Guarded by job.lock. While `is_cleaning`, all requests get this reply. */
    Gabion__MakeRoomReply outlook;
};

/* Which victims to empty. */
struct need {
    uint32_t disk_class;
    uint64_t wanted; /* dead bytes; 0: no writer waits */
};

static int64_t quiet_ms(const struct cleaner *cleaner)
{
    return MIN((int64_t)cleaner->map->rewrite_after_s * 1000, QUIET_MS_MAX);
}

/* At earlier levels, a commit would also change rows that are not served. */
static bool is_stopping(void *context)
{
    const struct cleaner *cleaner = context;
    uint64_t progress = 0;

    return shard_job_should_abort(context) ||
           (shard_feature_level(cleaner->job.shard) < FEATURE_LEVEL_DORMANCY &&
            (SHARD_QUERY(cleaner->job.shard, meta_read_move_progress,
                         &progress) != 0 ||
             progress != 0));
}

static bool may_work(struct cleaner *cleaner)
{
    return cleaner->mover.copier != nullptr && quiet_ms(cleaner) > 0 &&
           !is_stopping(cleaner);
}

static void set_cleaning(struct cleaner *cleaner, bool is_cleaning)
{
    LOCK_GUARD(&cleaner->job.lock);
    cleaner->outlook.is_cleaning = is_cleaning;
}

static void forget_failures(struct cleaner *cleaner)
{
    for (size_t i = 0; i < cleaner->victims.n; i++) {
        cleaner->victims.items[i].skip_until_ms = 0;
    }
    cleaner->surveyed_applied = 0; /* the skipped ones have lost their worth */
    cleaner->back_off_ms = 0;
    cleaner->n_silent = 0;
}

static const struct cluster_room *room_of(struct cleaner *cleaner,
                                          uint32_t disk_class)
{
    struct objio_policy policy = cleaner->map->policy;
    int64_t now_ms = clock_mono_ms();
    struct known_room *known;

    policy.disk_class = (uint8_t)disk_class;
    known = &cleaner->rooms[policy.disk_class];
    if (now_ms >= known->until_ms) {
        int rc = cluster_room_query(cleaner->job.host->rpc, cleaner->map,
                                    &policy, &known->room);
        bool is_short =
            rc == 0 && known->room.available < known->room.total / FREE_FACTOR;

        known->until_ms =
            now_ms + (is_short ? LOOK_MS : ROOM_MS) *
                         (int64_t)(1 + cleaner->map->n_nodes / ROOM_NODES);
        if (rc == 0 && known->room.n_silent < cleaner->n_silent) {
            forget_failures(cleaner);
        }
    }
    return &known->room;
}

/* ----------------------------------------------------------------- emptying */

/* Carry out the plan. Its old extents come last and get an object of their own,
 * so deleting their snapshots leaves no dead bytes among live ones. */
static int move_apart(struct cleaner *cleaner, bool makes_room)
{
    struct rewrite_plan *plan = cleaner->plan;
    size_t n_left = plan->n;
    int rc = 0;

    while (rc == 0 && n_left > 0) {
        bool is_old = plan->pieces[0].died != 0;

        plan->n = 0;
        plan->bytes = 0;
        while (plan->n < n_left &&
               (plan->pieces[plan->n].died != 0) == is_old) {
            plan->bytes += plan->pieces[plan->n++].length;
        }
        rc = extent_mover_run(&cleaner->mover, plan, makes_room);
        n_left -= plan->n;
        memmove(plan->pieces, &plan->pieces[plan->n],
                n_left * sizeof plan->pieces[0]);
    }
    return rc;
}

static int check_served(struct meta_reader *reader,
                        const struct rewrite_plan *plan)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < plan->n; i++) {
        rc = meta_read_check_served(reader, plan->pieces[i].ino);
    }
    return rc;
}

/* Empty the first `*ret_n` of the `n` objects, at least one. An object with
 * more pieces than a plan holds frees nothing until the last has moved.
 * Errors: -EAGAIN these objects must wait; those of extent_mover_run() */
static int empty_first(struct cleaner *cleaner,
                       const struct object_id *ids,
                       size_t n,
                       size_t *ret_n)
{
    struct rewrite_plan *plan = cleaner->plan;
    struct meta_piece first = { 0 };
    bool has_more = true;
    bool is_held = false; /* by a backup, so that no space is freed yet */
    int rc = 0;

    *ret_n = 1;
    while (rc == 0 && has_more) {
        rc = SHARD_QUERY(cleaner->job.shard, rewrite_plan_objects,
                         &cleaner->map->policy, ids, n, plan, ret_n);
        if (rc == 0) {
            rc = SHARD_QUERY(cleaner->job.shard, check_served, plan);
        }
        if (rc == 0) {
            rc = SHARD_QUERY(cleaner->job.shard, meta_read_any_covered, ids,
                             *ret_n, &is_held);
        }
        if (rc != 0 || plan->n == 0) {
            break;
        }
        if (*ret_n > 1 &&
            plan->bytes >
                room_of(cleaner, plan->policy.disk_class)->object_size) {
            n = *ret_n / 2;
            continue;
        }
        if (first.length > 0 && plan->pieces[0].live >= first.live) {
            return -EAGAIN; /* the shard has declined the last move */
        }
        first = plan->pieces[0];
        has_more = plan->n == REWRITE_PIECES_MAX;
        n = *ret_n;
        if (cleaner->evicts) {
            rc = is_held ? -EAGAIN
                         : eviction_plan(&cleaner->job, cleaner->map, plan);
        }
        rc = rc != 0 ? rc : move_apart(cleaner, !is_held);
    }
    return rc == -ENOSPC && is_held ? -EAGAIN : rc;
}

/* The same objects are tried one by one if a group fails. `*ret_n` objects have
 * been emptied, and an error is that of the next. */
static int empty(struct cleaner *cleaner,
                 const struct object_id *ids,
                 size_t n,
                 size_t *ret_n)
{
    size_t n_together = n;
    int rc = 0;

    *ret_n = 0;
    cleaner->plan = malloc(sizeof *cleaner->plan);
    if (cleaner->plan == nullptr) {
        return -ENOMEM;
    }
    while (rc == 0 && *ret_n < n) {
        size_t n_planned;

        rc = empty_first(cleaner, &ids[*ret_n], MIN(n_together, n - *ret_n),
                         &n_planned);
        if (rc == 0) {
            *ret_n += n_planned;
            cleaner->back_off_ms = 0;
        } else if ((rc == -EIO || rc == -ENOSPC || rc == -EAGAIN) &&
                   n_planned > 1) {
            n_together = 1;
            rc = 0;
        }
    }
    free(cleaner->plan);
    cleaner->plan = nullptr;
    return rc;
}

/* When to retry an object after the error `rc`; 0 if others would fail too. */
static int64_t retry_time_ms(int rc)
{
    return rc == -EIO      ? clock_mono_ms() + UNREADABLE_MS
           : rc == -EAGAIN ? clock_mono_ms() + QUIET_MS_MAX
                           : 0;
}

/* Leave objects of more than `live_max` live bytes for a while. */
static void back_off(struct cleaner *cleaner, int rc, uint64_t live_max)
{
    static struct log_limit limit;

    shard_job_report(cleaner->job.shard, &limit, "cannot rewrite objects",
                     rc != -ESTALE ? rc : 0);
    cleaner->live_max = live_max;
    cleaner->failed_ms = clock_mono_ms();
    cleaner->back_off_ms =
        backoff_next(cleaner->back_off_ms, BACK_OFF_MS_MIN, BACK_OFF_MS_MAX);
}

static uint64_t live_limit(const struct cleaner *cleaner, bool is_awaited)
{
    int64_t pause_ms = is_awaited
                           ? MIN(cleaner->back_off_ms, BACK_OFF_MS_AWAITED)
                           : cleaner->back_off_ms;

    return clock_mono_ms() < cleaner->failed_ms + pause_ms ? cleaner->live_max
                                                           : UINT64_MAX;
}

/* ----------------------------------------------------------- sparse objects */

static int update_sparse(struct meta_reader *reader, struct cleaner *cleaner)
{
    return sparse_objects_update(&cleaner->sparse, reader, clock_mono_ms(),
                                 quiet_ms(cleaner));
}

/* Returns whether more may be due at once. */
static bool empty_sparse(struct cleaner *cleaner)
{
    struct object_id ids[OBJECTS_MAX];
    int rc = SHARD_QUERY(cleaner->job.shard, update_sparse, cleaner);
    size_t n =
        rc == 0 ? sparse_objects_pick(&cleaner->sparse, OBJECTS_MAX, ids) : 0;

    for (size_t i = 0; rc == 0 && i < n;) {
        size_t n_emptied;

        set_cleaning(cleaner, true);
        rc = empty(cleaner, &ids[i], n - i, &n_emptied);
        i += n_emptied;
        if (retry_time_ms(rc) != 0) {
            sparse_objects_postpone(&cleaner->sparse, &ids[i++],
                                    retry_time_ms(rc));
            rc = 0;
        }
    }
    if (rc != 0) {
        back_off(cleaner, rc, rc == -ENOSPC ? OBJECT_SIZE_MAX / 2 : 0);
    }
    return rc == 0 && n == OBJECTS_MAX;
}

/* ------------------------------------------------------------------ victims */

static void survey(struct cleaner *cleaner, int64_t pause_factor)
{
    uint64_t applied = shard_applied(cleaner->job.shard);
    int64_t start_ms = clock_mono_ms();
    bool is_foreign_due = cleaner->has_shared &&
                          (pause_factor == SURVEY_PAUSE_FACTOR_URGENT ||
                           start_ms >= cleaner->surveyed_ms + QUIET_MS_MAX);
    int rc;

    if (applied == cleaner->surveyed_applied && !is_foreign_due) {
        cleaner->current_ms = start_ms;
        return;
    }
    if (start_ms < cleaner->surveyed_ms + cleaner->survey_ms * pause_factor) {
        return;
    }
    cleaner->current_ms = start_ms;
    rc = SHARD_QUERY(cleaner->job.shard, victims_survey, &cleaner->victims,
                     start_ms);
    cleaner->has_shared = false;
    for (size_t i = 0; i < cleaner->victims.n; i++) {
        cleaner->has_shared |= cleaner->victims.items[i].object.is_shared;
    }
    if (cleaner->has_shared) {
        foreign_use_update(&cleaner->job, cleaner->map, &cleaner->victims,
                           &cleaner->cursor);
        victims_rank(&cleaner->victims, start_ms);
    }
    cleaner->surveyed_ms = clock_mono_ms();
    cleaner->survey_ms = cleaner->surveyed_ms - start_ms;
    cleaner->surveyed_applied = rc == 0 ? applied : 0;
    if (rc != 0) {
        back_off(cleaner, rc, 0);
    }
}

static const struct cluster_room *room_for(struct cleaner *cleaner,
                                           const struct victim *victim)
{
    return room_of(cleaner, object_id_class(&victim->object.id));
}

/* After a failure, note the nodes whose return justifies another attempt. */
static void note_silent(struct cleaner *cleaner, const struct victim *victim)
{
    uint32_t disk_class = object_id_class(&victim->object.id);

    cleaner->n_silent =
        MAX(cleaner->n_silent, cleaner->rooms[disk_class].room.n_silent);
    if (cleaner->n_silent == 0) {
        cleaner->rooms[disk_class].until_ms = 0;
        cleaner->n_silent = room_of(cleaner, disk_class)->n_silent;
    }
}

static bool is_worthwhile(struct cleaner *cleaner, const struct victim *victim)
{
    const struct meta_worn *object = &victim->object;
    uint64_t dead = victim_gain(victim);
    const struct cluster_room *room;

    if (dead * REST_PART < object->size) {
        return false;
    }
    if (cleaner->current_ms >=
        cleaner->victims.changed_ms + quiet_ms(cleaner) + REST_MS) {
        return true;
    }
    room = room_for(cleaner, victim);
    return (double)dead * (double)room->total >
           (double)object->size * (double)room->available * FREE_FACTOR;
}

static bool is_in_class(const struct victim *victim, uint32_t disk_class)
{
    uint32_t own = object_id_class(&victim->object.id);

    return disk_class == DISK_CLASS_ANY || own == DISK_CLASS_ANY ||
           own == disk_class;
}

/* A copy that stops halfway takes space and frees none. The figures lack the
 * reserve, for which sparse objects are always tried. */
static bool may_fit(struct cleaner *cleaner, const struct victim *victim)
{
    const struct cluster_room *room = room_for(cleaner, victim);
    uint64_t live = victim->object.live;

    return room->total == 0 || live * 2 < victim->object.size ||
           live <= MAX(room->available, room->total / RESERVE_PART);
}

/* The figures are for the default policy, and a cold tier's may take more. */
static bool may_evict(struct cleaner *cleaner, const struct victim *victim)
{
    uint32_t own = object_id_class(&victim->object.id);
    bool is_hot = move_admission_is_hot(cleaner->map, own);
    bool may = false;

    for (uint32_t cold = DISK_CLASS_HDD; is_hot && cold < own && !may; cold++) {
        may = room_of(cleaner, cold)->available >= 2 * victim->object.live;
    }
    return may;
}

static bool suits(struct cleaner *cleaner,
                  const struct victim *victim,
                  const struct need *need)
{
    return victim_gain(victim) > 0 &&
           clock_mono_ms() >= victim->skip_until_ms &&
           victim->object.live <= live_limit(cleaner, need->wanted > 0) &&
           is_in_class(victim, need->disk_class) &&
           (need->wanted > 0 || is_worthwhile(cleaner, victim)) &&
           (may_fit(cleaner, victim) || may_evict(cleaner, victim));
}

/* Choose the best victims that fill one object. Returns their number. */
static size_t choose(struct cleaner *cleaner,
                     const struct need *need,
                     struct victim *ret_chosen[OBJECTS_MAX])
{
    uint64_t live = 0;
    size_t n = 0;

    for (size_t i = 0; i < cleaner->victims.n && n < OBJECTS_MAX; i++) {
        struct victim *victim = &cleaner->victims.items[i];

        if (!suits(cleaner, victim, need)) {
            continue;
        }
        live += victim->object.live;
        if (n > 0 && (live > room_for(cleaner, victim)->object_size ||
                      victim->worth < ret_chosen[0]->worth / 2)) {
            break;
        }
        if (!may_fit(cleaner, victim)) {
            ret_chosen[n] = victim; /* it is evicted alone */
            return MAX(n, 1);
        }
        ret_chosen[n++] = victim;
    }
    return n;
}

/* Empty the victims, and collect them. Returns the dead bytes that they had. */
static uint64_t empty_chosen(struct cleaner *cleaner,
                             struct victim *const *chosen,
                             size_t n)
{
    struct object_id ids[OBJECTS_MAX];
    uint64_t freed = 0;
    size_t n_emptied;
    int rc;

    for (size_t i = 0; i < n; i++) {
        ids[i] = chosen[i]->object.id;
        cleaner->mover.is_joint |= chosen[i]->object.is_shared;
    }
    cleaner->evicts = n == 1 && !may_fit(cleaner, chosen[0]);
    cleaner->mover.is_joint |= cleaner->evicts;
    set_cleaning(cleaner, true);
    rc = empty(cleaner, ids, n, &n_emptied);
    if (cleaner->mover.is_joint && n_emptied > 0) {
        freeing_hand_over(&cleaner->freeing);
    }
    cleaner->mover.is_joint = false;
    for (size_t i = 0; i < n_emptied; i++) {
        uint64_t dead = victim_gain(chosen[i]);
        struct known_room *known = &cleaner->rooms[object_id_class(&ids[i])];

        /* A shared object's owner frees it later, so writers steer again. */
        freed += chosen[i]->object.is_shared ? OBJECT_SIZE_MAX : dead;
        known->room.available += dead;
        known->until_ms = chosen[i]->object.is_shared ? 0 : known->until_ms;
        chosen[i]->skip_until_ms = clock_mono_ms() + QUIET_MS_MAX;
    }
    if (cleaner->evicts) {
        memset(cleaner->rooms, 0, sizeof cleaner->rooms);
        cleaner->evicts = false;
    }
    assert((rc == 0) == (n_emptied == n));
    if (retry_time_ms(rc) != 0) {
        chosen[n_emptied]->skip_until_ms = retry_time_ms(rc);
    } else if (rc != 0) {
        back_off(cleaner, rc,
                 rc == -ENOSPC ? chosen[n_emptied]->object.live / 2 : 0);
    }
    if (rc != 0) {
        note_silent(cleaner, chosen[n_emptied]);
    }
    garbage_collect(cleaner->freeing.garbage);
    return freed;
}

/* Returns whether more may be due at once. */
static bool empty_victims(struct cleaner *cleaner, const struct need *need)
{
    int64_t end_ms = clock_mono_ms() + STEP_MS;
    struct victim *chosen[OBJECTS_MAX];
    uint64_t freed = 0;
    size_t n;

    do {
        survey(cleaner, need->wanted > 0 ? SURVEY_PAUSE_FACTOR_URGENT
                                         : SURVEY_PAUSE_FACTOR);
        n = may_work(cleaner) ? choose(cleaner, need, chosen) : 0;
        freed += n > 0 ? empty_chosen(cleaner, chosen, n) : 0;
    } while (n > 0 && clock_mono_ms() < end_ms &&
             (need->wanted == 0 || freed < need->wanted));
    return n > 0;
}

/* ----------------------------------------------------------------- requests */

static Gabion__MakeRoomReply describe(struct cleaner *cleaner,
                                      uint32_t disk_class)
{
    const struct need need = { disk_class, 1 };
    Gabion__MakeRoomReply reply;
    size_t n = may_work(cleaner) ? cleaner->victims.n : 0;

    gabion__make_room_reply__init(&reply);
    for (size_t i = 0; i < n; i++) {
        const struct victim *victim = &cleaner->victims.items[i];

        if (is_in_class(victim, disk_class) && victim_gain(victim) > 0) {
            reply.working_size = MAX(reply.working_size, victim->object.live);
        }
        reply.has_garbage |= is_in_class(victim, disk_class) &&
                             victim->foreign == VICTIM_UNKNOWN;
        if (reply.worth == 0 && suits(cleaner, victim, &need)) {
            reply.worth = MAX(victim->worth, 1);
        }
    }
    return reply;
}

/* Whether to leave it to the writers which shard cleans, because the copies of
 * all shards would not fit at once. */
static bool is_steered(struct cleaner *cleaner)
{
    const struct cluster_room *room;

    if (clock_mono_ms() >= cleaner->steered_until_ms) {
        return false;
    }
    room = room_of(cleaner, cleaner->requested_class);
    return room->total > 0 &&
           room->object_size * cleaner->map->n_shards >
               room->available / 2 + room->total / RESERVE_PART;
}

static void follow_move(struct cleaner *cleaner)
{
    uint64_t progress;

    if (SHARD_QUERY(cleaner->job.shard, meta_read_move_progress, &progress) !=
            0 ||
        (progress == cleaner->move_progress && progress != META_MOVE_PURGES)) {
        return;
    }
    if (cleaner->move_progress != 0) { /* else it may be new only to a leader */
        cleaner->move_until_ms = clock_mono_ms() + STALL_MS;
    }
    cleaner->move_progress = progress;
    if (progress == 0) {
        forget_failures(cleaner);
    }
}

static bool has_leader(const struct cleaner *cleaner, uint32_t shard)
{
    int rc = CALL_GET_ATTR(TO_LEADER(cleaner->job.host->rpc, cleaner->map,
                                     .shard = shard, .timeout_ms = PROBE_MS,
                                     .attempt_ms = PROBE_MS),
                           nullptr, .ino = FILESYSTEM_ROOT);

    return rc != -EHOSTUNREACH && rc != -ETIMEDOUT;
}

/* Whether a move of slots stalls because this node cannot reach one of its
 * shards. Writers could not wait for a move that lacks space or their leases.
 */
static bool lacks_shard(struct cleaner *cleaner)
{
    const struct cluster_map *map = cleaner->map;

    if (map->n_moves == 0 || clock_mono_ms() < cleaner->move_until_ms) {
        return false;
    }
    if (clock_mono_ms() >= cleaner->probe_ms) {
        cleaner->lacked_shard = !has_leader(cleaner, map->moves[0].from) ||
                                !has_leader(cleaner, map->moves[0].to);
        cleaner->probe_ms = clock_mono_ms() + LOOK_MS;
    }
    return cleaner->lacked_shard;
}

/* Reply to the waiting requests, and return the greatest need among them. */
static struct need answer(struct cleaner *cleaner)
{
    struct shard_job_request taken[SHARD_JOB_REQUESTS_MAX];
    size_t n = shard_job_take(&cleaner->job, SHARD_JOB_REQUESTS_MAX, taken);
    bool has_garbage = n > 0 && freeing_urge(&cleaner->freeing);
    struct need need = { 0 };

    if (n > 0 && may_work(cleaner)) {
        survey(cleaner, SURVEY_PAUSE_FACTOR_URGENT);
    }
    for (size_t i = 0; i < n; i++) {
        const Gabion__MakeRoomRequest *request =
            (const void *)rpc_request_message(taken[i].rpc);
        uint32_t disk_class = request->disk_class % DISK_CLASSES;
        Gabion__MakeRoomReply reply = describe(cleaner, disk_class);

        cleaner->requested_class = disk_class;
        cleaner->steered_until_ms = clock_mono_ms() + STEERED_MS;
        /* The writer would give up, but a copy may have taken the room only
         * for a moment, or a node may have returned. */
        if (reply.worth == 0 && reply.working_size > 0 && i == 0) {
            memset(cleaner->rooms, 0, sizeof cleaner->rooms);
            (void)room_of(cleaner, disk_class);
            reply = describe(cleaner, disk_class);
        }
        if (reply.worth == 0 && need.wanted == 0 && lacks_shard(cleaner)) {
            meta_reply_error(taken[i].rpc, EBUSY, nullptr);
            continue;
        }
        if (reply.worth > 0 && request->wanted > need.wanted) {
            need = (struct need){ disk_class, request->wanted };
        }
        reply.has_garbage |=
            has_garbage || cleaner->move_progress != 0 ||
            (cleaner->n_silent > 0 && reply.working_size > 0) ||
            (cleaner->back_off_ms <= BACK_OFF_MS_BRIEF &&
             live_limit(cleaner, true) != UINT64_MAX);
        reply.is_cleaning = need.wanted > 0;
        (void)pthread_mutex_lock(&cleaner->job.lock);
        cleaner->outlook = reply;
        (void)pthread_mutex_unlock(&cleaner->job.lock);
        /* Without a worth, this keeps no shard from being asked to clean. */
        reply.is_cleaning |=
            reply.worth == 0 && clock_mono_ms() < cleaner->move_until_ms;
        rpc_reply(taken[i].rpc, &reply.base, nullptr, 0, 0);
    }
    return need;
}

void cleaner_serve(struct cleaner *cleaner, struct rpc_request *rpc)
{
    Gabion__MakeRoomReply reply;

    (void)pthread_mutex_lock(&cleaner->job.lock);
    reply = cleaner->outlook;
    (void)pthread_mutex_unlock(&cleaner->job.lock);
    if (reply.is_cleaning) {
        reply.worth = MAX(reply.worth, 1);
        rpc_reply(rpc, &reply.base, nullptr, 0, 0);
    } else if (shard_job_enqueue(&cleaner->job, rpc) != 0) {
        meta_reply_error(rpc, EBUSY, nullptr);
    }
}

/* --------------------------------------------------------------- lifecycle */

static int64_t cleaner_step(void *context)
{
    static struct log_limit limit;
    struct cleaner *cleaner = context;
    int64_t now_ms = clock_mono_ms();
    struct need need;

    shard_job_report(cleaner->job.shard, &limit,
                     "cannot discard the copies of an earlier leader",
                     extent_mover_take_over(&cleaner->mover));
    cleaner->map = shard_job_map(&cleaner->job);
    follow_move(cleaner);
    need = answer(cleaner);
    if (need.wanted > 0) {
        (void)empty_victims(cleaner, &need);
    } else if (now_ms >= cleaner->look_ms) {
        bool has_more = may_work(cleaner) && !is_steered(cleaner) &&
                        ((live_limit(cleaner, false) == UINT64_MAX &&
                          empty_sparse(cleaner)) ||
                         empty_victims(cleaner, &need));

        cleaner->look_ms = has_more ? 0 : clock_mono_ms() + LOOK_MS;
    }
    set_cleaning(cleaner, false);
    cluster_map_unref(cleaner->map);
    cleaner->map = nullptr;
    now_ms = clock_mono_ms();
    return MAX(cleaner->look_ms - now_ms, 0);
}

void cleaner_connect(struct cleaner *cleaner,
                     const struct extent_mover *mover,
                     const struct freeing *freeing)
{
    cleaner->mover = *mover;
    cleaner->mover.is_stopping = is_stopping;
    cleaner->mover.context = cleaner;
    cleaner->freeing = *freeing;
    gabion__make_room_reply__init(&cleaner->outlook);
}

void cleaner_wake(struct cleaner *cleaner)
{
    worker_wake(&cleaner->job.worker);
}

static void close_job(void *state)
{
    struct cleaner *cleaner = state;

    sparse_objects_close(&cleaner->sparse);
    victims_close(&cleaner->victims);
}

const struct shard_job_type cleaner_job = {
    .name = "cleaner",
    .size = sizeof(struct cleaner),
    .lead = cleaner_step,
    .close = close_job,
};
