/* Turns the records of a crashed process into what fs_save() would have
 * written, so that fs_load() serves both.
 *
 * The successor gets the records from ledger_read(), with each table sorted by
 * its key, and asks the kernel which requests still await a reply. It will
 * repeat those calls. fs_recover_calls() keeps their steps, so that none is
 * done twice. It drops the handles that they have opened, which the kernel
 * never got.
 *
 * fs_recover() then adds what the ledger does not follow. It moves each lock
 * from the record of its file to its handle, marks the handles of files that
 * have lost changes, and gives each inode a lookup count. All attributes in the
 * kernel, and the pages of all open files, count as stale.
 *
 * What can go wrong:
 *
 * - The crash has interrupted a close, so that a lock has no handle. If a shard
 *   may have the lock, assign_locks() leaves it for the successor to release.
 * - The ledger is damaged, or one successor after another has crashed on it.
 *   fs_drop_changes() then runs first, and drops the session with all changes
 *   and locks (H6). It breaks each handle that can write, had a lock, or
 *   belongs to a file that is known to have lost changes. Any record may be
 *   missing, so no function here relies on finding one.
 * - The successor crashes too. Only fs_recover_calls() changes the ledger, and
 *   it erases only what the next successor would drop as well. */
#include <assert.h>
#include <sys/stat.h>

#include "common/sorted.h"

#include "client/api/fs_handover.h"
#include "client/api/snapshot_id.h"
#include "client/fs/fs_impl.h"

/* -------------------------------------------------------------------- calls */

void fs_recover_calls(struct ledger *ledger,
                      Gabion__SavedMount *saved,
                      bool (*is_repeated)(const Gabion__SavedMount *saved,
                                          uint64_t call))
{
    size_t n = 0;

    assert(!saved->is_after_crash); /* no dropped handle may have got locks */
    for (size_t i = 0; i < saved->n_outcome; i++) {
        Gabion__SavedOutcome *outcome = saved->outcome[i];

        if (outcome->step == STEP_NONE || is_repeated(saved, outcome->id)) {
            saved->outcome[n++] = outcome;
        } else {
            call_end(ledger, outcome->id);
        }
    }
    saved->n_outcome = n;
    n = 0;
    for (size_t i = 0; i < saved->n_handle; i++) {
        Gabion__SavedHandle *handle = saved->handle[i];

        if (is_repeated(saved, handle->opened_by)) {
            ledger_erase(ledger, LEDGER_KEY(LEDGER_HANDLES, handle->number, 0));
        } else {
            saved->handle[n++] = handle;
        }
    }
    saved->n_handle = n;
}

/* -------------------------------------------------------------------- locks */

DEFINE_ORDER(by_number, Gabion__SavedHandle *, handle, (*handle)->number);

static Gabion__SavedHandle *find_handle(const Gabion__SavedMount *saved,
                                        uint64_t number)
{
    Gabion__SavedHandle **found =
        SEARCH(saved->handle, saved->n_handle, by_number,
               &(Gabion__SavedHandle){ .number = number });

    return found != nullptr ? *found : nullptr;
}

static void add_lock(struct arena *arena,
                     const Gabion__SavedLock *lock,
                     Gabion__SavedHandle *handle)
{
    Gabion__SavedLocks **locks =
        lock->is_for_append ? &handle->append_lock : &handle->locks;

    assert(lock->handle == handle->number);
    if (*locks == nullptr) {
        *locks = SAVED_NEW(arena, saved_locks);
    }
    if (lock->is_for_append) {
        handle->append_owner =
            lock->leased != nullptr ? lock->leased->owner : lock->held->owner;
    }
    if (lock->leased != nullptr) {
        *SAVED_ADD(arena, *locks, leased, lock_file) = *lock->leased;
    } else if (lock->held != nullptr) {
        *SAVED_ADD(arena, *locks, held, saved_lock_owner) = *lock->held;
    } else {
        *SAVED_ADD(arena, *locks, lost, saved_lock_owner) = *lock->lost;
        (*locks)->is_lost = true;
    }
}

/* Move the locks to their handles. Those that stay are to be released. */
static void assign_locks(struct arena *arena,
                         Gabion__SavedMount *saved,
                         Gabion__SavedFileLocks *file)
{
    size_t n = 0;

    for (size_t i = 0; i < file->n_lock; i++) {
        Gabion__SavedHandle *handle = find_handle(saved, file->lock[i]->handle);

        if (handle != nullptr) {
            add_lock(arena, file->lock[i], handle);
        } else if (file->lock[i]->held != nullptr) {
            file->lock[n++] = file->lock[i];
        }
    }
    file->n_lock = n;
}

/* ------------------------------------------------------- inodes and handles */

static bool is_lost(const Gabion__SavedMount *saved, uint64_t ino)
{
    return SEARCH(saved->lost_ino, saved->n_lost_ino, by_u64, ino) != nullptr;
}

DEFINE_ORDER(by_ino, Gabion__SavedInode *, inode, (*inode)->ino);
DEFINE_ORDER(by_leased_ino, Gabion__SavedLease *, lease, (*lease)->ino);

/* An invalidation would cross a READ in progress, which may have to lower the
 * size (inode_size.c). Unless the file was owned, a recall covers its
 * attributes until they go with its stale pages. */
static bool may_keep_attr(const Gabion__SavedMount *saved,
                          const Gabion__SavedHandle *handle)
{
    return saved->session != nullptr && !handle->is_directory &&
           SEARCH(saved->lease, saved->n_lease, by_leased_ino,
                  &(Gabion__SavedLease){ .ino = handle->ino }) == nullptr;
}

/* The inode may be among the first `n_listed`, which are sorted. The later
 * entry adds to the earlier. */
static void add_open_inode(struct arena *arena,
                           const Gabion__SavedHandle *handle,
                           size_t n_listed,
                           Gabion__SavedMount *saved)
{
    Gabion__SavedInode *inode = SAVED_ADD(arena, saved, inode, saved_inode);
    Gabion__SavedInode **listed;

    inode->ino = handle->ino;
    inode->mode = handle->is_directory ? S_IFDIR : S_IFREG;
    inode->found_in = handle->parent;
    inode->name = handle->name;
    inode->content = SAVED_NEW(arena, saved_content);
    inode->content->has_pages = true;
    inode->content->has_stale_pages = true;
    inode->was_owned = !may_keep_attr(saved, handle);
    listed = SEARCH(saved->inode, n_listed, by_ino, inode);
    if (listed != nullptr) {
        (*listed)->was_owned = inode->was_owned;
    }
}

/* Each alias has a reference, and gets a FORGET of its own. */
static void count_aliases(Gabion__SavedMount *saved)
{
    for (size_t i = 0; i < saved->n_alias && saved->n_inode > 0; i++) {
        Gabion__SavedInode **inode =
            SEARCH(saved->inode, saved->n_inode, by_ino,
                   &(Gabion__SavedInode){ .ino = saved->alias[i]->ino });

        if (inode != nullptr) {
            (*inode)->lookups++;
        }
    }
}

void fs_recover(struct arena *arena, Gabion__SavedMount *saved)
{
    size_t n_listed = saved->n_inode;

    assert(!saved->is_after_crash); /* or it would count the lookups twice */
    count_aliases(saved);           /* while the inodes are still sorted */
    for (size_t i = 0; i < n_listed; i++) {
        saved->inode[i]->was_owned = true;
    }
    for (size_t i = 0; i < saved->n_file_locks; i++) {
        assign_locks(arena, saved, saved->file_locks[i]);
    }
    for (size_t i = 0; i < saved->n_handle; i++) {
        Gabion__SavedHandle *handle = saved->handle[i];

        assert(i == 0 || saved->handle[i - 1]->number <= handle->number);
        handle->has_loss = is_lost(saved, handle->ino);
        handle->was_synced = handle->locks != nullptr;
        if (!fs_is_snapshot(handle->ino)) {
            add_open_inode(arena, handle, n_listed, saved);
        }
    }
    /* The kernel forgets an inode all at once, so its FORGET covers this count.
     */
    for (size_t i = 0; i < saved->n_inode; i++) {
        saved->inode[i]->lookups++;
        saved->inode[i]->kernel_size = UINT64_MAX;
        saved->inode[i]->attr_ms = SHARED_LEASE_TERM_MS;
        /* A rename in progress may have looked up that name. */
        saved->inode[i]->name_used_ms = saved->inode[i]->name[0] != '\0';
    }
    /* The losses that no fsync has reported are in `lost_ino`. */
    saved->error_seq = saved->session != nullptr ? saved->session->n_lost : 0;
    for (size_t i = 0; i < saved->n_handle; i++) {
        saved->handle[i]->error_seq = saved->error_seq;
    }
    saved->is_after_crash = true;
    saved->has_unknown_inodes = true;
    saved->has_unreported_loss =
        saved->n_lost_ino > 0 || saved->damage != nullptr;
}

/* ------------------------------------------------------------------- damage */

static void list_losses(struct arena *arena, Gabion__SavedMount *saved)
{
    uint64_t *inos = ARENA_NEW(arena, uint64_t,
                               saved->n_lost_ino + saved->n_file +
                                   saved->n_piece + saved->n_op);
    size_t n = 0;

    for (size_t i = 0; i < saved->n_lost_ino; i++) {
        inos[n++] = saved->lost_ino[i];
    }
    for (size_t i = 0; i < saved->n_file; i++) {
        inos[n++] = saved->file[i]->ino;
    }
    for (size_t i = 0; i < saved->n_piece; i++) {
        inos[n++] = saved->piece[i]->ino;
    }
    for (size_t i = 0; i < saved->n_op; i++) {
        if (saved->op[i]->op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
            inos[n++] = saved->op[i]->ino[0];
        }
    }
    SORT(inos, n, by_u64);
    saved->lost_ino = inos;
    saved->n_lost_ino = n;
}

/* An intact change may depend on one that is missing, so all are dropped. */
void fs_drop_changes(struct arena *arena, Gabion__SavedMount *saved)
{
    assert(saved->damage != nullptr && !saved->is_after_crash); /* H6 */
    list_losses(arena, saved);
    for (size_t i = 0; i < saved->n_file_locks; i++) {
        assign_locks(arena, saved, saved->file_locks[i]);
    }
    for (size_t i = 0; i < saved->n_handle; i++) {
        Gabion__SavedHandle *handle = saved->handle[i];

        handle->is_broken = handle->locks != nullptr ||
                            is_lost(saved, handle->ino) ||
                            (handle->flags & O_ACCMODE) != O_RDONLY;
        handle->locks = handle->append_lock = nullptr;
    }
    saved->dead_session =
        saved->session != nullptr ? saved->session->number : 0;
    saved->session = nullptr;
    saved->n_op = saved->n_outcome = saved->n_lease = 0;
    saved->n_file = saved->n_piece = 0;
    saved->n_file_locks = saved->n_place = 0;
}
