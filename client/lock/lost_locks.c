/* Locks that have expired while their programs still rely on them.
 *
 * A program can change a locked file through other descriptors than the one it
 * has locked, by path, or through a child process. The kernel does not identify
 * the descriptor of fchmod(2) or of a dirty page either. A lost lock therefore
 * fences the whole file on this mount, until the close that would have released
 * the lock. Only descriptors that hold a new lock are exempt.
 *
 * SQLite never locks its write-ahead log, so a lost lock on the log's index
 * fences the log too. One on a database fences the data and the name of its
 * journal, until the unlock. The next holder would play that journal back. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/log.h"

#include "client/inode/inode_name.h"
#include "client/lock/file_locks_internal.h"

/* How long a change waits for a lost lock to be closed. close(2) returns before
 * the kernel's RELEASE request has been served. */
constexpr int RELEASE_WAIT_MS = 200;

struct file *file_locks_find_file(const struct file_locks *locks, uint64_t ino)
{
    return locks->config.files != nullptr ? file_find(locks->config.files, ino)
                                          : nullptr;
}

void lost_locks_add_locked(struct file_locks *locks,
                           const Gabion__LockFile *lock,
                           struct file_lock_holder *holder)
{
    struct file *file;

    holder->is_lost = true;
    if (holder->is_idle) {
        return;
    }
    file = file_locks_find_file(locks, lock->ino);
    log_warn("file lock lost because the session expired ino=%#llx",
             (unsigned long long)lock->ino);
    if (ARRAY_GROW(&locks->lost, locks->n_lost) == 0) {
        locks->lost[locks->n_lost++] =
            (struct lost_lock){ lock->ino, lock->owner, lock->whole, holder,
                                true };
    } else {
        log_error("out of memory: only the locked descriptor is fenced "
                  "ino=%#llx",
                  (unsigned long long)lock->ino);
    }
    if (file != nullptr) {
        file_fence(file);
        file_put(file);
    }
}

void lost_locks_close_locked(struct file_locks *locks,
                             uint64_t ino,
                             uint64_t owner,
                             const struct file_lock_holder *holder)
{
    for (size_t i = locks->n_lost; i-- > 0;) {
        struct lost_lock *lost = &locks->lost[i];

        if (lost->ino == ino &&
            (holder != nullptr ? lost->holder == holder
                               : !lost->whole && lost->owner == owner)) {
            *lost = locks->lost[--locks->n_lost];
            (void)pthread_cond_broadcast(&locks->changed);
        }
    }
}

void lost_locks_unlock_locked(struct file_locks *locks,
                              const Gabion__LockFile *lock)
{
    if (lock->type != FILE_LOCK_NONE || lock->first > 0 ||
        lock->last < INT64_MAX) {
        return;
    }
    for (size_t i = 0; i < locks->n_lost; i++) {
        struct lost_lock *lost = &locks->lost[i];

        if (lost->ino == lock->ino && lost->owner == lock->owner) {
            lost->fences_journal = false;
            file_locks_record_locked(locks, lock->ino);
        }
    }
}

static bool is_fenced_journal_locked(const struct file_locks *locks,
                                     uint64_t ino)
{
    for (size_t i = 0; i < locks->n_lost; i++) {
        if (locks->lost[i].fences_journal &&
            inode_name_is_journal_of(locks->config.inodes, ino,
                                     locks->lost[i].ino)) {
            return true;
        }
    }
    return false;
}

static bool has_lost_locked(const struct file_locks *locks, uint64_t ino)
{
    bool has = is_fenced_journal_locked(locks, ino);

    for (size_t i = 0; !has && i < locks->n_lost; i++) {
        has = locks->lost[i].ino == ino ||
              inode_name_is_wal_of(locks->config.inodes, ino,
                                   locks->lost[i].ino) ||
              inode_name_is_lmdb_data_of(locks->config.inodes, ino,
                                         locks->lost[i].ino);
    }
    return has;
}

/* Whether the holder may have a lock. `file` is NULL unless they are leased. */
static bool has_live_locked(const struct file_locks *locks,
                            const struct leased_file *file,
                            uint64_t ino,
                            const struct file_lock_holder *holder)
{
    const struct lock_range *range = file != nullptr ? file->ranges : nullptr;
    const struct held *held = held_first(locks, ino);

    while (range != nullptr && range->holder != holder) {
        range = range->next;
    }
    while (held != nullptr && !(held->is_held && held->holder == holder)) {
        held = held_next(held);
    }
    return range != nullptr || held != nullptr;
}

int file_locks_check_change(struct file_locks *locks,
                            uint64_t ino,
                            const struct file_lock_holder *holder,
                            bool is_writeback)
{
    int64_t until_ms;
    bool is_fenced;

    if (holder != nullptr && holder->is_lost) {
        return -EIO;
    }
    if (locks->n_lost == 0) {
        return 0;
    }
    until_ms = clock_mono_ms() + RELEASE_WAIT_MS;
    LOCK_GUARD(&locks->lock);
    is_fenced = has_lost_locked(locks, ino) &&
                (holder == nullptr || is_writeback ||
                 !has_live_locked(locks, leased_locks_find_locked(locks, ino),
                                  ino, holder));
    while (is_fenced && !is_writeback &&
           clock_cond_wait(&locks->changed, &locks->lock, until_ms)) {
        is_fenced = has_lost_locked(locks, ino);
    }
    return is_fenced ? -EIO : 0;
}

static bool removes_journal_locked(const struct file_locks *locks,
                                   const Gabion__Unlink *unlink)
{
    char name[NAME_MAX + 1];

    (void)snprintf(name, sizeof name, "%.*s", (int)unlink->name.len,
                   (const char *)unlink->name.data);
    for (size_t i = 0; i < locks->n_lost; i++) {
        if (locks->lost[i].fences_journal &&
            inode_name_is_journal(locks->config.inodes, unlink->parent, name,
                                  locks->lost[i].ino)) {
            return true;
        }
    }
    return false;
}

static bool changes_journal(struct file_locks *locks, const Gabion__Op *op)
{
    uint64_t ino = session_op_changed_ino(op);

    if (locks->n_lost == 0 ||
        (ino == 0 && op->body_case != GABION__OP__BODY_UNLINK)) {
        return false;
    }
    LOCK_GUARD(&locks->lock);
    return ino != 0 ? is_fenced_journal_locked(locks, ino)
                    : removes_journal_locked(locks, op->unlink);
}

bool file_locks_is_fenced(struct file_locks *locks, const Gabion__Op *op)
{
    uint64_t ino = session_op_changed_ino(op);
    struct file *file = ino != 0 ? file_locks_find_file(locks, ino) : nullptr;
    bool is_fenced = file != nullptr && file_is_fenced(file);

    file_put(file);
    return is_fenced || changes_journal(locks, op);
}
