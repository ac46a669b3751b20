#include "common/object/objio.h"

#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/object/objio_impl.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"

/* A small read waits at most this long for others to join it. */
constexpr int MERGE_HOLD_MS = 4;

/* All writers share this wait, because the table may have been removed. */
constexpr int TABLE_WAIT_MS = 10000;

bool object_is_valid(const struct object_info *object)
{
    return stripe_is_valid(object->k, object_unit(object)) &&
           object->m <= EC_M_MAX && object->size >= 1 &&
           object->size <= OBJECT_SIZE_MAX;
}

bool object_allows_block_size(const struct object_info *object,
                              uint32_t stripe,
                              uint32_t size)
{
    uint32_t length =
        stripe_length(object->size, object->k, object_unit(object), stripe);
    uint32_t usual = stripe_block_size(length, object->k);

    return size == usual || (object_is_compressed(object) && size < usual &&
                             size >= compression_head_size(length) &&
                             size % EC_BLOCK_ALIGN == 0);
}

int objio_new(const struct objio_config *config, struct objio **ret_objio)
{
    struct objio *objio = calloc(1, sizeof *objio);

    if (objio == nullptr ||
        get_merger_new(config->io, MERGE_HOLD_MS, &objio->merger) != 0) {
        free(objio);
        return -ENOMEM;
    }
    objio->config = *config;
    objio->config.placement = nullptr;
    objio->place.placement = placement_ref(config->placement);
    objio->place.layout = config->layout;
    (void)pthread_mutex_init(&objio->place_lock, nullptr);
    (void)pthread_mutex_init(&objio->lock, nullptr);
    (void)pthread_mutex_init(&objio->outage_lock, nullptr);
    clock_cond_init(&objio->place_changed);
    recent_syncs_init(&objio->syncs);
    frame_cache_init(&objio->frame_cache);
    *ret_objio = objio;
    return 0;
}

void objio_free(struct objio *objio)
{
    if (objio == nullptr) {
        return;
    }
    for (unsigned k = 0; k <= EC_K_MAX; k++) {
        for (unsigned m = 0; m <= EC_M_MAX; m++) {
            ec_free(objio->codecs[k][m]);
        }
    }
    (void)pthread_mutex_destroy(&objio->lock);
    (void)pthread_mutex_destroy(&objio->place_lock);
    (void)pthread_mutex_destroy(&objio->outage_lock);
    (void)pthread_cond_destroy(&objio->place_changed);
    placement_unref(objio->place.placement);
    get_merger_free(objio->merger);
    recent_syncs_close(&objio->syncs);
    frame_cache_close(&objio->frame_cache);
    decompressor_pool_close(&objio->decompressors);
    free(objio);
}

void objio_set_placement(struct objio *objio,
                         struct placement *placement,
                         uint64_t layout)
{
    struct placement *old;

    (void)pthread_mutex_lock(&objio->place_lock);
    old = objio->place.placement;
    objio->place.placement = placement_ref(placement);
    objio->place.layout = layout;
    objio->table_deadline_ms = 0;
    (void)pthread_cond_broadcast(&objio->place_changed);
    (void)pthread_mutex_unlock(&objio->place_lock);
    placement_unref(old);
}

void objio_set_throttled(struct objio *objio, bool is_throttled)
{
    __atomic_store_n(&objio->is_throttled, is_throttled, __ATOMIC_RELAXED);
}

struct objio_place objio_take_place(struct objio *objio)
{
    struct objio_place place;

    LOCK_GUARD(&objio->place_lock);
    place = objio->place;
    (void)placement_ref(place.placement);
    return place;
}

void objio_await_table(struct objio *objio, uint32_t disk_class)
{
    int64_t deadline_ms =
        clock_mono_ms() + earlier(TABLE_WAIT_MS, objio->config.timeout_ms);
    bool has_time = true;

    LOCK_GUARD(&objio->place_lock);
    while (has_time && placement_of_class(objio->place.placement, disk_class) ==
                           objio->place.placement) {
        if (objio->table_deadline_ms == 0) {
            objio->table_deadline_ms = deadline_ms;
        }
        has_time =
            clock_cond_wait(&objio->place_changed, &objio->place_lock,
                            earlier(deadline_ms, objio->table_deadline_ms));
    }
}

size_t objio_stripe_buf_size(const struct objio_policy *policy)
{
    return (size_t)(policy->k + policy->m) * policy->unit;
}

int objio_codec(struct objio *objio,
                uint32_t k,
                uint32_t m,
                const struct ec **ret_codec)
{
    struct ec **slot;
    struct ec *codec;
    int rc = 0;

    if (k > EC_K_MAX || m > EC_M_MAX) {
        return -EINVAL;
    }
    slot = &objio->codecs[k][m];
    codec = __atomic_load_n(slot, __ATOMIC_ACQUIRE);
    if (codec == nullptr) {
        (void)pthread_mutex_lock(&objio->lock);
        codec = *slot;
        if (codec == nullptr) {
            rc = ec_new(k, m, &codec);
        }
        if (rc == 0) {
            __atomic_store_n(slot, codec, __ATOMIC_RELEASE);
        }
        (void)pthread_mutex_unlock(&objio->lock);
    }
    if (rc == 0) {
        *ret_codec = codec;
    }
    return rc;
}

bool objio_is_transient(int rc)
{
    return rc == -EHOSTUNREACH || rc == -ETIMEDOUT || rc == -ECANCELED ||
           rc == -ESTALE || rc == -ENOMEM;
}

bool objio_must_retry(const struct objio *objio, int rc)
{
    return objio->config.is_hard && (rc == -ETIMEDOUT || rc == -EHOSTUNREACH);
}

int64_t objio_next_backoff(int64_t pause_ms)
{
    return backoff_next(pause_ms, 0, RETRY_MS_MAX);
}

bool objio_lacks_nodes(struct objio *objio)
{
    return __atomic_load_n(&objio->n_waiting, __ATOMIC_RELAXED) > 0;
}

void objio_get_stats(struct objio *objio, struct objio_stats *ret_stats)
{
    const struct objio_stats *stats = &objio->stats;

    ret_stats->blocks_put =
        __atomic_load_n(&stats->blocks_put, __ATOMIC_RELAXED);
    ret_stats->blocks_got =
        __atomic_load_n(&stats->blocks_got, __ATOMIC_RELAXED);
    ret_stats->reads_degraded =
        __atomic_load_n(&stats->reads_degraded, __ATOMIC_RELAXED);
    ret_stats->blocks_damaged =
        __atomic_load_n(&stats->blocks_damaged, __ATOMIC_RELAXED);
    ret_stats->writes_degraded =
        __atomic_load_n(&stats->writes_degraded, __ATOMIC_RELAXED);
}

bool objio_assign_node(struct objio *objio, struct block_op *op)
{
    struct block_io *io = objio->config.io;
    struct placement *placement = objio_take_place(objio).placement;
    bool is_assigned =
        op->key.index < placement_n_listed(placement, &op->key.object);

    if (is_assigned) {
        op->node = placement_nodes(placement, &op->key.object)[op->key.index];
    }
    placement_unref(placement);
    return is_assigned && io->is_up(io, op->node);
}
