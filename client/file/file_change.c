/* Changes of a file other than writes: truncate, fallocate and clone.
 *
 * The shard applies the change to the committed data. This module applies the
 * same change to the pending data, which is committed later as usual. If no
 * other mount can access the file, a truncation or allocation is only recorded
 * in the pending data instead. */
#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/bounds.h"

#include "client/api/call_step.h"
#include "client/api/snapshot_id.h"
#include "client/file/file_impl.h"
#include "client/ledger/ledger_changes.h"
#include "client/meta/borrow.h"

/* Number of pending holes at which a file is committed. */
constexpr unsigned HOLES_MAX = 4096;

/* The same for preallocated ranges, of which the shard keeps this many. */
constexpr unsigned PREALLOCATED_MAX = 256;

/* A cut that may free more bytes than this is not deferred. */
constexpr uint64_t FREED_MAX = (uint64_t)16 << 20;

/* Bytes copied by one call where extents cannot be shared, and at a time. */
constexpr uint64_t COPY_MAX = (uint64_t)64 << 20;
constexpr size_t COPY_PIECE = (size_t)1 << 20;

/* The shard has removed from..to-1 (nothing if they are equal) and returned
 * `attr`. Apply the same change locally. */
static int changed_locked(struct file *file,
                          uint64_t from,
                          uint64_t to,
                          const struct file_attr *attr)
{
    int rc = from < to ? pending_drop_range(&file->active, from, to) : 0;

    if (from == 0 && to == UINT64_MAX) {
        file->active.basis.is_late = false; /* none of that data is left */
        file_unstick_locked(file);
        file->put_error = 0;
    }
    file_view_cut(&file->view, from, to, attr);
    file_set_base_locked(file);
    file_record_cut_locked(file, from, to, 0, 0);
    return rc;
}

/* The shard must see the pending cuts before a later one. What a cut does to
 * preallocated ranges depends on the size, so it must also see the data of a
 * file that has some. With `cuts_part`, it must see the data that a journal
 * has, or a replay could put back what the cut removes. flush_lock is held. */
static int prepare_change_held(struct file *file, bool cuts_part)
{
    int rc = file_resolve_held(file);
    bool has_cuts;

    (void)pthread_mutex_lock(&file->lock);
    has_cuts =
        pending_has_cuts(&file->active) ||
        (file_is_dirty(file) && file_view_preallocated_end(&file->view) > 0) ||
        (cuts_part && file_is_dirty(file) && !file_has_failed(file) &&
         ledger_journal_id(file_ledger(file)) != 0);
    (void)pthread_mutex_unlock(&file->lock);
    return rc == 0 && has_cuts
               ? file_flush_held(file, HOW_COMMIT, LOG_WAIT_FULL).error
               : rc;
}

/* A crash right after the op would leave pending data that it has not cut. The
 * call must then be repeated, so the op is not its step. */
static void check_step_held(const struct file *file)
{
    if (file->order.since != OP_POSITION_NONE) {
        call_step_set(STEP_NONE);
    }
}

static void drop_cuts(struct pending *pending)
{
    extent_map_clear(&pending->holes);
    extent_map_clear(&pending->preallocated);
    pending->sets_size = false;
    pending->set.valid &= ~(uint32_t)SET_ATTR_MTIME;
}

/* The shard has truncated the file to nothing, which has dropped the pending
 * data up to the change `last`. Keep a replay from writing that again. The
 * truncation stands even if this fails. flush_lock is held. */
static void end_changes_held(struct file *file, uint64_t last)
{
    struct file_meta *meta = file->store->config.meta;
    const struct file_write nothing = { .ino = file->ino };
    const struct file_commit commit = { .writes = &nothing,
                                        .n_writes = 1,
                                        .ended_ino = file->ino,
                                        .ended_change = last };
    struct file_attr unused;

    if (last != 0 && ledger_journal_id(file_ledger(file)) != 0) {
        (void)meta->commit(meta, &commit, &unused);
    }
}

int file_truncate(struct file *file, uint64_t size, int64_t mtime_ns)
{
    struct file_meta *meta = file->store->config.meta;
    struct file_attr attr;
    uint64_t dropped = 0;
    bool is_replacing;
    int rc = size <= FILE_SIZE_MAX
                 ? session_flush_all(file->store->config.session)
                 : -EFBIG;

    if (rc != 0) {
        return rc;
    }
    LOCK_GUARD(&file->order.flush_lock);
    /* A truncation that leaves nothing of data that cannot be stored replaces
     * the pending cuts, and does not wait for them. */
    is_replacing = size == 0 && file_has_failed(file);
    rc = is_replacing ? file_resolve_held(file)
                      : prepare_change_held(file, size > 0);
    if (rc == 0) {
        check_step_held(file);
        rc = meta->set_size(meta, file->ino, size, mtime_ns, &attr);
    }
    if (rc == 0) {
        LOCK_GUARD(&file->lock);
        dropped = size == 0 ? file->recorded.active.last : 0;
        rc = changed_locked(file, size, UINT64_MAX, &attr);
        file->active.mtime_ns = 0;
        if (is_replacing) {
            drop_cuts(&file->active);
        }
        file_record_locked(file);
    }
    end_changes_held(file, dropped);
    return rc;
}

static bool removes_data(unsigned how)
{
    return how != ALLOCATE_EXTEND && how != ALLOCATE_KEEP;
}

/* Errors: -EINVAL, -EFBIG */
static int check_allocate(uint64_t offset, uint64_t length, unsigned how)
{
    if (length == 0 || how < ALLOCATE_EXTEND || how > ALLOCATE_KEEP) {
        return -EINVAL;
    }
    return bounds_contain(FILE_SIZE_MAX, offset, length) ? 0 : -EFBIG;
}

int file_allocate(struct file *file,
                  uint64_t offset,
                  uint64_t length,
                  unsigned how)
{
    struct file_meta *meta = file->store->config.meta;
    struct file_attr attr;
    int rc = check_allocate(offset, length, how);

    if (rc == 0) {
        rc = session_flush_all(file->store->config.session);
    }
    if (rc != 0) {
        return rc;
    }
    LOCK_GUARD(&file->order.flush_lock);
    rc = prepare_change_held(file, removes_data(how));
    if (rc == 0) {
        check_step_held(file);
        rc = meta->allocate(meta, file->ino, offset, length, how, &attr);
    }
    if (rc == 0) {
        LOCK_GUARD(&file->lock);
        rc = changed_locked(
            file, offset, removes_data(how) ? offset + length : offset, &attr);
        if (file->active.mtime_ns != 0) {
            pending_touch(&file->active, file_view_ctime(&file->view));
        }
        file_record_locked(file);
    }
    return rc;
}

/* ------------------------------------------------------------ deferred cuts */

/* A truncation or allocation. */
struct cut {
    uint64_t from;             /* the data in from..to-1 is removed */
    uint64_t to;               /* UINT64_MAX: the file is truncated */
    uint64_t size;             /* the file is at least this long afterwards */
    uint64_t preallocated_end; /* of a range that begins at `from`; 0: none */
    bool is_punch;
};

/* The end of the data and the preallocated ranges beneath `active`, at most. */
static uint64_t older_end_locked(const struct file *file)
{
    uint64_t flushing_end = pending_preallocated_end(&file->flushing);

    return MAX(MAX(file->view.attr.size, file->view.attr.preallocated_to),
               MAX(file->flushing.end, flushing_end));
}

/* As on ext4, what is preallocated beyond the end of the file stays when a hole
 * is punched, and when a truncation makes the file longer. */
static struct cut spare_preallocated_locked(const struct file *file,
                                            struct cut cut)
{
    uint64_t size = file_view_size(&file->view);

    if (file_view_preallocated_end(&file->view) > size &&
        (cut.is_punch || (cut.to == UINT64_MAX && cut.from > size))) {
        cut.to = MAX(cut.from, MIN(cut.to, size));
    }
    return cut;
}

/* Whether the cut removes older data that is not hidden yet. */
static bool hides_more_locked(const struct file *file, const struct cut *cut)
{
    uint64_t to = MIN(cut->to, older_end_locked(file));
    struct map_extent hole;

    return cut->from < to &&
           !(extent_map_find(&file->active.holes, cut->from, &hole) &&
             hole.offset <= cut->from && map_extent_end(&hole) >= to);
}

/* A cut is committed with the file's pending data, and so may precede the
 * changes that were deferred after that data. If one of them creates a copy of
 * the file, a crash would then lose both. */
static bool must_flush_first(struct file *file, const struct cut *cut)
{
    LOCK_GUARD(&file->lock);
    if (!file_is_dirty(file) || file->store->is_failing) {
        return false;
    }
    return file->active.preallocated.count >= PREALLOCATED_MAX ||
           file->active.holes.count >= HOLES_MAX ||
           (hides_more_locked(file, cut) &&
            file->order.since <
                session_last_deferred(file->store->config.session));
}

/* A deferred cut frees its space only with the data written after it, which may
 * need that space. But one that follows a pending cut must drop data that
 * cannot be stored, and not wait for it. */
static bool is_urgent_locked(const struct file *file, const struct cut *cut)
{
    return hides_more_locked(file, cut) && !pending_has_cuts(&file->active) &&
           !pending_has_cuts(&file->flushing) &&
           (file->store->is_failing ||
            MIN(MIN(cut->to, older_end_locked(file)) - cut->from,
                file->view.attr.allocated) > FREED_MAX);
}

/* Whether the shard is certain to accept the cut, and it can wait for all
 * earlier promises. It needs no space. */
static bool can_promise_locked(struct file *file, const struct cut *cut)
{
    bool drops_all = cut->from == 0 && cut->to == UINT64_MAX;

    if (file->flushing.basis.is_late ||
        (file->active.basis.is_late && !drops_all) ||
        !session_promise(file->store->config.session, file_shard(file), 0,
                         hides_more_locked(file, cut) &&
                             file->view.attr.allocated > 0) ||
        !file_order_hold_locked(&file->order)) {
        return false;
    }
    file_set_dirty_locked(file); /* only a flush ends the hold */
    if (file->active.basis.is_late) {
        file->active.basis.is_late = false;
        file_unstick_locked(file);
        file_set_base_locked(file);
    }
    return true;
}

/* The pending bytes count as older data too, because the replay of a copy of
 * the journal may commit them before this cut. */
static int cut_locked(struct file *file, const struct cut *cut)
{
    struct pending *active = &file->active;
    uint64_t older_end = MAX(older_end_locked(file), active->end);
    uint64_t hidden_end = MIN(cut->to, older_end);
    int rc = cut->from < cut->to
                 ? pending_drop_range(active, cut->from, cut->to)
                 : 0;

    assert(cut->from <= cut->to);
    if (rc == 0 && cut->from < hidden_end) {
        rc = extent_map_add(&active->holes, cut->from, hidden_end);
    }
    if (rc == 0) {
        rc = extent_map_add(&active->preallocated, cut->from,
                            cut->preallocated_end);
    }
    if (rc != 0) {
        return rc;
    }
    if (cut->from == 0 && cut->to == UINT64_MAX) {
        file->put_error = 0; /* that data is no longer needed */
    }
    if (cut->to == UINT64_MAX && cut->from < older_end) {
        active->sets_size = true;
    }
    active->end = MAX(active->end, cut->size);
    /* The shard must see a cut that removes nothing here, because another mount
     * may have late data in that range (W3). */
    if (cut->from < cut->to && !file_is_new_locked(file) &&
        !pending_has_cuts(active) && active->map.bytes == 0) {
        active->end = file_view_size(&file->view);
        active->sets_size = true;
    }
    pending_touch(active, file_view_ctime(&file->view));
    active->set.valid |= SET_ATTR_MTIME;
    file_note_change_locked(file, cut->from);
    file_leave_dirty_locked(file);
    file_record_cut_locked(file, cut->from, cut->to, hidden_end,
                           cut->preallocated_end);
    return 0;
}

static int defer_cut(struct file *file, struct cut cut)
{
    int rc = must_flush_first(file, &cut) ? file_flush_keep_errors(file) : 0;

    rc = rc != 0 ? rc : file_order_promise(file);
    LOCK_GUARD(&file->lock);
    if (rc != 0 || file->is_fenced) {
        return rc != 0 ? rc : -EIO;
    }
    cut = spare_preallocated_locked(file, cut);
    return file_view_has_attr(&file->view) && !is_urgent_locked(file, &cut) &&
                   can_promise_locked(file, &cut)
               ? cut_locked(file, &cut)
               : -ERR_NEEDS_SHARD;
}

int file_defer_truncate(struct file *file, uint64_t size)
{
    const struct cut cut = { .from = size, .to = UINT64_MAX, .size = size };

    return size <= FILE_SIZE_MAX ? defer_cut(file, cut) : -EFBIG;
}

int file_defer_allocate(struct file *file,
                        uint64_t offset,
                        uint64_t length,
                        unsigned how)
{
    bool extends = how == ALLOCATE_EXTEND || how == ALLOCATE_ZERO_EXTEND;
    const struct cut cut = {
        .from = offset,
        .to = removes_data(how) ? offset + length : offset,
        .size = extends ? offset + length : 0,
        .preallocated_end = how != ALLOCATE_PUNCH ? offset + length : 0,
        .is_punch = how == ALLOCATE_PUNCH,
    };
    int rc = check_allocate(offset, length, how);

    return rc != 0 ? rc : defer_cut(file, cut);
}

/* -------------------------------------------------------------------- clone */

/* Files of this size are cloned even if that has to wait for write-back. */
constexpr unsigned ALWAYS_CLONED_SIZE = 2u << 20;

static int copy_bytes(struct file *source,
                      struct file *file,
                      const struct file_clone_range *range,
                      uint64_t *ret_length)
{
    uint8_t *bytes = malloc(COPY_PIECE);
    uint64_t length = MIN(range->length, COPY_MAX);
    uint64_t done = 0;
    int rc = bytes != nullptr ? 0 : -ENOMEM;

    while (rc == 0 && done < length) {
        size_t n = MIN(length - done, COPY_PIECE);

        rc = file_read(source, range->source_offset + done, n, bytes, &n);
        if (rc == 0 && n == 0) {
            break;
        }
        if (rc == 0) {
            rc = file_write(file, range->offset + done, n, bytes, false);
        }
        done += rc == 0 ? n : 0;
    }
    assert(done <= length);
    free(bytes);
    *ret_length = done;
    return done > 0 ? 0 : rc;
}

/* Flush for an operation that needs the extents at the shard. */
static int flush_first(struct file *file)
{
    LOCK_GUARD(&file->order.flush_lock);
    return file_flush_held(file, HOW_COMMIT, LOG_WAIT_FULL).error;
}

static bool is_below_end(struct file *file, uint64_t offset)
{
    LOCK_GUARD(&file->lock);
    return !file_view_has_attr(&file->view) ||
           (file->view.attr.allocated > 0 && offset < file->view.attr.size);
}

/* Whether the range may contain data. That is overwritten by a copy, because
 * only a commit is checked against lost or refused promises (W2). */
static bool may_have_data(struct file *file, uint64_t offset, uint64_t length)
{
    uint64_t found = 0;
    int rc = is_below_end(file, offset)
                 ? file_seek(file, offset, SEEK_DATA, &found)
                 : -ENXIO;

    return rc == 0 ? found - offset < length : rc != -ENXIO;
}

static int share_extents(struct file *source,
                         struct file *file,
                         const struct file_clone_range *range,
                         uint64_t *ret_length)
{
    struct file_meta *meta = file->store->config.meta;
    struct file_attr attr;
    int rc = session_flush_all(file->store->config.session);

    if (rc == 0 && !fs_is_snapshot(source->ino)) {
        rc = flush_first(source);
    }
    if (rc != 0) {
        return rc;
    }
    LOCK_GUARD(&file->order.flush_lock);
    rc = file_flush_held(file, HOW_COMMIT, LOG_WAIT_FULL).error;
    if (rc == 0) {
        rc = meta->clone(meta, range, ret_length, &attr);
    }
    if (rc == 0) {
        LOCK_GUARD(&file->lock);
        file_view_drop_layout(&file->view);
        file_view_set_attr(&file->view, &attr);
        file_set_base_locked(file);
        state_move(&file_age_machine, &file->age_state, AGE_OLD);
    }
    return rc;
}

/* Extents cannot be shared between realms, which each have their own objects.
 * Data that is copied to a file with another policy must be stored under that
 * policy. Between shards, only a long range is worth the loans. For a file of
 * a snapshot, fs_snapshot_copy_range() has checked these. */
static bool should_share(struct file *source,
                         const struct file *file,
                         const struct file_clone_range *range)
{
    uint64_t pending = write_memory_used(file->store->memory);
    uint32_t from;
    uint32_t to = file_pool(file);
    uint64_t size;

    (void)pthread_mutex_lock(&source->lock);
    size = file_view_has_attr(&source->view) ? file_view_size(&source->view)
                                             : UINT64_MAX;
    (void)pthread_mutex_unlock(&source->lock);

    /* A copy is written back with other files. A clone waits for up to three
     * commits, and so for the write-back of all files before it. Nothing is
     * left to share in the last call of cp, at the end of the file. */
    if (size < BORROW_LENGTH_MIN || size <= range->source_offset ||
        (size < ALWAYS_CLONED_SIZE && 2 * size < pending)) {
        return false;
    }
    if (fs_is_snapshot(source->ino)) {
        return true;
    }
    from = file_pool(source);
    return object_pool_realm(from) == object_pool_realm(to) &&
           source->policy == file->policy &&
           (from == to || MIN(range->length, size - range->source_offset) >=
                              BORROW_LENGTH_MIN);
}

int file_clone(struct file *source,
               uint64_t source_offset,
               struct file *file,
               uint64_t offset,
               uint64_t length,
               uint64_t *ret_length)
{
    struct file_clone_range range = { source->ino, source_offset, file->ino,
                                      offset, 0 };
    int rc = -EOPNOTSUPP;

    /* SSIZE_MAX means "all there is". */
    if (source_offset > FILE_SIZE_MAX || offset > FILE_SIZE_MAX) {
        return -EFBIG;
    }
    range.length = MIN(length, FILE_SIZE_MAX - MAX(source_offset, offset));
    if (should_share(source, file, &range) &&
        !may_have_data(file, offset, range.length)) {
        rc = share_extents(source, file, &range, ret_length);
    }
    if (rc == -EOPNOTSUPP || rc == -EINVAL) {
        rc = copy_bytes(source, file, &range, ret_length);
    }
    return rc;
}
