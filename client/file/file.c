#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/file/file_impl.h"

static struct file *new_file(struct file_store *store, uint64_t ino)
{
    struct file *file = calloc(1, sizeof *file);

    if (file == NULL) {
        return NULL;
    }
    file->store = store;
    file->ino = ino;
    file->refs = 1;
    file->since = OP_POSITION_NONE;
    file->active_since = OP_POSITION_NONE;
    file->removed_at = OP_POSITION_NONE;
    file->loading_offset = LOADING_NONE;
    file->log.env = &store->env;
    file->log.pool = file_pool(file);
    file->log.put_error = &file->put_error;
    (void)pthread_mutex_init(&file->flush_lock, NULL);
    (void)pthread_mutex_init(&file->lock, NULL);
    (void)pthread_cond_init(&file->changed, NULL);
    return file;
}

static void free_file(struct file *file)
{
    assert(!file_is_dirty_locked(file));
    file_check_locked(file);
    stripe_log_seal(&file->log);
    pending_clear(&file->active);
    layout_map_clear(&file->layout);
    extent_map_clear(&file->inlined.ranges);
    (void)pthread_cond_destroy(&file->changed);
    (void)pthread_mutex_destroy(&file->lock);
    (void)pthread_mutex_destroy(&file->flush_lock);
    free(file);
}

/* NULL if the file neither exists nor can be created. */
static struct file *get(struct file_store *store, uint64_t ino, bool may_create)
{
    LOCK_GUARD(&store->lock);
    struct file *file = HASH_ENTRY(
        hash_table_find(&store->files, hash_u64(ino)), struct file, link);

    if (file != NULL) {
        file->refs++;
    } else if (may_create && (file = new_file(store, ino)) != NULL) {
        hash_table_insert(&store->files, &file->link, hash_u64(ino));
    }
    return file;
}

int file_get(struct file_store *store, uint64_t ino, struct file **ret_file)
{
    *ret_file = get(store, ino, true);
    return *ret_file != NULL ? 0 : -ENOMEM;
}

struct file *file_find(struct file_store *store, uint64_t ino)
{
    return get(store, ino, false);
}

void file_put(struct file *file)
{
    bool last;

    if (file == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&file->store->lock);
    last = --file->refs == 0;
    if (last) {
        hash_table_remove(&file->store->files, &file->link);
    }
    (void)pthread_mutex_unlock(&file->store->lock);
    if (last) {
        free_file(file);
    }
}

/* Append to the list of dirty files. The store's lock is held. */
static void link_dirty(struct file *file)
{
    file->dirty_since_ms = clock_mono_ms();
    TAILQ_INSERT_TAIL(&file->store->dirty, file, dirty_link);
    worker_wake_in(&file->store->writeback, FILE_STORE_TICK_MS);
}

void file_set_dirty_locked(struct file *file)
{
    struct file_store *store = file->store;

    if (file->active_since == OP_POSITION_NONE) {
        file->active_since = session_last_deferred(store->config.session);
        file->active.n_losses = session_n_data_losses(store->config.session);
    }
    if (file_is_dirty_locked(file)) {
        return;
    }
    state_move(&file_dirty_machine, &file->dirty_state, DIRTY_OPEN);
    file_set_base_locked(file);
    LOCK_GUARD(&store->lock);
    file->refs++;
    file->dirty_number = ++store->n_dirtied;
    file->since = file->active_since;
    link_dirty(file);
    file_check_locked(file);
}

void file_mark_closed_dirty_locked(struct file *file)
{
    if (file->dirty_state == DIRTY_OPEN) {
        state_move(&file_dirty_machine, &file->dirty_state, DIRTY_CLOSED);
        file->store->n_left++;
    }
}

void file_renew_since_locked(struct file *file)
{
    LOCK_GUARD(&file->store->lock);
    file->since = file->active_since;
}

void file_restart_age_locked(struct file *file)
{
    struct file_store *store = file->store;

    assert(file_is_dirty_locked(file));
    LOCK_GUARD(&store->lock);
    TAILQ_REMOVE(&store->dirty, file, dirty_link);
    link_dirty(file);
}

void file_set_clean_locked(struct file *file)
{
    struct file_store *store = file->store;

    if (!file_is_dirty_locked(file)) {
        return;
    }
    if (file->dirty_state == DIRTY_CLOSED) {
        store->n_left--;
    }
    assert(pending_is_empty(&file->active));
    pending_clear(&file->active);
    file_trim_promise_locked(file);
    file_order_release_locked(file);
    free(file->origin);
    file->origin = NULL;
    state_move(&file_dirty_machine, &file->dirty_state, DIRTY_NO);
    file_unstick_locked(file);
    file_record_locked(file);
    file->active_since = OP_POSITION_NONE;
    LOCK_GUARD(&store->lock);
    file->since = OP_POSITION_NONE;
    file->order.is_interleaved = false;
    file->order.is_frozen = false;
    file->order.may_retry = false;
    TAILQ_REMOVE(&store->dirty, file, dirty_link);
    assert(file->refs > 1);
    file->refs--;
    file_check_locked(file);
}

void file_unstick_locked(struct file *file)
{
    if (file_is_stuck(file)) {
        state_move_atomic(&file_flushed_machine, &file->flushed_state,
                          FLUSHED_FAILED);
    }
}

/* The size with the pending data, if the committed data has `size`. */
static uint64_t overlay_size_locked(const struct file *file, uint64_t size)
{
    if (!file->flushing.is_fenced) {
        size = pending_file_size(&file->flushing, size);
    }
    return pending_file_size(&file->active, size);
}

uint64_t file_size_locked(const struct file *file)
{
    return overlay_size_locked(
        file, file_has_attr_locked(file) ? file->attr.size : 0);
}

int64_t file_ctime_locked(const struct file *file)
{
    return MAX(file->attr.ctime_ns, file->flushing.set.ctime_ns);
}

int file_take_error_locked(struct file *file)
{
    int rc = file->is_gone ? -EIO : file->lost_error;
    int put_error = atomic_exchange(&file->put_error, 0);

    if (put_error != 0) {
        file_set_conditional_locked(file);
    }
    file->lost_error = 0;
    return rc != 0 ? rc : put_error;
}

void file_set_attr_locked(struct file *file, const struct file_attr *attr)
{
    if (!file_has_attr_locked(file) ||
        attr->data_version >= file->attr.data_version) {
        file->attr = *attr;
    }
    if (!file_has_attr_locked(file)) {
        state_move(&file_known_machine, &file->known_state, KNOWN_ATTR);
    }
}

/* Holes count as data, so that the layout need not be known. The rest of the
 * last block counts because the kernel reads whole pages: an unreadable append
 * there would make the bytes before it unreadable too. */
bool file_replaces_locked(const struct file *file, uint64_t offset)
{
    return !file_has_attr_locked(file) || offset < file->truncated_size ||
           (file->attr.allocated > 0 &&
            offset - offset % FILE_BLOCK_SIZE < file->attr.size);
}

void file_set_base_locked(struct file *file)
{
    file->base = (struct file_basis){
        .is_late = true,
        .data_version =
            file_has_attr_locked(file) ? file->attr.data_version : UINT64_MAX,
        .mtime_ns = file->attr.mtime_ns,
        .attr_version = file->attr.attr_version,
    };
}

static void set_late(struct pending *pending, const struct file_basis *base)
{
    if (!pending->basis.is_late && !pending_is_empty(pending)) {
        pending->basis = *base;
    }
}

void file_set_conditional_locked(struct file *file)
{
    if (file->base.data_version == UINT64_MAX) {
        file_set_base_locked(file);
    }
    set_late(&file->active, &file->base);
    set_late(&file->flushing, &file->base);
    file_record_locked(file);
}

bool file_has_failed(const struct file *file)
{
    return file->flushed_state != FLUSHED_OK;
}

bool file_check_losses(struct file *file, uint64_t *n_seen)
{
    LOCK_GUARD(&file->lock);
    bool has_lost = *n_seen != file->n_losses;

    *n_seen = file->n_losses;
    return has_lost;
}

void file_created(struct file *file, const struct file_attr *attr)
{
    LOCK_GUARD(&file->lock);
    if (!file_has_attr_locked(file) && attr->size == 0) {
        file_set_attr_locked(file, attr);
        if (layout_map_punch(&file->layout, 0, UINT64_MAX) == 0) {
            file_begin_layout_locked(file, attr);
        }
        if (file->age_state == AGE_UNKNOWN) {
            state_move(&file_age_machine, &file->age_state, AGE_NEW);
        }
        file->inlined.is_known = true;
    }
}

void file_set_policy(struct file *file, uint32_t policy)
{
    file->policy = policy;
}

void file_expect_stream(struct file *file, uint64_t size)
{
    file->is_stream = size >= LARGE_STRIPE_MAX;
}

void file_revalidate(struct file *file, const struct file_attr *attr)
{
    LOCK_GUARD(&file->lock);
    if (!file_has_attr_locked(file) ||
        attr->data_version > file->attr.data_version) {
        file_set_attr_locked(file, attr);
    }
    file->attr.attr_version = MAX(file->attr.attr_version, attr->attr_version);
    /* During a flush the new version may be that flush's own. The flush then
     * updates the layout, unless it is needed earlier. */
    if (!file_is_flushing_locked(file)) {
        file_drop_old_layout_locked(file);
    }
}

void file_overlay_attr(struct file *file, struct file_attr *attr)
{
    uint64_t pending;
    uint64_t hidden;

    LOCK_GUARD(&file->lock);
    file->attr.ctime_ns = MAX(file->attr.ctime_ns, attr->ctime_ns);
    if (file_has_attr_locked(file) &&
        file->attr.data_version > attr->data_version) {
        *attr = file->attr;
    }
    hidden = MAX(pending_hidden_bytes(&file->active, attr->size),
                 file->flushing.is_fenced
                     ? 0
                     : pending_hidden_bytes(&file->flushing, attr->size));
    attr->allocated = MIN(attr->allocated, attr->size - hidden);
    attr->size = overlay_size_locked(file, attr->size);
    pending = file->active.map.bytes + file->flushing.map.bytes;
    if (pending > 0) {
        /* An estimate: overwritten bytes count twice, but never beyond what the
         * file can have. */
        attr->allocated += pending;
        attr->allocated = MIN(attr->allocated, attr->size);
    }
    if (file->active.mtime_ns != 0) {
        attr->mtime_ns = file->active.mtime_ns;
    } else if (file->flushing.mtime_ns != 0) {
        attr->mtime_ns = file->flushing.mtime_ns;
    }
}

bool file_defer_attr(struct file *file,
                     const struct file_set *set,
                     bool is_alone)
{
    if (file_order_change(file) != 0) {
        return false;
    }
    LOCK_GUARD(&file->lock);
    bool is_held =
        file->age_state == AGE_NEW && !file->is_gone &&
        (!file->is_closed || (is_alone && file_order_hold_locked(file)));

    if (is_held) {
        pending_set(&file->active, set, file_ctime_locked(file));
        file_set_dirty_locked(file);
    }
    if (is_held && file->is_closed) {
        file_mark_closed_dirty_locked(file);
    }
    file_record_locked(file);
    return is_held;
}

bool file_defer_mtime(struct file *file, int64_t mtime_ns, int64_t ctime_ns)
{
    const struct file_set set = { .valid = SET_ATTR_MTIME,
                                  .mtime_ns = mtime_ns,
                                  .ctime_ns = ctime_ns };

    if (file->since == OP_POSITION_NONE || file_order_promise(file) != 0) {
        return false;
    }
    LOCK_GUARD(&file->lock);
    bool is_held = file_is_dirty_locked(file) && file_order_hold_locked(file);

    if (is_held) {
        pending_set(&file->active, &set, file_ctime_locked(file));
        file_set_dirty_locked(file);
        file_mark_closed_dirty_locked(file);
    }
    file_record_locked(file);
    return is_held;
}

bool file_stop_deferring_attr(struct file *file)
{
    LOCK_GUARD(&file->lock);
    state_move(&file_age_machine, &file->age_state,
               file_is_new_locked(file) ? AGE_NEW_WITH_OPS : AGE_OLD);
    file->active.set.valid &= SET_ATTR_MTIME;
    file_record_locked(file);
    return (file->flushing.set.valid & ~SET_ATTR_MTIME) == 0;
}

void file_deferred_attr(struct file *file, struct file_set *ret_set)
{
    LOCK_GUARD(&file->lock);
    *ret_set = file->active.set;
    file_set_add_older(ret_set, &file->flushing.set);
}

void file_mtime_was_set(struct file *file)
{
    int rc;

    /* A commit in flight carries an mtime, which must reach the shard first. */
    LOCK_GUARD(&file->flush_lock);
    rc = file_resolve_held(file);
    LOCK_GUARD(&file->lock);
    if (rc != 0) {
        file->flushing.mtime_ns = 0;
    }
    file->active.mtime_ns = 0;
    file_record_locked(file);
}
