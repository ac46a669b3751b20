/* Keeps a mount from using up the room that the cleaner needs, so that ENOSPC
 * means that the live data does not fit (docs/design/repair.md#cleaning).
 *
 * Writes draw on a *credit*, a part of the room that the nodes have last
 * reported. If there is too little for a new credit, the writer commits what it
 * has written, which may turn older data into dead bytes, and waits while the
 * shards free those. If they cannot, it goes on until the nodes refuse it.
 *
 * A refusal is final only if neither tier of the policy has room or can get
 * some, and all shards have replied.
 *
 * Thread-safe. Times are those of clock_mono_ms(). */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/disk_class.h"

#include "client/ledger/handover_marks.h"

struct log_env;

/* How a wait for room has ended, from the worst to the best. */
enum write_verdict {
    VERDICT_FULL,
    VERDICT_UNKNOWN,  /* an unreachable shard may have dead bytes */
    VERDICT_REPORTED, /* the nodes report room, but none has been freed */
    VERDICT_FREED,
};

struct write_credit {
    _Atomic uint64_t size HINT;
    _Atomic uint64_t used HINT;
    _Atomic int64_t until_ms HINT;     /* others may have taken the room then */
    _Atomic uint64_t object_size HINT; /* 0: unknown */
    _Atomic int64_t spilled_ms HINT;   /* a stripe has left for the cold tier */
    _Atomic int64_t asked_ms HINT;     /* the last reply of the shards */
    _Atomic uint64_t working_size HINT;    /* of that reply */
    _Atomic int64_t patient_until_ms HINT; /* see PATIENCE_MS */

    /* Of the last wait after a refusal, and guarded by refusal_lock. Attempts
     * that have begun before `verdict_ms` get no wait of their own. */
    enum write_verdict verdict HINT;
    int64_t verdict_ms HINT;
    int64_t timeout_ms HINT; /* as in struct file_room */
};

/* All members are private. */
struct write_room {
    pthread_mutex_t credit_lock;  /* held to renew a credit, and so to commit */
    pthread_mutex_t refusal_lock; /* held to wait after a refusal */
    struct write_credit credits[DISK_CLASSES] HINT;
};

void write_room_init(struct write_room *room);
void write_room_close(struct write_room *room);

/* Call it before `length` bytes are written with `env`, and hold no lock of a
 * file. It may call `commit`, and wait for up to a minute. */
void write_room_admit(const struct log_env *env,
                      size_t length,
                      void (*commit)(void *context),
                      void *context);

/* The attempts to store one stripe. */
struct write_attempts {
    int64_t first_ms;  /* when the writer began to wait for it */
    int64_t last_ms;   /* when the last one began */
    uint64_t size;     /* of its object so far */
    unsigned n_unsure; /* private, at first 0: retries with nothing freed */
};

/* The last attempt has failed with `rc`. If full nodes have refused it or
 * demand a narrower code, wait while the shards free space. Returns 0 if the
 * caller is to try again.
 * Errors: `rc`; -ERR_TOO_WIDE log_env_fit() now leads to the other tier;
 * -ETIMEDOUT a shard that may free space stays unreachable */
MUST_CHECK int write_room_await(const struct log_env *env,
                                int rc,
                                struct write_attempts *attempts);

/* Whether new objects of the hot tier `env` belong in the cold one, because a
 * stripe has just found room only there. */
bool write_room_spills(const struct log_env *env);

/* Whether that has happened since `since_ms`. `env` may be either tier. */
bool write_room_has_spilled(const struct log_env *env, int64_t since_ms);

/* Wait while the shards free space, until `size` bytes are free above the room
 * that writers leave, for up to a minute, and longer for an unreachable shard.
 * Errors: -ETIMEDOUT as for write_room_await() */
MUST_CHECK int write_room_make(const struct log_env *env, uint64_t size);

/* Whether puts wait, or have failed, because nodes are full while none is known
 * to be down. For the log. */
bool write_room_is_short(const struct log_env *env);

/* The size at which an object should end. */
uint64_t write_room_object_size(const struct log_env *env);
