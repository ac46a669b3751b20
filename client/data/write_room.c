#include "client/data/write_room.h"

#include <assert.h>
#include <errno.h>
#include <stdatomic.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/object/write_outage.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"

#include "client/data/file_types.h"
#include "client/data/log_discard.h"
#include "client/data/stripe_log.h"

/* A credit is this part of the spare room, or of an object, because other
 * mounts take theirs. A mount that has no valid credit may write BLIND_SIZE. */
constexpr unsigned CREDIT_PART = 16;
constexpr uint64_t CREDIT_MIN = UINT64_C(256) << 10;
constexpr uint64_t BLIND_SIZE = UINT64_C(1) << 20;

/* The least room that a wait is for, and the unit of the floor's margin. */
constexpr uint64_t STEP_SIZE = UINT64_C(1) << 20;

/* A credit lasts this long, plus so many times the duration of its query. An
 * unresponsive node then delays few writes. */
constexpr int CREDIT_MS = 10000;
constexpr int CREDIT_QUERIES = 100;

/* A wait polls at these intervals, and lasts at most this long. */
constexpr int POLL_MS_MIN = 10;
constexpr int POLL_MS_MAX = 160;
constexpr int WAIT_MS_MAX = 60000;

/* A request goes to every shard, so it is repeated only at these intervals:
 * while a shard is cleaning, and while the mount does not wait. */
constexpr int CLEANING_MS = 250;
constexpr int ASK_MS = 1000;

/* How long deleted data may take to return as free space. That includes the
 * heartbeats of idle mounts. */
constexpr int GARBAGE_MS = 15000;

/* A mount whose last wait has succeeded waits this long for dead bytes that the
 * shards cannot free just now. Meanwhile they shrink their logs. */
constexpr int PATIENCE_MS = 25000;

/* Other mounts may take the room first, but a disk may also refuse blocks
 * although it reports free space. */
constexpr unsigned RETRIES_MAX = 3;

/* After a wait of this length in vain, refusals are final for as long. */
constexpr int FULL_MS = 5000;

/* How long a mount spills on its own. That is enough for the map to follow. */
constexpr int SPILL_MS = 5000;

constexpr int LOG_PERIOD_MS = 60000;

void write_room_init(struct write_room *room)
{
    *room = (struct write_room){ .credit_lock = PTHREAD_MUTEX_INITIALIZER,
                                 .refusal_lock = PTHREAD_MUTEX_INITIALIZER };
}

void write_room_close(struct write_room *room)
{
    (void)pthread_mutex_destroy(&room->credit_lock);
    (void)pthread_mutex_destroy(&room->refusal_lock);
}

static bool can_measure(const struct log_env *env)
{
    return env->room != nullptr && env->meta->measure_room != nullptr;
}

static struct write_credit *credit_of(const struct log_env *env)
{
    assert(env->room != nullptr && env->policy.disk_class < DISK_CLASSES);
    return &env->room->credits[env->policy.disk_class];
}

/* The room that writers leave: enough to empty any object, and a margin for the
 * credits of other mounts and for the logs of the fullest node. */
static uint64_t floor_of(const struct log_env *env,
                         const struct file_room *room)
{
    return MAX(room->working_size, room->object_size) +
           MAX(room->object_size, (2 + env->policy.k) * STEP_SIZE);
}

static uint64_t spare_of(const struct log_env *env,
                         const struct file_room *room)
{
    return room->available - MIN(room->available, floor_of(env, room));
}

static enum file_outlook ask(const struct log_env *env,
                             uint64_t wanted,
                             struct file_room *room)
{
    struct write_credit *credit = credit_of(env);
    enum file_outlook outlook =
        env->meta->reclaim(env->meta, env->policy.disk_class, wanted, room);

    credit->working_size = room->working_size;
    credit->asked_ms = clock_mono_ms();
    return outlook;
}

/* Have the shards free space until `spare` bytes are free above the floor, or
 * until they can free no more. `*room` has fresh figures before and afterwards.
 * Returns the time of the last progress, or 0 if there was none. */
static int64_t reclaim(const struct log_env *env,
                       uint64_t spare,
                       struct file_room *room)
{
    struct write_credit *credit = credit_of(env);
    struct file_meta *meta = env->meta;
    int64_t start_ms = clock_mono_ms();
    int64_t patient_ms =
        start_ms < credit->patient_until_ms ? start_ms + PATIENCE_MS : 0;
    struct backoff backoff = { .deadline_ms = start_ms + WAIT_MS_MAX,
                               .pause_ms = POLL_MS_MIN,
                               .pause_ms_max = POLL_MS_MAX };
    enum file_outlook outlook = OUTLOOK_NONE;
    uint64_t most = room->available;
    int64_t progress_ms = 0;

    while (spare_of(env, room) < spare) {
        int64_t now_ms;

        if (outlook != OUTLOOK_CLEANING ||
            clock_mono_ms() >= credit->asked_ms + CLEANING_MS) {
            (void)log_discard_send(env->discard, meta);
            outlook = ask(env,
                          floor_of(env, room) + spare - room->available +
                              MIN(spare, room->object_size),
                          room);
        }
        now_ms = clock_mono_ms();
        if (outlook == OUTLOOK_CLEANING) {
            progress_ms = now_ms;
            write_outage_forget_full(env->objio, env->policy.disk_class);
        } else if ((outlook == OUTLOOK_NONE ||
                    now_ms >= MAX(start_ms, progress_ms) + GARBAGE_MS) &&
                   (room->working_size == 0 || now_ms >= patient_ms)) {
            break;
        }
        if (backoff_wait(&backoff) != 0) {
            break;
        }
        /* After a failure the figures stay, and the shards end the wait. */
        (void)meta->measure_room(meta, &env->policy, room);
        if (room->available >= most + STEP_SIZE / 2) {
            most = room->available;
            progress_ms = clock_mono_ms();
        }
    }
    if (spare_of(env, room) < spare) {
        credit->patient_until_ms = 0;
    } else if (progress_ms != 0) {
        credit->patient_until_ms = progress_ms + WAIT_MS_MAX;
    }
    return progress_ms;
}

/* The size of the next credit. `*room` has fresh figures. */
static uint64_t obtain(const struct log_env *env,
                       struct file_room *room,
                       void (*commit)(void *context),
                       void *context)
{
    const struct write_credit *credit = credit_of(env);
    struct file_meta *meta = env->meta;
    uint64_t least = MAX(room->object_size / CREDIT_PART, CREDIT_MIN);
    uint64_t unstored = write_memory_used(env->memory);
    uint64_t spare;

    /* Objects from other writers may have the greatest size. */
    if (room->available < MIN(room->total / 4, 4 * (uint64_t)OBJECT_SIZE_MAX)) {
        room->working_size = credit->working_size;
        if (clock_mono_ms() >= credit->asked_ms + ASK_MS) {
            (void)ask(env, 0, room);
        }
    }
    spare = spare_of(env, room) - MIN(spare_of(env, room), unstored);
    if (spare < least) {
        commit(context);
        (void)meta->measure_room(meta, &env->policy, room);
        (void)reclaim(env, MAX(room->object_size / 2, STEP_SIZE), room);
        spare = spare_of(env, room);
    }
    if (spare >= least ||
        (room->working_size > 0 && room->available >= STEP_SIZE)) {
        return MAX(spare / CREDIT_PART, least);
    }
    /* The live data fills the cluster, or one node is full and is skipped. */
    return room->available >= STEP_SIZE
               ? MIN(room->available / 2, room->object_size)
               : MAX(room->object_size, BLIND_SIZE);
}

static bool is_covered(const struct write_credit *credit, uint64_t used)
{
    uint64_t size = credit->size;

    if (used <= BLIND_SIZE) {
        return size == 0 || used <= size;
    }
    return used <= size && clock_mono_ms() < credit->until_ms;
}

void write_room_admit(const struct log_env *env,
                      size_t length,
                      void (*commit)(void *context),
                      void *context)
{
    struct write_credit *credit = can_measure(env) ? credit_of(env) : nullptr;
    struct file_room room = { 0 };
    int64_t start_ms;
    int64_t took_ms;
    int rc;

    if (credit == nullptr || is_covered(credit, credit->used += length)) {
        return;
    }
    LOCK_GUARD(&env->room->credit_lock);
    if (is_covered(credit, credit->used += length)) {
        return; /* another thread has renewed it */
    }
    start_ms = clock_mono_ms();
    rc = env->meta->measure_room(env->meta, &env->policy, &room);
    took_ms = clock_mono_ms() - start_ms;
    if (rc == 0) {
        credit->object_size = room.object_size;
        credit->size = obtain(env, &room, commit, context);
    } else if (credit->size == 0) {
        credit->size = OBJECT_SIZE_MAX;
    }
    credit->until_ms = clock_mono_ms() + CREDIT_MS + CREDIT_QUERIES * took_ms;
    credit->used = length;
}

/* ----------------------------------------------------------------- refusals */

/* A narrower code takes more space, so it is the last resort. */
static bool is_refusal(const struct log_env *env, int rc)
{
    return rc == -ENOSPC ||
           (rc == -ERR_TOO_WIDE &&
            write_outage_has_full(env->objio, env->policy.disk_class));
}

/* The wait for an unreachable shard goes on after this pause. */
static void pause_for_shard(void)
{
    static struct log_limit limit;
    struct backoff backoff = backoff_until(INT64_MAX, ASK_MS);
    uint64_t n_dropped;
    int rc = backoff_wait(&backoff);

    assert(rc == 0);
    if (log_limit_allow(&limit, LOG_PERIOD_MS, &n_dropped)) {
        log_warn("the nodes are full, and no space can be freed while a "
                 "metadata shard is unreachable; see 'gabion status'");
    }
}

/* Wait for room in the class of `env`, and record the verdict. */
static void renew_verdict_locked(const struct log_env *env, bool may_trust)
{
    struct write_credit *credit = credit_of(env);
    int64_t began_ms = clock_mono_ms();
    struct file_room room = { 0 };

    credit->until_ms = 0;
    if (env->meta->measure_room(env->meta, &env->policy, &room) == 0 &&
        reclaim(env, STEP_SIZE, &room) != 0) {
        credit->verdict = VERDICT_FREED;
    } else if (may_trust && room.available >= env->stripe_length) {
        credit->verdict = VERDICT_REPORTED;
    } else if (room.timeout_ms != 0) {
        credit->verdict = VERDICT_UNKNOWN;
        pause_for_shard();
    } else {
        credit->verdict = VERDICT_FULL;
    }
    credit->timeout_ms = room.timeout_ms;
    credit->verdict_ms = clock_mono_ms();
    if (credit->verdict >= VERDICT_REPORTED) {
        write_outage_forget_full(env->objio, env->policy.disk_class);
    } else if (credit->verdict == VERDICT_FULL &&
               credit->verdict_ms - began_ms >= FULL_MS) {
        credit->verdict_ms += FULL_MS;
    }
}

static enum write_verdict await_tier_locked(const struct log_env *env,
                                            const struct write_attempts *tried)
{
    const struct write_credit *credit = credit_of(env);
    bool may_trust = tried->n_unsure < RETRIES_MAX;

    if (tried->last_ms >= credit->verdict_ms ||
        (credit->verdict == VERDICT_REPORTED && !may_trust)) {
        renew_verdict_locked(env, may_trust);
    }
    return credit->verdict;
}

/* The other tier, if there is one on other disks. */
static const struct log_env *other_of(const struct log_env *env)
{
    const struct log_env *other = env->other_tier;

    return other != nullptr &&
                   other->policy.disk_class != env->policy.disk_class
               ? other
               : nullptr;
}

/* If the other tier has the nodes and the room for `size` bytes, turn to it. */
static bool change_tier(const struct log_env *env,
                        uint64_t size,
                        bool keeps_floor)
{
    const struct log_env *other = other_of(env);
    struct file_room room = { 0 };

    if (other == nullptr ||
        env->meta->measure_room(env->meta, &other->policy, &room) != 0 ||
        (keeps_floor ? spare_of(other, &room) : room.available) <
            MAX(size, other->stripe_length)) {
        return false;
    }
    write_outage_forget_full(env->objio, other->policy.disk_class);
    if (write_outage_effect(env->objio, &other->policy, nullptr) ==
        OUTAGE_BLOCKS) {
        return false;
    }
    if (other->policy.is_spilled) {
        credit_of(env)->spilled_ms = clock_mono_ms();
    }
    return true;
}

/* A spilled object that finds no room returns to the hot tier in any case, so
 * only that one waits for both. */
static int await_tiers(const struct log_env *env,
                       int rc,
                       struct write_attempts *attempts)
{
    const struct log_env *cold =
        env->policy.is_spilled ? nullptr : other_of(env);
    enum write_verdict verdict;
    int64_t timeout_ms;

    LOCK_GUARD(&env->room->refusal_lock);
    verdict = await_tier_locked(env, attempts);
    timeout_ms = credit_of(env)->timeout_ms;
    if (verdict < VERDICT_REPORTED && cold != nullptr) {
        enum write_verdict of_cold = await_tier_locked(cold, attempts);

        if (change_tier(env, attempts->size, false)) {
            return -ERR_TOO_WIDE;
        }
        verdict = of_cold != VERDICT_REPORTED ? MAX(verdict, of_cold) : verdict;
        timeout_ms = MAX(timeout_ms, credit_of(cold)->timeout_ms);
    }
    attempts->n_unsure =
        verdict == VERDICT_REPORTED ? attempts->n_unsure + 1 : 0;
    if (verdict == VERDICT_UNKNOWN && rc == -ENOSPC) {
        return clock_mono_ms() - attempts->first_ms < timeout_ms ? 0
                                                                 : -ETIMEDOUT;
    }
    return verdict >= VERDICT_REPORTED ? 0 : rc;
}

int write_room_await(const struct log_env *env,
                     int rc,
                     struct write_attempts *attempts)
{
    assert(rc < 0 && attempts->first_ms <= attempts->last_ms);
    if (!can_measure(env) || !is_refusal(env, rc)) {
        return rc;
    }
    return change_tier(env, attempts->size, true)
               ? -ERR_TOO_WIDE
               : await_tiers(env, rc, attempts);
}

bool write_room_has_spilled(const struct log_env *env, int64_t since_ms)
{
    const struct log_env *other = other_of(env);

    return other != nullptr &&
           credit_of(env->policy.is_spilled ? other : env)->spilled_ms >=
               MAX(since_ms, 1);
}

bool write_room_spills(const struct log_env *env)
{
    return env->other_tier != nullptr &&
           write_room_has_spilled(env, clock_mono_ms() - SPILL_MS);
}

int write_room_make(const struct log_env *env, uint64_t size)
{
    int64_t start_ms = clock_mono_ms();
    struct file_room room = { 0 };

    while (can_measure(env) &&
           env->meta->measure_room(env->meta, &env->policy, &room) == 0 &&
           size < room.total) {
        room.timeout_ms = 0;
        (void)reclaim(env, size, &room);
        if (room.available >= size || room.timeout_ms == 0) {
            break;
        }
        pause_for_shard();
        if (clock_mono_ms() - start_ms >= room.timeout_ms) {
            return -ETIMEDOUT;
        }
    }
    return 0;
}

bool write_room_is_short(const struct log_env *env)
{
    uint32_t down[PLACEMENT_WIDTH_MAX];

    if (write_outage_list_awaited(env->objio, down) > 0) {
        return false;
    }
    if (env->room != nullptr) {
        if (pthread_mutex_trylock(&env->room->refusal_lock) != 0) {
            return true;
        }
        (void)pthread_mutex_unlock(&env->room->refusal_lock);
    }
    return write_outage_has_full(env->objio, env->policy.disk_class);
}

uint64_t write_room_object_size(const struct log_env *env)
{
    uint64_t size = can_measure(env) ? credit_of(env)->object_size : 0;

    return size > 0 ? size : OBJECT_SIZE_MAX;
}
