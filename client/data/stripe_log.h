/* Objects being written, and the log that appends a file's data to them.
 *
 * Appended data is assigned a location (object, offset) immediately and copied
 * to a stripe buffer. A full stripe is queued to the I/O threads and stored
 * while the writer continues. Its data stays in memory at least until it is
 * durable, so it can be stored again if the nodes lose it (W7). An object of up
 * to LOG_KEPT_MAX bytes stays until it is committed, unless memory is scarce.
 *
 *   FILLING ──full──────────▶ QUEUED ──▶ STORED
 *      └─seal─▶ READY ─push──▶  ▲ └────▶ FAILED ──push again──▶ QUEUED
 *
 * The owner of a log (a file) serializes append, overwrite and seal calls with
 * its own lock. The other functions are thread-safe. */
#pragma once

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "common/object/objio.h"

#include "client/data/io_window.h"
#include "client/data/log_outage.h"
#include "client/data/source.h"
#include "client/data/write_memory.h"
#include "client/data/write_room.h"

struct file_meta;
struct log_discard;
struct narrow_env;

constexpr uint64_t LOG_KEPT_MAX = (uint64_t)4 << 20;

/* How long a call waits for the nodes. */
enum log_wait {
    LOG_WAIT_FULL,  /* until the mount's timeout */
    LOG_WAIT_BRIEF, /* until the wait stalls (log_outage.h): -ETIMEDOUT */
};

/* State shared by all logs of a mount that use the same policy. */
struct log_env {
    struct objio *objio REBUILT;         /* borrowed */
    struct file_meta *meta REBUILT;      /* borrowed: allocates object ids */
    struct io_window *window REBUILT;    /* borrowed */
    struct write_memory *memory REBUILT; /* borrowed */
    struct log_outage *outage REBUILT;   /* borrowed */
    struct write_room *room REBUILT;     /* borrowed */
    struct log_discard *discard REBUILT; /* borrowed */
    struct objio_policy policy REBUILT;  /* of new objects */
    size_t stripe_length REBUILT;        /* data bytes of a full stripe */
    size_t stripe_buf_size REBUILT;      /* with parity */
    uint64_t object_size_max REBUILT;    /* whole stripes */
    bool is_large REBUILT; /* its blocks are enlarged for streams */
    /* See log_env.h. Borrowed: the mount's list of narrow envs, and for one of
     * those the env that it stands in for. */
    struct narrow_env *_Atomic *narrow REBUILT;
    const struct log_env *wide REBUILT;
    /* Borrowed; NULL without tiers. The cold one's policy `is_spilled`. */
    const struct log_env *other_tier REBUILT;
};

/* How long stored stripes stay in memory. */
enum log_keeping {
    LOG_WHOLE,   /* until they are durable; none has left yet */
    LOG_PARTIAL, /* until they are durable; some may have left */
    LOG_PINNED,  /* until the object is committed */
    LOG_UNKEPT,  /* not at all: it is committed, or its bytes are elsewhere */
};

struct log_object {
    struct source source REBUILT;      /* its refs are the object's */
    const struct log_env *env REBUILT; /* borrowed until synced */
    _Atomic bool is_synced REBUILT;    /* all that is stored is durable */
    _Atomic bool committed REBUILT; /* set by the flush: the shard knows it */
    /* It can be committed only as a copy (log_copy_get()): its last sync has
     * failed, or the flush has found that the shard refuses its id. */
    _Atomic bool needs_copy TRANSIENT;
    /* Too few nodes of its tier can take its code. It also `needs_copy`, and
     * its stripes are no longer sent. */
    _Atomic bool is_too_wide TRANSIENT;
    _Atomic bool is_reserved TRANSIENT; /* see log_object_use_set_aside() */
    bool was_named TRANSIENT; /* by a commit, whatever became of that */
    /* Borrowed, or NULL: full stripes are in its journal. */
    struct ledger *ledger TRANSIENT;
    uint32_t tag TRANSIENT;            /* for the flushing thread */
    struct log_object *copy TRANSIENT; /* counted, or NULL; for the flush */

    /* Private to the files that include log_impl.h. */
    pthread_mutex_t sync_lock; /* one sync at a time; before `lock` */
    pthread_mutex_t lock;      /* guards all below */
    pthread_cond_t stored;     /* a stripe is no longer QUEUED */
    struct object_writer *writer REBUILT; /* owned; NULL once synced */
    struct stripe **stripes TRANSIENT;    /* owned, each owned */
    size_t n_stripes TRANSIENT;           /* the last ones may be empty */
    uint64_t size REBUILT;                /* bytes appended */
    size_t n_queued TRANSIENT;            /* stripes QUEUED */
    size_t n_unstored TRANSIENT;          /* stripes not STORED */
    enum log_keeping keeping TRANSIENT;
    _Atomic int *put_error TRANSIENT; /* see log_object_new() */
    _Atomic int64_t refused_ms HINT;  /* of the last ENOSPC, or 0 */
};

/* ---------------------------------------------------------------- objects */

/* A new id for files of `pool`, with the class of the policy. */
struct object_id log_object_new_id(const struct log_env *env, uint32_t pool);

/* Create an object with a new id for files of `pool`. `*put_error`, unless
 * NULL, receives the error when a stripe could not be stored. It must stay
 * valid while stripes are in flight, or until log_object_retire(). The caller
 * owns a reference to the object's source. Errors: those of
 * object_writer_new(); -ENOMEM */
MUST_CHECK int log_object_new(const struct log_env *env,
                              uint32_t pool,
                              _Atomic int *put_error,
                              struct log_object **ret_object);

/* As log_object_new(), for bytes that other objects keep until this one is
 * durable. Its stripes leave the memory as soon as they are stored. */
MUST_CHECK int log_object_new_unkept(const struct log_env *env,
                                     uint32_t pool,
                                     struct log_object **ret_object);

struct log_object *log_object_ref(struct log_object *object);
void log_object_unref(struct log_object *object);

/* Append data, exceeding the memory limit if necessary. `*ret_offset` receives
 * its offset in the object. The object must have room. Errors: -ENOMEM */
MUST_CHECK int log_object_append(struct log_object *object,
                                 const uint8_t *data,
                                 size_t length,
                                 uint64_t *ret_offset);

/* As object_writer_use_set_aside(), also for the object's copies. The object
 * must not be synced yet. */
void log_object_use_set_aside(struct log_object *object);

uint64_t log_object_size(struct log_object *object);

/* End appends to the object. A short last stripe is not sent until
 * log_object_push(). */
void log_object_seal(struct log_object *object);

/* Queue every complete stripe of the object that is neither stored nor in
 * flight. With `help`, the calling thread stores one stripe itself, which
 * avoids a thread handoff when there is only one. */
void log_object_push(struct log_object *object, bool help);

/* Wait until no stripe of the object is in flight. Returns 0 if all pushed
 * stripes are stored or the object `is_too_wide`, otherwise the error of a
 * failed stripe. */
MUST_CHECK int log_object_wait(struct log_object *object, enum log_wait wait);

/* Whether the sealed object is a single short stripe that was never sent. If
 * so, `*ret_data` points to its data, which may be stored elsewhere instead. */
bool log_object_is_short(struct log_object *object,
                         const uint8_t **ret_data,
                         size_t *ret_length);

/* Whether any stripe of the object has been queued for the nodes. */
bool log_object_was_sent(struct log_object *object);

/* Make the object durable; repeating the call costs nothing. All its stripes
 * must be stored, unless it `is_too_wide`. Errors: those of
 * object_writer_sync(), with -EIO for an object that is too wide, or that has
 * needed a waiver (write_quorum.h) that has ended */
MUST_CHECK int log_object_sync(struct log_object *object, enum log_wait wait);

/* Free the memory of the stripes that were stored before `mark` was taken
 * (objio_mark()), by making them durable. Appends may continue meanwhile. Does
 * nothing if the object is pinned, or is being synced. After an error, the
 * stripes that are not durable stay.
 * Errors: those of object_writer_sync_before() */
MUST_CHECK int log_object_shed(struct log_object *object, uint64_t mark);

/* Make a durable copy of a sealed object that has no stripe in flight, in the
 * code of log_env_fit(env), for the files of `pool` (common/object_id.h). The
 * object owns the copy, and the next call continues with it, so retries take no
 * more space.
 *
 * Errors: -ENODATA  Too many blocks of the object are lost to read it.
 *         Those of objio_read(), log_object_wait() and log_object_sync(). */
MUST_CHECK int log_copy_get(struct log_object *object,
                            const struct log_env *env,
                            uint32_t pool,
                            enum log_wait wait,
                            struct log_object **ret_copy);

/* Keep an object of up to LOG_KEPT_MAX bytes in memory until
 * log_object_retire(). Returns false if some have been released. */
bool log_object_pin(struct log_object *object);

/* Call when the object has been committed or given up. Stops storing it, and
 * releases the bytes of a committed object. Does not wait. */
void log_object_retire(struct log_object *object);

/* Get the object's current description, as needed to read it. Returns false if
 * the object is not committed; data read from it must then not be cached. */
bool log_object_info(struct log_object *object, struct object_info *ret_info);

/* Locate the start of the range of `length` bytes at `offset`. If the first
 * `*ret_length` bytes are in memory, `*ret_data` points to them and `*ret_buf`
 * is a new reference to their buffer. If they must be read from the nodes,
 * `*ret_buf` is NULL. Data in a stripe that is still filling may only be
 * accessed under the owner's lock. */
void log_object_locate(struct log_object *object,
                       uint64_t offset,
                       size_t length,
                       struct buf **ret_buf,
                       const uint8_t **ret_data,
                       size_t *ret_length);

/* -------------------------------------------------------------------- log */

struct stripe_log {
    const struct log_env *env TRANSIENT; /* borrowed */
    uint32_t pool TRANSIENT;             /* of the file */
    _Atomic int *put_error TRANSIENT;    /* see log_object_new() */
    /* Counted: receives appends; may be NULL. */
    struct log_object *current TRANSIENT;
    /* Counted: follows current; may be NULL. */
    struct log_object *next TRANSIENT;
    uint64_t size TRANSIENT; /* bytes appended since stripe_log_seal() */
    uint64_t previous_size TRANSIENT; /* the same, at that call */
    uint64_t stream TRANSIENT;        /* see object_writer_join_stream() */
    bool is_counted TRANSIENT;        /* by write_memory_add_stream() */
    uint64_t stray_size TRANSIENT;    /* see stripe_log_classify() */
};

/* The location of appended data. */
struct log_range {
    struct log_object *object; /* borrowed */
    uint64_t offset;
    size_t length;
};

/* Whether appending `length` bytes would begin an object. */
bool stripe_log_is_at_boundary(const struct stripe_log *log, size_t length);

/* Use `env` from now on, sealing an open object that has another. Returns
 * false, and changes nothing, if `env` is large and memory allows no more such
 * logs. */
bool stripe_log_switch(struct stripe_log *log, const struct log_env *env);

/* Announce a write of `length` bytes, of which `reserved` fill a reservation.
 * Such bytes are not refused with others, nor do others take what is set aside:
 * the open object is sealed before it has many of both kinds. */
void stripe_log_classify(struct stripe_log *log,
                         size_t length,
                         size_t reserved);

/* After stripe_log_reserve(): log_object_use_set_aside() for the objects that
 * get the bytes. */
void stripe_log_use_set_aside(struct stripe_log *log);

/* Reserve space so that appends of `length` bytes, at most object_size_max,
 * cannot fail.
 * Errors: -EAGAIN memory limit reached; -ENOMEM; those of log_object_new() */
MUST_CHECK int stripe_log_reserve(struct stripe_log *log, size_t length);

/* Append into reserved space, as many bytes as fit into one object. */
void stripe_log_append(struct stripe_log *log,
                       const uint8_t *data,
                       size_t length,
                       struct log_range *ret_range);

/* Overwrite a range in place if it is entirely within the stripe being filled,
 * and that is not in the journal. Returns whether it was overwritten. */
bool stripe_log_overwrite(struct stripe_log *log,
                          const struct source *source,
                          uint64_t offset,
                          const uint8_t *data,
                          size_t length);

/* End the open object, and send its rest, if it has the size of
 * write_room_object_size(). */
void stripe_log_limit(struct stripe_log *log);

/* Seal the open object; later appends go to a new one. */
void stripe_log_seal(struct stripe_log *log);
