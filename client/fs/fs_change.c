/* The steps that all changes of one inode share: lock fencing, and submitting
 * or deferring the op. */
#include <assert.h>

#include "common/clock.h"
#include "common/thread/backoff.h"

#include "client/fs/fs_impl.h"

constexpr int CUT_PAUSE_MS = 20;

/* ------------------------------------------------------------ lock fencing */

/* The change is registered first, so a lock that expires after the check still
 * fences it. */
static int begin_change(struct client *client,
                        uint64_t ino,
                        struct file *file,
                        struct fs_file *handle,
                        bool is_writeback)
{
    const struct file_lock_holder *holder =
        handle != nullptr ? &handle->locks : nullptr;
    int rc = handle != nullptr ? fs_check_handle(handle) : 0;

    if (rc == 0) {
        rc = session_is_evicted(client->session) ? -EIO
                                                 : file_begin_change(file);
    }
    if (rc != 0) {
        return rc;
    }
    rc = holder != nullptr ? file_locks_check(client->locks, ino, holder) : 0;
    if (rc == 0) {
        rc = file_locks_check_change(client->locks, ino, holder, is_writeback);
    }
    if (rc != 0) {
        file_end_change(file);
    }
    return rc;
}

int fs_change_begin_open(struct fs_file *handle, bool is_writeback)
{
    fs_note_writer(handle);
    return begin_change(handle->client, inode_number(handle->inode),
                        handle->file, handle, is_writeback);
}

int fs_change_begin(struct client *client,
                    uint64_t ino,
                    struct fs_file *handle,
                    struct file **ret_file)
{
    struct file *file = file_find(client->files, ino);
    int rc =
        file != nullptr ? begin_change(client, ino, file, handle, false) : 0;

    if (rc != 0) {
        file_put(file);
        return rc;
    }
    if (handle != nullptr) {
        fs_note_writer(handle);
    } else if (file != nullptr) { /* futimens(2) and fchmod(2) pass no handle */
        file_note_change(file);
    }
    *ret_file = file;
    return 0;
}

void fs_change_end(struct file *file)
{
    if (file != nullptr) {
        file_end_change(file);
        file_put(file);
    }
}

/* -------------------------------------------------------------- submitting */

int fs_commit_deferred_attr(struct inode *inode)
{
    struct file *file = inode_find_file(inode);
    int rc = file != nullptr ? file_commit_deferred_attr(file) : 0;

    file_put(file);
    return rc;
}

/* The shard alters the changes of a squashed client, which must see that. */
bool fs_acquire_attr(struct client *client, struct inode *inode)
{
    uint64_t ino = inode_number(inode);
    Gabion__Attr attr;

    if (client->is_squashed) {
        return inode_info(inode).is_owned &&
               !inode_info_of(client->inodes, ino).has_file_lease;
    }
    if (!leases_acquire_inode(client->leases, ino) &&
        S_ISDIR(inode_info(inode).mode) &&
        !leases_acquire_early(client->leases, ino)) {
        leases_note_change(client->leases, ino);
    }
    return inode_info(inode).is_owned && fs_attr_get(client, inode, &attr) == 0;
}

/* A shard does not recall a client's leases for that client's own ops, so the
 * client marks what they change. `begun` has been marked already. */
static void begin_effect(struct client *client,
                         struct fs_effect *effect,
                         const struct fs_effect *begun)
{
    assert((effect->parent != 0) == (effect->name != nullptr));
    assert(effect->change.inode == nullptr &&
           effect->directory.inode == nullptr);
    if (effect->ino != 0 && effect->ino != begun->ino) {
        (effect->is_victim ? inode_removal_begin : inode_change_begin)(
            client->inodes, effect->ino, &effect->change);
    }
    if (effect->parent != 0 && effect->parent != begun->parent &&
        !client->config.whole_files_only) {
        inode_change_begin(client->inodes, effect->parent, &effect->directory);
    }
}

/* A name may have referred to another inode than the cache indicated. A removed
 * directory may come back from the trash, without its lease. */
static void invalidate_others(struct client *client,
                              const struct fs_effect effects[2],
                              const Gabion__OpResult *result)
{
    for (size_t i = 0; i < result->n_attr; i++) {
        uint64_t ino = result->attr[i]->ino;
        struct inode_change change;

        if (S_ISDIR(result->attr[i]->mode) && result->attr[i]->nlink == 0) {
            leases_note_removed(client->leases, ino);
        }
        if (ino != 0 && ino != effects[0].ino && ino != effects[0].parent &&
            ino != effects[1].ino && ino != effects[1].parent) {
            inode_change_begin(client->inodes, ino, &change);
            inode_change_end(&change, nullptr);
            inode_recall(client->inodes, ino);
        }
    }
}

void fs_invalidate_names(struct client *client,
                         const struct fs_submission *submission,
                         int rc)
{
    for (size_t i = 0; i < 2 && !client->config.whole_files_only; i++) {
        const struct fs_effect *effect = &submission->effects[i];

        if (effect->parent == 0) {
            continue;
        }
        leases_invalidate(client->leases, effect->parent, effect->ino);
        if (rc != -EEXIST && rc != -ENOENT && rc != -ENOTEMPTY) {
            name_cache_note(client->names, effect->parent, effect->name,
                            NAME_REMOVED, nullptr, false);
        }
    }
}

int fs_submit(struct client *client, struct fs_submission *submission)
{
    struct fs_effect *effects = submission->effects;
    struct session_result *result = &submission->result;
    uint64_t ino = effects[0].parent != 0 ? effects[0].parent : effects[0].ino;
    int rc;

    assert(ino != 0 && result->reply == nullptr);
    if (submission->op->now_ns == 0) {
        submission->op->now_ns = clock_real_ns();
    }
    for (size_t i = 0; i < 2; i++) {
        inode_note_edit(client->inodes, effects[i].ino, submission->op->now_ns);
    }
    begin_effect(client, &effects[1], &(struct fs_effect){ 0 });
    begin_effect(client, &effects[0], &effects[1]);
    rc = submission->n_more == 0
             ? session_submit(client->session, ino, submission->op, result)
             : session_submit_batch(client->session, ino, submission->op,
                                    1 + submission->n_more, result);
    for (size_t i = 0; i < 2; i++) {
        inode_change_end(&effects[i].change,
                         session_result_attr(result, effects[i].ino));
    }
    for (size_t i = 0; i < 2; i++) {
        inode_change_end(&effects[i].directory,
                         session_result_attr(result, effects[i].parent));
    }
    if (rc != 0) {
        fs_invalidate_names(client, submission, rc);
    } else if (result->reply != nullptr && !client->config.whole_files_only) {
        for (size_t i = 0; i < result->reply->n_result; i++) {
            invalidate_others(client, effects, result->reply->result[i]);
        }
    }
    return rc;
}

int fs_submit_change(struct client *client,
                     struct inode *inode,
                     Gabion__Op *op,
                     Gabion__Attr *ret_attr)
{
    uint64_t ino = inode_number(inode);
    struct fs_submission submission = { .op = op, .effects[0].ino = ino };
    const Gabion__Attr *attr;
    int rc = leases_flush(client->leases);

    if (rc == 0) {
        rc = fs_commit_deferred_attr(inode);
    }
    if (rc != 0) {
        return rc;
    }
    rc = fs_submit(client, &submission);
    attr = session_result_attr(&submission.result, ino);
    if (rc == 0 && attr == nullptr) {
        rc = -EPROTO;
    }
    if (rc == 0 && !fs_attr_cached(inode, ret_attr)) {
        *ret_attr = *attr;
    }
    session_result_clear(&submission.result);
    return rc;
}

/* -------------------------------------------------------------------- data */

void fs_end_owned(struct inode *inode, struct file *file)
{
    if (!inode_info(inode).is_owned) {
        file_set_late(file);
    }
    inode_end_owned(inode);
}

/* Whether a cut of the file may be deferred. If so, the file knows its size,
 * and the caller must call fs_end_owned(). */
static bool begin_local_cut(struct client *client,
                            struct inode *inode,
                            struct file *file)
{
    uint64_t ino = inode_number(inode);
    Gabion__Attr attr;

    if (!leases_cover_files(client->leases) ||
        !leases_acquire_inode(client->leases, ino) ||
        !inode_begin_owned(inode)) {
        return false;
    }
    if (inode_attr(inode, &attr)) {
        file_meta_revalidate(file, &attr);
    }
    return true;
}

/* The file cannot be flushed while a cut waits at the shard, so neither can a
 * lease be returned. A mount with buffered writes therefore first recalls the
 * other writers, whose own cuts may be waiting for it. */
static int prepare_shard_cut(struct client *client, struct inode *inode)
{
    struct leased_write write = { .inode = inode, .bytes = BYTE_SET_ALL };

    if (file_store_has_buffered(client->files, inode_number(inode))) {
        int rc = leases_begin_write(client->leases, &write);

        if (rc != 0) {
            return rc;
        }
        leases_end_write(client->leases, &write);
    }
    return leases_flush_to_destroy(client->leases, inode_number(inode));
}

/* While another mount has the append lock, the shard refuses a cut under a
 * range lease, so that the lease can be returned meanwhile. */
static bool must_repeat_cut(struct client *client, int64_t deadline_ms, int *rc)
{
    struct backoff backoff = backoff_until(deadline_ms, CUT_PAUSE_MS);

    if (*rc != -EBUSY) {
        return false;
    }
    *rc = meta_client_is_interrupted(client->meta) ? -EINTR
                                                   : backoff_wait(&backoff);
    return *rc == 0;
}

static int truncate_data(struct client *client,
                         struct inode *inode,
                         struct file *file,
                         uint64_t size)
{
    int64_t deadline_ms;
    int rc = -ERR_NEEDS_SHARD;

    if (S_ISREG(inode_info(inode).mode) &&
        begin_local_cut(client, inode, file)) {
        rc = file_defer_truncate(file, size);
        fs_end_owned(inode, file);
    }
    if (rc != -ERR_NEEDS_SHARD) {
        return rc;
    }
    deadline_ms = meta_client_deadline_ms(client->meta);
    do {
        rc = prepare_shard_cut(client, inode);
        rc = rc != 0 ? rc : file_truncate(file, size, clock_real_ns());
    } while (must_repeat_cut(client, deadline_ms, &rc));
    return rc;
}

int fs_truncate_data(struct client *client,
                     struct inode *inode,
                     struct file *file,
                     uint64_t size)
{
    int rc = call_step_begin(client->session, STEP_TRUNCATE);

    return call_step_end(rc != 0 ? rc
                                 : truncate_data(client, inode, file, size));
}

static int allocate_data(const struct fs_file *handle,
                         uint64_t offset,
                         uint64_t length,
                         unsigned how)
{
    int64_t deadline_ms;
    int rc = -ERR_NEEDS_SHARD;

    if (begin_local_cut(handle->client, handle->inode, handle->file)) {
        rc = file_defer_allocate(handle->file, offset, length, how);
        fs_end_owned(handle->inode, handle->file);
    }
    if (rc != -ERR_NEEDS_SHARD) {
        return rc;
    }
    deadline_ms = meta_client_deadline_ms(handle->client->meta);
    do {
        rc = prepare_shard_cut(handle->client, handle->inode);
        /* An append-only file would refuse pending data below its new end. */
        if (rc == 0 &&
            file_flags_protect(inode_info(handle->inode).file_flags)) {
            rc = file_flush_keep_errors(handle->file);
        }
        rc = rc != 0 ? rc : file_allocate(handle->file, offset, length, how);
    } while (must_repeat_cut(handle->client, deadline_ms, &rc));
    return rc;
}

int fs_allocate_data(const struct fs_file *handle,
                     uint64_t offset,
                     uint64_t length,
                     unsigned how)
{
    int rc = call_step_begin(handle->client->session, STEP_ALLOCATE);

    assert(how >= ALLOCATE_EXTEND && how <= ALLOCATE_KEEP);
    return call_step_end(rc != 0 ? rc
                                 : allocate_data(handle, offset, length, how));
}

int fs_commit_unleased(const struct fs_file *handle,
                       const struct leased_write *write)
{
    int rc;

    if (leases_may_buffer(handle->client->leases, write)) {
        return 0;
    }
    if (write->cover == WRITE_UNLEASED) {
        file_expect_sync(handle->file); /* a few pages then take one RPC */
    }
    rc = file_flush(handle->file);
    if (rc != 0) {
        file_set_late(handle->file);
        return rc;
    }
    file_compact(handle->file, false);
    return 0;
}
