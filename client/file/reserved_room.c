#include "client/file/reserved_room.h"

#include <assert.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/object/policy.h"

#include "client/file/file_store.h"

/* Less room than for this many objects is short, or this part of the total. */
constexpr unsigned SHORT_OBJECTS = 8;
constexpr unsigned SHORT_PART = 4;

/* Data that is not stored yet may take this many times its size. */
constexpr unsigned UNSTORED_FACTOR = 2;

/* Inline data takes up to ten times its size, and other mounts write too. */
constexpr unsigned CREDIT_PART = 32;

/* A measurement lasts while others could fill the room at this rate, within
 * limits, and for this many times the duration of its query. */
constexpr uint64_t FILL_PER_MS = UINT64_C(1) << 20;
constexpr unsigned LASTS_MS_MIN = 250;
constexpr unsigned LASTS_MS_MAX = 10000;
constexpr int LASTS_QUERIES = 100;

/* NULL when out of memory. */
static const struct log_env *cold_env(struct file_store *store, uint32_t policy)
{
    return file_store_env(store,
                          file_store_resolve(store, policy_cold(policy)));
}

static struct reserved_room *room_of(struct file_store *store,
                                     const struct log_env *env)
{
    assert(env->policy.disk_class < DISK_CLASSES);
    return &store->reserved_rooms[env->policy.disk_class];
}

/* A tier that does not reply is not short, so the hot one takes the data. */
static void measure(struct reserved_room *state, const struct log_env *env)
{
    struct file_room room = { 0 };
    int64_t start_ms = clock_mono_ms();
    int rc = env->meta->measure_room(env->meta, &env->policy, &room);
    int64_t now_ms = clock_mono_ms();
    uint64_t least =
        MIN(SHORT_OBJECTS * room.object_size, room.total / SHORT_PART) +
        UNSTORED_FACTOR * write_memory_used(env->memory);
    uint64_t lasts_ms =
        MIN(MAX(room.available / FILL_PER_MS, LASTS_MS_MIN), LASTS_MS_MAX);

    state->is_short = rc == 0 && room.available < least;
    state->credit = rc == 0 && room.available >= least
                        ? (int64_t)(room.available / CREDIT_PART)
                        : INT64_MAX;
    state->until_ms =
        now_ms + (int64_t)lasts_ms + LASTS_QUERIES * (now_ms - start_ms);
}

void reserved_room_take(struct file_store *store,
                        uint32_t policy,
                        size_t length)
{
    const struct log_env *env = cold_env(store, policy);

    if (env != nullptr && env->meta->measure_room != nullptr) {
        struct reserved_room *state = room_of(store, env);

        if ((state->credit -= (int64_t)length) < 0 ||
            clock_mono_ms() >= state->until_ms) {
            measure(state, env);
        }
    }
}

bool reserved_room_is_short(struct file_store *store, uint32_t policy)
{
    const struct log_env *env = cold_env(store, policy);

    return env != nullptr && room_of(store, env)->is_short;
}

uint32_t reserved_room_policy(struct file_store *store, uint32_t policy)
{
    return policy_has_tiers(policy) && reserved_room_is_short(store, policy)
               ? policy_cold(policy)
               : policy;
}
