/* The state of an open file, and whether it can still be used. */
#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/thread/lock_guard.h"

#include "client/fs/fs_impl.h"
#include "client/inode/inode_name.h"
#include "client/inode/inode_pages.h"
#include "client/inode/inode_program.h"

constexpr int LOG_PERIOD_MS = 5000;

int fs_new_handle(struct client *client,
                  struct inode *inode,
                  int flags,
                  struct fs_file **ret_handle)
{
    struct fs_file *handle = calloc(1, sizeof *handle);
    int rc;

    if (handle == nullptr) {
        return -ENOMEM;
    }
    handle->client = client;
    handle->inode = inode;
    handle->flags = flags;
    handle->error_seq = leases_error_seq(client->leases);
    handle->n_sessions_lost =
        __atomic_load_n(&client->n_lost, __ATOMIC_RELAXED);
    rc = inode_open(inode, &handle->file);
    if (rc == 0 && (flags & FS_OPEN_EXEC) != 0) {
        rc = inode_program_begin(inode);
        if (rc != 0) {
            inode_close(inode);
        }
    }
    if (rc != 0) {
        free(handle);
        return rc;
    }
    if (fs_is_writable(handle)) {
        handle->is_counted = true;
        file_add_writer(handle->file);
    }
    lock_scope_init(&handle->scope);
    (void)pthread_mutex_init(&handle->record_lock, nullptr);
    (void)pthread_mutex_init(&handle->conflict_lock, nullptr);
    (void)file_check_losses(handle->file, &handle->file_losses);
    *ret_handle = handle;
    return 0;
}

void fs_note_writer(struct fs_file *handle)
{
    if (fs_is_writable(handle) && !atomic_exchange(&handle->is_writer, true)) {
        file_note_change(handle->file);
        if (!handle->is_new) {
            announcer_note_writer(&handle->client->announcer,
                                  inode_number(handle->inode));
        }
        if (handle->locks.handle != 0) { /* or it has no record yet */
            fs_record_handle(handle, 0);
        }
    }
}

void fs_end_writer(struct fs_file *handle)
{
    struct inode *inode = handle->inode;
    Gabion__Attr attr;
    bool must_report;

    handle->is_writer = false;
    if (!atomic_exchange(&handle->is_counted, false)) {
        return;
    }
    assert(fs_is_writable(handle));
    must_report = file_remove_writer(
        handle->file, inode_attr(inode, &attr) ? attr.ctime_ns : 0);
    announcer_note_close(&handle->client->announcer, inode_number(inode),
                         must_report && !inode_info(inode).is_draft);
}

void fs_free_handle(struct fs_file *handle)
{
    fs_end_writer(handle);
    if (handle->is_broken) {
        inode_pages_count_broken(handle->inode, -1);
    }
    if ((handle->flags & FS_OPEN_EXEC) != 0) {
        inode_program_end(handle->inode);
    }
    lock_scope_close(&handle->scope);
    (void)pthread_mutex_destroy(&handle->record_lock);
    (void)pthread_mutex_destroy(&handle->conflict_lock);
    inode_close(handle->inode);
    free(handle);
}

int fs_log_failure(const struct fs_file *handle, const char *what, int rc)
{
    uint64_t dropped;

    if (rc != 0 &&
        log_limit_allow(&handle->client->io_errors, LOG_PERIOD_MS, &dropped)) {
        log_error("cannot %s ino=%#llx error=%s more=%llu", what,
                  (unsigned long long)inode_number(handle->inode), err_text(rc),
                  (unsigned long long)dropped);
    }
    return rc;
}

void fs_break_handle(struct fs_file *handle)
{
    if (!atomic_exchange(&handle->is_broken, true)) {
        inode_pages_count_broken(handle->inode, 1);
    }
}

/* No write may precede the policy, which may require encryption. */
static int check_inherited(struct fs_file *handle)
{
    Gabion__Attr attr;
    int rc = fs_attr_get(handle->client, handle->inode, &attr);

    if (rc == -ENOENT || (rc == 0 && attr.nlink == 0 &&
                          !inode_info(handle->inode).may_open_orphan)) {
        fs_break_handle(handle);
        return -EIO;
    }
    if (rc == 0) {
        file_set_policy(handle->file, attr.policy);
        handle->is_unchecked = false;
    }
    return rc;
}

int fs_check_handle(struct fs_file *handle)
{
    if (handle->is_broken) {
        return -EIO;
    }
    return handle->is_unchecked ? check_inherited(handle) : 0;
}

int fs_check_locks(struct fs_file *handle)
{
    int rc = session_is_evicted(handle->client->session)
                 ? -EIO
                 : fs_check_handle(handle);

    return rc != 0
               ? rc
               : file_locks_check(handle->client->locks,
                                  inode_number(handle->inode), &handle->locks);
}

void fs_describe_handle(struct fs_file *handle,
                        struct arena *arena,
                        Gabion__SavedHandle *saved)
{
    saved->flags = handle->flags;
    saved->is_broken = handle->is_broken;
    saved->is_writer = handle->is_writer;
    saved->bypasses_cache = handle->bypasses_cache;
    lock_scope_save(&handle->scope, arena, saved);
}

/* With the name, a lost lock also fences SQLite's log and journal. */
void fs_record_handle(struct fs_file *handle, uint64_t opened_by)
{
    if (handle->client->config.ledger == nullptr) {
        return;
    }
    struct file_origin origin = inode_name_origin(handle->inode);
    Gabion__SavedHandle saved;
    struct arena arena = { 0 };

    LOCK_GUARD(&handle->record_lock);
    gabion__saved_handle__init(&saved);
    fs_describe_handle(handle, &arena, &saved);
    saved.number = handle->locks.handle;
    saved.ino = inode_number(handle->inode);
    saved.parent = origin.parent;
    saved.name = origin.name;
    saved.opened_by = opened_by;
    ledger_put(handle->client->config.ledger,
               LEDGER_KEY(LEDGER_HANDLES, saved.number, 0), &saved.base);
    arena_close(&arena);
}
