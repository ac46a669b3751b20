#include "client/data/write_room.h"

#include <stdatomic.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"

#include "client/data/file_types.h"
#include "client/data/stripe_log.h"

/* A credit is this part of the spare room, because other mounts take theirs. A
 * mount may always write CREDIT_MIN bytes between two queries. */
#define CREDIT_PART 4u
#define CREDIT_MIN  (UINT64_C(1) << 20)

/* A credit lasts this long, plus so many times the duration of its query. An
 * unresponsive node then delays few writes. */
#define CREDIT_MS      10000
#define CREDIT_QUERIES 100

/* A wait polls at these intervals, and lasts at most this long. */
#define POLL_MS_MIN 10
#define POLL_MS_MAX 160
#define WAIT_MS_MAX 60000

/* How long garbage may take to return as free space. */
#define GARBAGE_MS 1000

/* After a wait in vain, refusals are final for at least this long. */
#define FULL_MS 250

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

static struct write_credit *credit_of(const struct log_env *env)
{
    return env->room != NULL && env->meta->measure_room != NULL
               ? &env->room->credits[env->policy.disk_class]
               : NULL;
}

/* The room that writers leave: enough to empty any object, and for one more. */
static uint64_t floor_of(const struct file_room *room)
{
    return room->object_size + MAX(room->working_size, room->object_size);
}

static uint64_t spare_of(const struct file_room *room)
{
    return room->available - MIN(room->available, floor_of(room));
}

/* Have the shards free space until `spare` bytes are free above the floor, or
 * until they can free no more. `*room` has fresh figures before and afterwards.
 * Returns the time of the last progress, or 0 if there was none. */
static int64_t reclaim(const struct log_env *env,
                       uint64_t spare,
                       struct file_room *room)
{
    struct file_meta *meta = env->meta;
    int64_t start_ms = clock_mono_ms();
    struct backoff backoff = { .deadline_ms = start_ms + WAIT_MS_MAX,
                               .pause_ms = POLL_MS_MIN,
                               .pause_ms_max = POLL_MS_MAX };
    uint64_t most = room->available;
    int64_t progress_ms = 0;

    while (spare_of(room) < spare) {
        uint64_t wanted = floor_of(room) + 2 * spare - room->available;
        enum file_outlook outlook =
            meta->reclaim(meta, env->policy.disk_class, wanted, room);

        if (outlook == OUTLOOK_CLEANING) {
            progress_ms = clock_mono_ms();
        }
        if (outlook == OUTLOOK_NONE ||
            clock_mono_ms() >= MAX(start_ms, progress_ms) + GARBAGE_MS ||
            backoff_wait(&backoff) != 0 ||
            meta->measure_room(meta, &env->policy, room) != 0) {
            break;
        }
        if (room->available >= most + CREDIT_MIN / 2) {
            most = room->available;
            progress_ms = clock_mono_ms();
        }
    }
    return progress_ms;
}

/* The size of the next credit. `*room` has fresh figures. */
static uint64_t obtain(const struct log_env *env,
                       struct file_room *room,
                       void (*commit)(void *context),
                       void *context)
{
    struct file_meta *meta = env->meta;
    uint64_t unstored = write_memory_used(env->memory);
    uint64_t spare;

    /* Objects from other writers may have the greatest size. */
    if (room->available < MIN(room->total / 4, 4 * (uint64_t)OBJECT_SIZE_MAX)) {
        (void)meta->reclaim(meta, env->policy.disk_class, 0, room);
    }
    spare = spare_of(room) - MIN(spare_of(room), unstored);
    if (spare < room->object_size / 2) {
        commit(context);
        if (meta->measure_room(meta, &env->policy, room) == 0) {
            (void)reclaim(env, room->object_size / 2, room);
        }
        spare = spare_of(room);
    }
    if (spare >= room->object_size / 2) {
        return MAX(spare / CREDIT_PART, MIN(spare, room->object_size));
    }
    /* The live data fills the cluster, or one node is full and is skipped. */
    return room->available >= CREDIT_MIN
               ? MIN(room->available / 2, room->object_size)
               : room->object_size;
}

static bool is_covered(const struct write_credit *credit, uint64_t used)
{
    return used <= CREDIT_MIN ||
           (used <= credit->size && clock_mono_ms() < credit->until_ms);
}

void write_room_admit(const struct log_env *env,
                      size_t length,
                      void (*commit)(void *context),
                      void *context)
{
    struct write_credit *credit = credit_of(env);
    struct file_room room = { 0 };
    int64_t start_ms;
    int64_t took_ms;
    int rc;

    if (credit == NULL || is_covered(credit, credit->used += length)) {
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
    }
    credit->size =
        rc == 0 ? obtain(env, &room, commit, context) : OBJECT_SIZE_MAX;
    credit->until_ms = clock_mono_ms() + CREDIT_MS + CREDIT_QUERIES * took_ms;
    credit->used = length;
}

bool write_room_await(const struct log_env *env,
                      int64_t start_ms,
                      bool is_first)
{
    struct write_credit *credit = credit_of(env);
    struct file_room room = { 0 };
    int64_t began_ms;
    int64_t now_ms;

    if (credit == NULL) {
        return false;
    }
    LOCK_GUARD(&env->room->refusal_lock);
    began_ms = clock_mono_ms();
    if (began_ms < credit->full_until_ms) {
        return false;
    }
    if (credit->freed_ms > start_ms && is_first) {
        return true; /* another thread has waited meanwhile */
    }
    credit->until_ms = 0;
    if (env->meta->measure_room(env->meta, &env->policy, &room) == 0 &&
        (reclaim(env, CREDIT_MIN, &room) != 0 ||
         (is_first && room.available >= env->stripe_length))) {
        credit->freed_ms = clock_mono_ms();
        return true;
    }
    now_ms = clock_mono_ms();
    credit->full_until_ms =
        now_ms + FULL_MS + 2 * MIN(now_ms - began_ms, GARBAGE_MS);
    return false;
}

uint64_t write_room_object_size(const struct log_env *env)
{
    const struct write_credit *credit = credit_of(env);
    uint64_t size = credit != NULL ? credit->object_size : 0;

    return size > 0 ? size : OBJECT_SIZE_MAX;
}
