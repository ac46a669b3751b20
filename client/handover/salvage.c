/* The handles in the ledger, and what becomes of them after a crash. */
#include <stdlib.h>

#include "cluster/meta/attr_copy.h"

#include "client/fs_handover.h"
#include "client/fs_impl.h"
#include "client/inode/inode_handover.h"
#include "client/inode/snapshot_id.h"
#include "client/lock/lock_handover.h"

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
    file->locks.record = &record->has_locks;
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
    } else if (!fs_is_snapshot(handle->ino)) {
        Gabion__SavedHandle dir = GABION__SAVED_HANDLE__INIT;

        fs_dir_save(handle->object, &dir);
        handle->record->found_in = dir.parent;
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
        file_locks_end_record(client->locks, &file->locks);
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
    inode->kernel_size = attr->nlink > 0 ? attr->size : UINT64_MAX;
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

/* Returns false if the inode has no name, and so has ended with the session
 * that held it. After a failure of its shard, that is left to
 * fs_check_handle(). */
static bool may_exist(struct client *client,
                      const struct ledger_handle *record,
                      bool is_down[SHARDS_MAX],
                      Gabion__Attr *ret_attr)
{
    uint32_t shard = meta_client_shard(client->meta, record->ino);
    int rc = is_down[shard]
                 ? -EHOSTUNREACH
                 : meta_client_get_attr(client->meta, record->ino, ret_attr);

    if (rc == 0) {
        return ret_attr->nlink > 0;
    }
    gabion__attr__init(ret_attr);
    ret_attr->ino = record->ino;
    ret_attr->mode = record->is_directory ? S_IFDIR : S_IFREG;
    is_down[shard] = rc != -ENOENT;
    return is_down[shard];
}

static void salvage_handle(struct client *client,
                           const struct ledger_handle *record,
                           bool is_down[SHARDS_MAX],
                           struct arena *arena,
                           Gabion__SavedMount *saved)
{
    Gabion__SavedHandle *handle = SAVED_ADD(arena, saved, handle, saved_handle);
    Gabion__Attr attr;
    bool is_gone;

    handle->number = record->number;
    handle->ino = record->ino;
    handle->is_directory = record->is_directory;
    if (fs_is_snapshot(record->ino)) {
        return;
    }
    is_gone = !may_exist(client, record, is_down, &attr);
    salvage_inode(record, &attr, arena,
                  SAVED_ADD(arena, saved, inode, saved_inode));
    handle->flags = record->flags;
    handle->bypasses_cache = record->bypasses_cache;
    handle->parent = record->found_in;
    handle->has_loss = bsearch(&record->ino, saved->lost_ino, saved->n_lost_ino,
                               sizeof record->ino, compare_ino) != NULL;
    handle->locks = record->has_locks ? lost_locks(arena) : NULL;
    handle->is_broken =
        record->is_broken || record->has_locks || is_gone ||
        (handle->has_loss && (record->flags & O_ACCMODE) != O_RDONLY);
}

void fs_salvage(struct client *client,
                struct ledger *ledger,
                struct arena *arena,
                Gabion__SavedMount *saved)
{
    size_t n;
    const struct ledger_handle *records =
        ledger_records(ledger, LEDGER_HANDLES, &n);
    bool is_down[SHARDS_MAX] = { false };

    list_losses(ledger, arena, saved);
    for (size_t i = 0; i < n; i++) {
        if (records[i].number != 0) {
            salvage_handle(client, &records[i], is_down, arena, saved);
        }
    }
}
