/* Opening, flushing and closing regular files.
 *
 * An open gets the file's data version, under a
 * lease or from the shard, so it sees what any client has written
 * before. A close commits the data, unless no other client can reach the file.
 */
#include <assert.h>
#include <stdatomic.h>

#include "common/clock.h"

#include "client/api/fs_versions.h"
#include "client/fs/fs_impl.h"
#include "client/inode/inode_name.h"
#include "client/inode/inode_pages.h"
#include "client/ledger/ledger_journal.h"

/* A sync(2) after a new file of this size would write the journal's free files.
 * Making them again costs little beside the next such file. */
constexpr uint64_t STREAM_SIZE_LONG = (uint64_t)256 << 20;

/* ------------------------------------------------------------ open, create */

/* Fetch the attributes. For a file that is about to be read, fetch the layout
 * instead: the attributes come with it. */
static int fetch_attr(const struct fs_file *handle,
                      bool will_read,
                      Gabion__Attr *ret_attr)
{
    bool has_fetched = false;
    uint64_t version = 0;
    int rc =
        will_read ? file_load_layout(handle->file, &has_fetched, &version) : 0;

    if (rc == 0 && has_fetched) {
        rc = fs_attr_get(handle->client, handle->inode, ret_attr);
    }
    if (rc == 0 && (!has_fetched || ret_attr->data_version != version)) {
        rc = fs_attr_fetch(handle->client, handle->inode, ret_attr);
    }
    return rc;
}

/* The flags of chattr(1) that forbid an open with these flags. */
static uint32_t forbidding_flags(int flags)
{
    if ((flags & (O_ACCMODE | O_TRUNC)) == O_RDONLY) {
        return 0;
    }
    return (flags & (O_APPEND | O_TRUNC)) == O_APPEND ? FILE_FLAG_IMMUTABLE
                                                      : FILE_FLAGS_PROTECTING;
}

/* Get the current attributes. An inode without a name can be opened only while
 * this client holds it, because otherwise the shard may free it. A heartbeat
 * can release it before the recall of its cached name and attributes arrives.
 */
static int revalidate(const struct fs_file *handle, Gabion__Attr *ret_attr)
{
    struct inode *inode = handle->inode;
    const struct inode_info info = inode_info(inode);
    bool will_read =
        !fs_is_writable(handle) && !info.was_opened && info.may_open_orphan;
    int rc = info.may_open_orphan && fs_attr_cached(inode, ret_attr)
                 ? 0
                 : fetch_attr(handle, will_read, ret_attr);

    if (rc != 0) {
        return fs_stale_if_missing(rc);
    }
    if (!S_ISREG(ret_attr->mode)) {
        return S_ISDIR(ret_attr->mode) ? -EISDIR : -EINVAL;
    }
    if ((ret_attr->file_flags & forbidding_flags(handle->flags)) != 0) {
        return -EPERM;
    }
    if (ret_attr->is_sealed && ret_attr->nlink > 0 && fs_is_writable(handle)) {
        return -EROFS;
    }
    if (ret_attr->is_retained && fs_is_writable(handle)) {
        return -EPERM;
    }
    return ret_attr->nlink == 0 && !inode_info(inode).may_open_orphan ? -ESTALE
                                                                      : 0;
}

/* Whether the front end may keep its cached pages. If they are stale, it must
 * also request the attributes again. */
static bool check_pages(const struct fs_file *handle)
{
    if (!inode_pages_check(handle->inode, handle->data_version)) {
        fs_cache_invalidate_attr(handle->client, inode_number(handle->inode));
        return false;
    }
    return inode_info(handle->inode).was_opened;
}

static int prepare_handle(const struct fs_caller *caller,
                          struct fs_file *handle)
{
    Gabion__Attr attr;
    int rc = revalidate(handle, &attr);

    /* An empty file, such as a lock file, cannot be running. */
    if (rc == 0 && attr.size > 0 &&
        (handle->flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY) {
        rc = fs_check_not_running(handle->client, handle->inode);
    }
    if (rc != 0) {
        return rc;
    }
    /* An owned inode may have a new `file`. */
    file_meta_revalidate(handle->file, &attr);
    rc = file_drop_overtaken(handle->file, true);
    if (rc != 0) {
        return rc;
    }
    file_set_policy(handle->file, attr.policy);
    handle->data_version = attr.data_version;
    handle->was_protected = file_flags_protect(attr.file_flags);
    handle->has_valid_pages = check_pages(handle);
    if ((handle->flags & O_TRUNC) == 0) {
        return 0;
    }
    handle->has_changed = true;
    fs_note_writer(handle);
    rc = fs_drop_privileges(caller, handle->inode, !caller->keeps_setid);
    return rc != 0 ? rc
                   : fs_truncate_data(handle->client, handle->inode,
                                      handle->file, 0);
}

int fs_open(const struct fs_caller *caller,
            uint64_t ino,
            int flags,
            struct fs_file **ret_file)
{
    struct fs_file *handle = nullptr;
    struct inode *inode = nullptr;
    struct file *changed = nullptr;
    int rc = 0;

    if ((flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY) {
        rc =
            meta_client_is_mirrored(caller->client->meta, ino)
                ? -EROFS
                : fs_versions_keep(caller->client, ino, (flags & O_TRUNC) != 0);
    }
    if (rc == 0 && (flags & O_TRUNC) != 0) {
        rc = fs_change_begin(caller->client, ino, nullptr, &changed);
    }
    if (rc == 0) {
        rc = inode_get(caller->client->inodes, ino, &inode);
    }
    if (rc == 0) {
        rc = fs_new_handle(caller->client, inode, flags, &handle);
    }
    if (rc == 0) {
        rc = prepare_handle(caller, handle);
    }
    if (rc == 0) {
        *ret_file = handle;
    } else if (handle != nullptr) {
        fs_free_handle(handle);
    }
    inode_put(inode);
    fs_change_end(changed);
    return rc;
}

/* Attribute changes of a file with set-ID bits cannot be buffered
 * (file_defer_attr()), because later calls may have to clear those. */
static void mark_created(struct file *file, const Gabion__Attr *attr)
{
    if ((attr->mode & (S_ISUID | S_ISGID)) == 0) {
        const struct file_attr data = fs_data_attr(attr);

        file_created(file, &data);
    }
}

int fs_create(const struct fs_caller *caller,
              uint64_t parent,
              const char *name,
              mode_t mode,
              int flags,
              struct fs_created *ret_created)
{
    Gabion__Create body = GABION__CREATE__INIT;
    struct fs_caller creator = *caller;
    struct fs_file *handle;
    Gabion__Attr attr;
    struct inode *inode;
    int rc;

    body.parent = parent;
    body.mode = S_IFREG | (mode & 07777u);
    body.is_draft = name == nullptr;
    creator.opens_to_write = (flags & O_ACCMODE) != O_RDONLY;
    rc = fs_create_inode(&creator, &body, body.is_draft ? "" : name, &inode,
                         &attr);
    if (rc != 0) {
        return rc;
    }
    rc = fs_new_handle(caller->client, inode, flags & ~O_TRUNC, &handle);
    if (rc == 0) {
        handle->is_new = true;
        fs_note_writer(handle);
        handle->has_changed =
            true; /* it is owned, or others use its directory */
        file_set_policy(handle->file, attr.policy);
        mark_created(handle->file, &attr);
        fs_fill_entry(caller->client, inode, &attr, 0, &ret_created->entry);
        inode_lookup_add(inode);
        ret_created->file = handle;
    }
    inode_close(inode);
    return rc;
}

void fs_cache_cancel_open(struct fs_file *file)
{
    assert(file->has_cache);
    if ((file->flags & O_TRUNC) != 0) {
        fs_cache_miss_truncation(file->client, inode_number(file->inode));
    }
    inode_pages_close(file->inode, file->flags);
    fs_free_handle(file);
}

/* ----------------------------------------------------- flush, fsync, close */

/* Commit the data that other clients must see after a close. A read-only handle
 * matters only if it releases locks: other handles may have written under them.
 */
static int flush_on_close(const struct fs_file *handle, bool has_locks)
{
    int rc;

    if (!fs_is_writable(handle)) {
        return has_locks ? file_flush_keep_errors(handle->file) : 0;
    }
    if (session_is_evicted(handle->client->session)) {
        rc = file_flush(handle->file);
        return rc != 0 ? rc : -EIO; /* earlier changes may be lost */
    }
    if (inode_info(handle->inode).is_draft) {
        return 0; /* fs_link() commits the data, if it is ever needed */
    }
    inode_name_set_origin(handle->inode, handle->file);
    rc = inode_info(handle->inode).is_owned ? file_close(handle->file)
                                            : file_flush(handle->file);
    if (rc != 0) {
        file_set_late(handle->file);
    }
    return rc;
}

/* How long after a flush the kernel may release the handle. See fs_setlk(). */
constexpr int CLOSING_MS = 100;

static void expect_close(struct fs_file *file, int64_t until_ms)
{
    _Atomic int64_t *closing_ms = atomic_load(&file->closing_ms);

    if (closing_ms != nullptr) {
        atomic_store(closing_ms, until_ms);
    }
}

int fs_flush(struct fs_file *file, uint64_t lock_owner)
{
    bool has_changed = __atomic_load_n(&file->has_changed, __ATOMIC_RELAXED);
    struct file_locks *locks = file->client->locks;
    uint64_t ino = inode_number(file->inode);
    bool has_locks = file_locks_has(locks, ino, lock_owner, false);
    int rc = fs_log_failure(file, "flush", flush_on_close(file, has_locks));
    int lock_rc = fs_lock_before_close(file, &lock_owner, has_locks);

    /* Also after an error: the process may be exiting. */
    rc = rc != 0 ? rc : lock_rc;
    file_locks_release_owner(locks, ino, lock_owner);
    expect_close(file, clock_mono_ms() + CLOSING_MS);
    __atomic_store_n(&file->has_changed, false, __ATOMIC_RELAXED);
    if (rc == 0 && fs_is_writable(file)) {
        file_compact(file->file, true);
    }
    if (rc == 0 && has_changed && file->is_new &&
        fs_attr_last(file->inode).allocated >= STREAM_SIZE_LONG) {
        ledger_shrink_journal(file->client->config.ledger);
    }
    if (fs_is_writable(file) && file_is_unfinished(file->file)) {
        announcer_note_flush(&file->client->announcer, ino);
    }
    return file->is_broken || (file->has_loss && fs_is_writable(file)) ? -EIO
                                                                       : rc;
}

/* A shard frees a file without a name, with all its committed data, unless a
 * session holds it. If this client may have failed to hold the file, a sync
 * that has nothing left to commit must ask the shard. */
static int check_not_freed(struct fs_file *handle)
{
    uint64_t n_lost =
        __atomic_load_n(&handle->client->n_lost, __ATOMIC_RELAXED);
    Gabion__Attr unused;
    int rc;

    if (n_lost == handle->n_sessions_lost &&
        inode_info(handle->inode).may_open_orphan) {
        return 0;
    }
    rc = fs_attr_fetch(handle->client, handle->inode, &unused);
    if (rc == 0) {
        handle->n_sessions_lost = n_lost;
    }
    return rc == -ENOENT ? -EIO : rc;
}

int fs_sync_file(struct fs_file *handle)
{
    bool has_loss = atomic_exchange(&handle->has_loss, false);
    int rc;

    handle->was_synced = true;
    file_expect_sync(handle->file);
    rc = leases_sync(handle->client->leases, &handle->error_seq);
    if (rc == 0) {
        rc = file_fsync(handle->file);
    }
    if (rc != 0) {
        file_set_late(handle->file);
    }
    has_loss |= unsaved_take_loss(&handle->client->unsaved,
                                  inode_number(handle->inode));
    if (file_check_losses(handle->file, &handle->file_losses) || has_loss) {
        return -EIO;
    }
    rc = rc != 0 ? rc : fs_check_locks(handle);
    return rc != 0 ? rc : check_not_freed(handle);
}

int fs_fsync(struct fs_file *file)
{
    return fs_log_failure(file, "fsync", fs_sync_file(file));
}

int fs_cache_fsync(struct fs_file *file)
{
    return file->is_new && (file->flags & O_TMPFILE) == 0 &&
                   inode_info(file->inode).is_draft
               ? 0
               : fs_fsync(file);
}

int fs_close(struct fs_file *file, fs_done_cb *closed, void *context)
{
    struct file_locks *locks = file->client->locks;
    uint64_t ino = inode_number(file->inode);
    bool has_locks = file_locks_begin_close(locks, ino, &file->locks);
    int rc;

    expect_close(file, 0);
    if (file->has_cache) {
        inode_pages_close(file->inode, file->flags);
    }
    if (file->has_cache && fs_is_reader(file) &&
        atime_writer_assume_read(file->client->atimes, file->inode)) {
        fs_cache_invalidate_attr(file->client, ino);
    }
    if (file->has_written_back) {
        mapped_files_note_close(&file->client->mapped, file->client->inodes,
                                ino);
    }
    rc = flush_on_close(file, has_locks);
    fs_end_writer(file);
    rc = rc != 0 ? rc : fs_lock_before_close(file, nullptr, has_locks);
    fs_append_release(file);
    (void)fs_log_failure(file, "write back after close", rc);
    file_locks_close(locks, ino, &file->locks,
                     inode_info(file->inode).n_open == 1);
    if (rc == 0 && inode_info(file->inode).n_open == 1) {
        leases_release_ranges(file->client->leases, ino);
    }
    if (closed != nullptr) {
        closed(context, rc);
    }
    fs_free_handle(file);
    return rc;
}
