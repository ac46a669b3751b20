/* Declarations private to the files that implement objio.h. */
#pragma once

#include <pthread.h>

#include "common/object/frame_cache.h"
#include "common/object/get_merger.h"
#include "common/object/objio.h"
#include "common/object/recent_syncs.h"
#include "common/object/write_outage.h"

/* Initial and maximum backoff before failed nodes are retried. */
constexpr int RETRY_MS_MIN = 20;
constexpr int RETRY_MS_MAX = 1000;

/* A placement with its layout fingerprint. */
struct objio_place {
    struct placement *placement; /* holds a reference */
    uint64_t layout;             /* see objio_set_placement() */
};

constexpr unsigned OBJIO_UNLISTED_MAX = 32;

struct objio {
    struct objio_config config; /* except the fields in `place` */
    struct get_merger *merger;  /* owned */
    pthread_mutex_t place_lock; /* guards place and table_deadline_ms */
    pthread_cond_t place_changed;
    struct objio_place place;
    int64_t table_deadline_ms; /* 0: no writer has missed a table in `place` */
    pthread_mutex_t lock;      /* held while a codec is made */
    /* Codecs by k and m, owned, NULL until first used. Atomic; never changed
     * once set. */
    struct ec *codecs[EC_K_MAX + 1][EC_M_MAX + 1];
    struct objio_stats stats;    /* each atomic */
    uint32_t n_waiting;          /* atomic: see objio_lacks_nodes() */
    bool is_throttled;           /* atomic: see objio_set_throttled() */
    _Atomic bool is_waived;      /* see write_quorum_waive() */
    _Atomic bool may_narrow;     /* see write_outage_allow_narrowing() */
    bool ignores_full;           /* see write_outage_ignore_full() */
    pthread_mutex_t outage_lock; /* guards outages; before place_lock */
    struct write_outage outages[DISK_CLASSES];
    /* Moving averages of how long healthy stripe reads take, atomic: of at most
     * SMALL_READ_MAX bytes, and of more. */
    uint64_t latency_us[2];
    /* When a node last delivered for a large read, by id modulo 64. Atomic */
    int64_t delivered_ms[64];
    /* A ring of the last nodes that had a block without being on its list. */
    _Atomic uint32_t unlisted[OBJIO_UNLISTED_MAX];
    _Atomic uint32_t n_unlisted; /* ever added */
    struct recent_syncs syncs;
    struct frame_cache frame_cache;
    struct decompressor_pool decompressors;
};

/* The codec for k + m blocks, made on first use; borrowed from the objio.
 * Errors: -EINVAL, -ENOMEM */
MUST_CHECK int objio_codec(struct objio *objio,
                           uint32_t k,
                           uint32_t m,
                           const struct ec **ret_codec);

/* Return the current placement with a reference, which the caller releases. */
struct objio_place objio_take_place(struct objio *objio);

/* Wait a few seconds for a placement that has the table of the class. A policy
 * can arrive before the map that admits it. */
void objio_await_table(struct objio *objio, uint32_t disk_class);

/* Set the op's node to the assigned one. Returns whether that is up. */
bool objio_assign_node(struct objio *objio, struct block_op *op);

/* As objio_read(), for a valid range of a valid, uncompressed object. Unless
 * `ret_block_size` is NULL, it receives the real size of a block that was
 * read. */
MUST_CHECK int object_read_uncompressed(struct objio *objio,
                                        const struct object_info *object,
                                        uint64_t offset,
                                        size_t length,
                                        uint8_t *target,
                                        uint32_t *ret_block_size);

/* Add one to a counter of the objio's stats. */
#define OBJIO_COUNT(objio, counter) \
    ((void)__atomic_fetch_add(&(objio)->stats.counter, 1, __ATOMIC_RELAXED))

/* Whether `rc` is transient, so that a retry on the same node may succeed. */
bool objio_is_transient(int rc);

/* Double a backoff, up to RETRY_MS_MAX. */
int64_t objio_next_backoff(int64_t pause_ms);

static inline uint32_t count_bits(uint32_t mask)
{
    return (uint32_t)__builtin_popcount(mask);
}

static inline uint32_t bit_mask(uint32_t n)
{
    return n >= 32 ? UINT32_MAX : (1u << n) - 1;
}

static inline int64_t earlier(int64_t a_ms, int64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}
