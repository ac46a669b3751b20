/* The handles in the ledger, and what becomes of them after a crash. */
#include <stdlib.h>

#include "cluster/meta/attr_copy.h"

#include "client/fs_handover.h"
#include "client/fs_impl.h"
#include "client/inode/inode_handover.h"
#include "client/inode/snapshot_id.h"

static struct fs_file *live_file(const struct fs_handle *handle)
{
    return handle->is_directory || fs_is_snapshot(handle->ino) ? NULL
                                                               : handle->object;
}

/* With the name, a lost lock also fences SQLite's log and journal. */
static void record_file(struct fs_file *file, struct ledger_handle *record)
{
    const struct file_origin origin = inode_name_origin(file->inode);

    record->found_in = origin.parent;
    memcpy(record->name, origin.name, sizeof record->name);
    record->flags = file->flags;
    record->bypasses_cache = file->bypasses_cache;
    record->is_broken =
        file->is_broken || (file->has_loss && fs_is_writable(file));
    file->record = record;
    fs_record_locks(file);
}

int fs_handle_record(struct client *client, struct fs_handle *handle)
{
    struct fs_file *file = live_file(handle);

    if (client->config.ledger == NULL) {
        return 0;
    }
    handle->record = ledger_take(client->config.ledger, LEDGER_HANDLES);
    if (handle->record == NULL) {
        return -ENFILE;
    }
    if (file != NULL) {
        record_file(file, handle->record);
    }
    handle->record->ino = handle->ino;
    handle->record->is_directory = handle->is_directory;
    handle->record->number = handle->number;
    return 0;
}

void fs_handle_erase(struct client *client, struct fs_handle *handle)
{
    struct fs_file *file = live_file(handle);

    if (file != NULL) {
        file->record = NULL;
    }
    ledger_give(client->config.ledger, LEDGER_HANDLES, handle->record);
    handle->record = NULL;
}

void fs_adopt(struct client *client, uint64_t ino)
{
    if (!fs_is_snapshot(ino)) {
        inode_adopt(client->inodes, ino);
    }
}

/* ----------------------------------------------------------- after a crash */

static int compare_ino(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

static void list_losses(struct ledger *ledger,
                        struct arena *arena,
                        Gabion__SavedMount *saved)
{
    size_t n;
    const uint64_t *inos = ledger_records(ledger, LEDGER_UNSAVED, &n);

    saved->lost_ino = ARENA_NEW(arena, uint64_t, n + 1);
    for (size_t i = 0; i < n; i++) {
        if (inos[i] != 0) {
            saved->lost_ino[saved->n_lost_ino++] = inos[i];
        }
    }
    qsort(saved->lost_ino, saved->n_lost_ino, sizeof *inos, compare_ino);
}

/* Nothing that the kernel has cached of an open inode can be trusted. */
static void salvage_inode(const struct ledger_handle *record,
                          const Gabion__Attr *attr,
                          struct arena *arena,
                          Gabion__SavedInode *inode)
{
    inode->ino = record->ino;
    inode->lookups = 1;
    inode->found_in = record->found_in;
    inode->name =
        arena_copy(arena, record->name, strnlen(record->name, NAME_MAX));
    inode->kernel_size = attr->size;
    inode->was_owned = true;
    inode->attr_ms = SHARED_LEASE_TERM_MS;
    inode->content = SAVED_NEW(arena, saved_content);
    inode->content->attr = SAVED_NEW(arena, attr);
    *inode->content->attr = attr_copy(attr);
    inode->content->has_pages = true;
    inode->content->has_stale_pages = true;
}

/* The owners are not known, so the file is fenced until the handle is closed.
 */
static Gabion__SavedLocks *lost_locks(struct arena *arena)
{
    Gabion__SavedLocks *locks = SAVED_NEW(arena, saved_locks);
    Gabion__SavedLockOwner *lost =
        SAVED_ADD(arena, locks, lost, saved_lock_owner);

    locks->is_lost = true;
    lost->whole = true;
    lost->fences_journal = true;
    return locks;
}

/* An inode without a name has ended with the session that held it. One that
 * the shard cannot read counts as such, so that it does not end the mount. */
static int salvage_handle(struct client *client,
                          const struct ledger_handle *record,
                          struct arena *arena,
                          Gabion__SavedMount *saved)
{
    Gabion__SavedHandle *handle = SAVED_ADD(arena, saved, handle, saved_handle);
    Gabion__Attr attr = GABION__ATTR__INIT;
    int rc;

    handle->number = record->number;
    handle->ino = record->ino;
    handle->is_directory = record->is_directory;
    if (fs_is_snapshot(record->ino)) {
        return 0;
    }
    rc = meta_client_get_attr(client->meta, record->ino, &attr);
    if (rc != 0 && rc != -ENOENT && rc != -ESTALE && rc != -EIO) {
        return rc;
    }
    salvage_inode(record, &attr, arena,
                  SAVED_ADD(arena, saved, inode, saved_inode));
    handle->flags = record->flags;
    handle->bypasses_cache = record->bypasses_cache;
    handle->parent = record->ino != client->root && attr.parent != 0
                         ? attr.parent
                         : record->ino;
    handle->has_loss = bsearch(&record->ino, saved->lost_ino, saved->n_lost_ino,
                               sizeof record->ino, compare_ino) != NULL;
    handle->locks = record->has_locks ? lost_locks(arena) : NULL;
    handle->is_broken =
        record->is_broken || record->has_locks || attr.nlink == 0 ||
        (handle->has_loss && (record->flags & O_ACCMODE) != O_RDONLY);
    return 0;
}

int fs_salvage(struct client *client,
               struct ledger *ledger,
               struct arena *arena,
               Gabion__SavedMount *saved)
{
    size_t n;
    const struct ledger_handle *records =
        ledger_records(ledger, LEDGER_HANDLES, &n);
    int rc = 0;

    list_losses(ledger, arena, saved);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (records[i].number != 0) {
            rc = salvage_handle(client, &records[i], arena, saved);
        }
    }
    return rc;
}
