#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/file/file_impl.h"

const struct state_machine file_age_machine = {
    "file_age",
    { [AGE_UNKNOWN] = { "unknown", STATE_BIT(AGE_NEW) | STATE_BIT(AGE_OLD) },
      [AGE_NEW] = { "new", STATE_BIT(AGE_NEW_WITH_OPS) | STATE_BIT(AGE_OLD) },
      [AGE_NEW_WITH_OPS] = { "new_with_ops",
                             STATE_BIT(AGE_NEW_WITH_OPS) | STATE_BIT(AGE_OLD) },
      [AGE_OLD] = { "old", STATE_BIT(AGE_OLD) } }
};

static struct file *new_file(struct file_store *store, uint64_t ino)
{
    struct file *file = calloc(1, sizeof *file);

    if (file == nullptr) {
        return nullptr;
    }
    file->store = store;
    file->ino = ino;
    file->refs = 1;
    file->order.file = file;
    file->order.store = store;
    file->order.since = OP_POSITION_NONE;
    file->order.active_since = OP_POSITION_NONE;
    file->removed_at = OP_POSITION_NONE;
    file->view = (struct file_view){ .store = store,
                                     .ino = ino,
                                     .lock = &file->lock,
                                     .active = &file->active,
                                     .flushing = &file->flushing,
                                     .loading_offset = LOADING_NONE };
    file->log.env = &store->env;
    file->log.pool = file_pool(file);
    file->log.put_error = &file->put_error;
    (void)pthread_mutex_init(&file->order.flush_lock, nullptr);
    (void)pthread_mutex_init(&file->lock, nullptr);
    (void)pthread_cond_init(&file->view.changed, nullptr);
    return file;
}

static void free_file(struct file *file)
{
    assert(!file_is_dirty(file));
    file_check_locked(file);
    stripe_log_seal(&file->log);
    pending_clear(&file->active);
    layout_map_clear(&file->view.layout);
    extent_map_clear(&file->view.inlined.ranges);
    extent_map_clear(&file->view.ranges.map);
    (void)pthread_cond_destroy(&file->view.changed);
    (void)pthread_mutex_destroy(&file->lock);
    (void)pthread_mutex_destroy(&file->order.flush_lock);
    free(file);
}

/* NULL if the file neither exists nor can be created. */
static struct file *get(struct file_store *store, uint64_t ino, bool may_create)
{
    LOCK_GUARD(&store->lock);
    struct file *file = HASH_ENTRY(
        hash_table_find(&store->files, hash_u64(ino)), struct file, link);

    if (file != nullptr) {
        file->refs++;
    } else if (may_create && (file = new_file(store, ino)) != nullptr) {
        hash_table_insert(&store->files, &file->link, hash_u64(ino));
    }
    return file;
}

int file_get(struct file_store *store, uint64_t ino, struct file **ret_file)
{
    *ret_file = get(store, ino, true);
    return *ret_file != nullptr ? 0 : -ENOMEM;
}

struct file *file_find(struct file_store *store, uint64_t ino)
{
    return get(store, ino, false);
}

struct file *file_ref_locked(struct file *file)
{
    file->refs++;
    return file;
}

void file_put(struct file *file)
{
    bool last;

    if (file == nullptr) {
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

struct file_view *file_view(struct file *file)
{
    return &file->view;
}

struct file_order *file_order(struct file *file)
{
    return &file->order;
}

uint32_t file_pool(const struct file *file)
{
    return file->store->config.meta->pool(file->store->config.meta, file->ino);
}

uint32_t file_shard(const struct file *file)
{
    return object_pool_shard(file_pool(file));
}

uint32_t file_policy(const struct file *file)
{
    return file->policy;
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
    if (!file_view_has_attr(&file->view) && attr->size == 0) {
        file_view_set_attr(&file->view, attr);
        if (layout_map_punch(&file->view.layout, 0, UINT64_MAX) == 0) {
            file_view_begin_layout(&file->view, attr);
        }
        if (file->age_state == AGE_UNKNOWN) {
            state_move(&file_age_machine, &file->age_state, AGE_NEW);
        }
        file->view.inlined.is_known = true;
    }
}

void file_set_policy(struct file *file, uint32_t policy)
{
    file->policy = policy;
}

void file_add_writer(struct file *file)
{
    LOCK_GUARD(&file->lock);
    file->n_writers++;
}

void file_note_change(struct file *file)
{
    LOCK_GUARD(&file->lock);
    file->is_unfinished |= file->n_writers > 0;
}

bool file_has_writers(struct file *file)
{
    LOCK_GUARD(&file->lock);
    return file->n_writers > 0;
}

bool file_is_unfinished(struct file *file)
{
    LOCK_GUARD(&file->lock);
    return file->is_unfinished;
}

void file_report_no_close(struct file *file)
{
    LOCK_GUARD(&file->lock);
    file->reports_no_close = true;
}

bool file_remove_writer(struct file *file, int64_t ctime_ns)
{
    LOCK_GUARD(&file->lock);
    assert(file->n_writers > 0);
    if (--file->n_writers > 0 || !file->is_unfinished) {
        return false;
    }
    file->is_unfinished = false;
    if (file->active.map.bytes == 0 && !file->active.sets_size) {
        return true;
    }
    file->active.set.ctime_ns = MAX(file->active.set.ctime_ns, ctime_ns);
    return false;
}

void file_expect_stream(struct file *file, uint64_t size)
{
    file->is_stream = size >= LARGE_STRIPE_MAX;
}

void file_revalidate(struct file *file, const struct file_attr *attr)
{
    LOCK_GUARD(&file->lock);
    if (!file_view_has_attr(&file->view) ||
        attr->data_version > file->view.attr.data_version) {
        file_view_set_attr(&file->view, attr);
    }
    file->view.attr.attr_version =
        MAX(file->view.attr.attr_version, attr->attr_version);
    file->view.attr.ctime_ns = MAX(file->view.attr.ctime_ns, attr->ctime_ns);
    /* During a flush the new version may be that flush's own. The flush then
     * updates the layout, unless it is needed earlier. */
    if (!file_is_flushing(file)) {
        file_view_drop_old_layout(&file->view);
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
    bool is_held = file->age_state == AGE_NEW && !file->is_gone &&
                   (!file->has_close_promise ||
                    (is_alone && file_order_hold_locked(&file->order)));

    if (is_held) {
        pending_set(&file->active, set, file_view_ctime(&file->view));
        file_record_change_locked(file);
        file->order.unsure_number = ++file->store->n_writes;
        file_set_dirty_locked(file);
    }
    if (is_held && file->has_close_promise) {
        file_leave_dirty_locked(file);
    }
    file_record_locked(file);
    return is_held;
}

bool file_defer_mtime(struct file *file, int64_t mtime_ns, int64_t ctime_ns)
{
    const struct file_set set = { .valid = SET_ATTR_MTIME,
                                  .mtime_ns = mtime_ns,
                                  .ctime_ns = ctime_ns };

    if (file->order.since == OP_POSITION_NONE ||
        file_order_promise(file) != 0) {
        return false;
    }
    LOCK_GUARD(&file->lock);
    bool is_held = file_is_dirty(file) && file_order_hold_locked(&file->order);

    if (is_held) {
        pending_set(&file->active, &set, file_view_ctime(&file->view));
        file_record_change_locked(file);
        file_set_dirty_locked(file);
        file_leave_dirty_locked(file);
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
    LOCK_GUARD(&file->order.flush_lock);
    rc = file_resolve_held(file);
    LOCK_GUARD(&file->lock);
    if (rc != 0) {
        file->flushing.mtime_ns = 0;
    }
    file->active.mtime_ns = 0;
    file_record_locked(file);
}

/* ------------------------------------------------------------ expired locks */

/* A lock can expire between the check that admits a request and the moment at
 * which the request takes effect. Requests that change a file are therefore
 * bracketed by file_begin_change() and file_end_change(), and file_fence()
 * fails all that are in progress. What has already been sent belongs to the
 * expired session, and the shard refuses it. Thread-safe; no call blocks. */
int file_begin_change(struct file *file)
{
    LOCK_GUARD(&file->lock);
    int rc = file->is_fenced || file->is_gone ? -EIO : 0;

    file->n_changes += rc == 0;
    return rc;
}

void file_end_change(struct file *file)
{
    LOCK_GUARD(&file->lock);
    assert(file->n_changes > 0);
    if (--file->n_changes == 0) {
        file->is_fenced = false;
    }
}

void file_fence(struct file *file)
{
    uint64_t size;

    LOCK_GUARD(&file->lock);
    file->is_fenced = file->n_changes > 0;
    /* The calling thread may be the one that commits `flushing`, so that is
     * only marked. */
    file->flushing.is_fenced = file_is_flushing(file);
    size = file->active.map.bytes;
    if (size > 0 || file->active.set.valid != 0) {
        file_discarded_locked(file, size, "lock expired");
        file->lost_error = -EIO;
    }
    file_discard_active_locked(file);
}

bool file_is_fenced(struct file *file)
{
    LOCK_GUARD(&file->lock);
    return file->is_fenced;
}
