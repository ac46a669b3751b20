/* Keeps a mount from using up the room that the cleaner needs, so that ENOSPC
 * means that the live data does not fit (docs/design/repair.md#cleaning).
 *
 * Writes draw on a *credit*, a part of the room that the nodes have last
 * reported. If there is too little for a new credit, the writer commits what it
 * has written, which may turn older data into dead bytes, and waits while the
 * shards free those. If they cannot, it goes on until the nodes refuse it.
 *
 * Thread-safe. Times are those of clock_mono_ms(). */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "common/object/disk_class.h"

#include "client/ledger/handover_marks.h"

struct log_env;

struct write_credit {
    _Atomic uint64_t size HINT;
    _Atomic uint64_t used HINT;
    _Atomic int64_t until_ms HINT;     /* others may have taken the room then */
    _Atomic uint64_t object_size HINT; /* 0: unknown */
    _Atomic int64_t freed_ms HINT; /* end of the last wait after a refusal */
    _Atomic int64_t full_until_ms HINT;    /* earlier attempts get no wait */
    _Atomic int64_t asked_ms HINT;         /* the last reply of the shards */
    _Atomic uint64_t working_size HINT;    /* of that reply */
    _Atomic int64_t patient_until_ms HINT; /* see PATIENCE_MS */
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

/* An attempt to store a stripe began at `start_ms`, and has returned `rc`. If
 * full nodes have refused it or demand a narrower code, wait while the shards
 * free space. Returns whether to try again. `n_retries` have preceded it; the
 * first few attempts are also repeated if there is room by now. */
bool write_room_await(const struct log_env *env,
                      int rc,
                      int64_t start_ms,
                      unsigned n_retries);

/* Wait while the shards free space, until `size` bytes are free above the room
 * that writers leave, for up to a minute. */
void write_room_make(const struct log_env *env, uint64_t size);

/* Whether puts wait, or have failed, because nodes are full while none is known
 * to be down. For the log. */
bool write_room_is_short(const struct log_env *env);

/* The size at which an object should end. */
uint64_t write_room_object_size(const struct log_env *env);
