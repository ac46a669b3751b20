/* The file locks that shards have granted to processes on this mount. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/log.h"

#include "client/inode/inode_name.h"
#include "client/lock/file_locks_internal.h"
#include "client/lock/lock_handover.h"

/* Delay before a failed release is retried. */
constexpr int OWED_PAUSE_MS = 1000;

struct held *held_first(const struct file_locks *locks, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&locks->held, hash_u64(ino)), struct held,
                      link);
}

struct held *held_next(const struct held *held)
{
    return HASH_ENTRY(hash_table_find_next(&held->link), struct held, link);
}

bool held_matches(const struct held *held, uint64_t owner, bool whole)
{
    return held->owner == owner && held->whole == whole;
}

struct held *held_get_locked(struct file_locks *locks,
                             const Gabion__LockFile *lock,
                             struct file_lock_holder *holder)
{
    struct held *held = held_first(locks, lock->ino);

    while (held != nullptr && (!held_matches(held, lock->owner, lock->whole) ||
                               held->holder != holder)) {
        held = held_next(held);
    }
    if (held != nullptr) {
        return held;
    }
    held = calloc(1, sizeof *held);
    if (held != nullptr) {
        held->ino = lock->ino;
        held->owner = lock->owner;
        held->whole = lock->whole;
        held->holder = holder;
        held->is_for_append = lock->whole && lock->last != INT64_MAX;
        hash_table_insert(&locks->held, &held->link, hash_u64(lock->ino));
        holder->has_locks = true;
    }
    return held;
}

void held_drop_locked(struct file_locks *locks, struct held *held)
{
    if (!held->is_held && held->n_trying == 0 && !held->is_releasing) {
        if (held->holder == nullptr) {
            LIST_REMOVE(held, unreleased_link);
        }
        hash_table_remove(&locks->held, &held->link);
        free(held);
    }
}

void held_prune_locked(struct file_locks *locks, uint64_t ino)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &locks->held, hash_u64(ino)) {
        held_drop_locked(locks, HASH_ENTRY(link, struct held, link));
    }
    file_locks_record_locked(locks, ino);
}

int held_submit(struct file_locks *locks,
                const Gabion__LockFile *lock,
                bool is_granted,
                struct file_lock_grant *ret_view)
{
    Gabion__LockFile body = *lock;
    Gabion__Op op = GABION__OP__INIT;
    struct file_lock_grant unused;
    struct session_result result;
    const Gabion__Attr *attr;
    int rc;

    op.body_case = GABION__OP__BODY_LOCK_FILE;
    op.lock_file = &body;
    op.is_granted = is_granted;
    ret_view = ret_view != nullptr ? ret_view : &unused;
    ret_view->request_stamp = inode_table_now(locks->config.inodes);
    if (lock->waits) {
        file_locks_record_place(locks, lock, true);
    }
    file_locks_record(locks, lock->ino);
    rc = session_submit(locks->config.session, lock->ino, &op, &result);
    ret_view->session = op.session;
    attr = session_result_attr(&result, lock->ino);
    if (rc == 0 && lock->type != FILE_LOCK_NONE) {
        /* Those of a directory are blank while a transaction changes it. */
        rc = result.op != nullptr && result.op->n_attr > 0 ? 0 : -EPROTO;
        ret_view->attr.ino = 0;
    }
    if (rc == 0 && attr != nullptr) {
        ret_view->attr = *attr;
    }
    session_result_clear(&result);
    return rc;
}

void held_mark_locked(struct file_locks *locks,
                      const Gabion__LockFile *lock,
                      bool is_releasing,
                      int rc)
{
    struct held *held = held_first(locks, lock->ino);

    for (; held != nullptr; held = held_next(held)) {
        if (held_matches(held, lock->owner, lock->whole)) {
            held->is_releasing = is_releasing;
            held->is_held = held->is_held && rc != 0;
            held->due_ms = clock_mono_ms() + OWED_PAUSE_MS;
        }
    }
}

static bool guards_other_files_locked(const struct file_locks *locks,
                                      const Gabion__LockFile *lock)
{
    const struct held *held = held_first(locks, lock->ino);

    while (held != nullptr && (!held_matches(held, lock->owner, lock->whole) ||
                               held->is_for_append)) {
        held = held_next(held);
    }
    return held != nullptr && locks->config.files != nullptr;
}

int held_release_locked(struct file_locks *locks,
                        uint64_t ino,
                        uint64_t owner,
                        bool whole)
{
    Gabion__LockFile lock = GABION__LOCK_FILE__INIT;
    struct file *file = file_locks_find_file(locks, ino);
    bool guards;
    int rc;

    if (file != nullptr) {
        file_unlocked(file);
        file_put(file);
    }
    lock.ino = ino;
    lock.owner = owner;
    lock.whole = whole;
    lock.last = INT64_MAX;
    held_admit_locked(locks, &lock);
    held_mark_locked(locks, &lock, true, -EINPROGRESS);
    guards = guards_other_files_locked(locks, &lock);
    (void)pthread_mutex_unlock(&locks->lock);
    rc = guards ? file_store_hand_over(locks->config.files, ino) : 0; /* W5 */
    rc = rc != 0 ? rc : held_submit(locks, &lock, false, nullptr);
    if (rc != 0) {
        log_warn("cannot release a file lock, retrying ino=%#llx error=%s",
                 (unsigned long long)ino, err_text(rc));
    }
    (void)pthread_mutex_lock(&locks->lock);
    held_mark_locked(locks, &lock, false, rc);
    lock_waits_wake_locked(locks, ino);
    return rc;
}

/* Whether the owner may also hold locks of this kind through another holder.
 * The shard does not distinguish them. */
static bool is_elsewhere_locked(struct file_locks *locks,
                                const struct held *held)
{
    const struct held *other = held_first(locks, held->ino);

    while (other != nullptr &&
           !(other != held && (other->is_held || other->n_trying > 0) &&
             held_matches(other, held->owner, held->whole))) {
        other = held_next(other);
    }
    return other != nullptr;
}

void held_release_closed_locked(struct file_locks *locks, struct held *held)
{
    /* The session may have ended since file_locks_begin_close(). */
    if (!held->is_held || is_elsewhere_locked(locks, held)) {
        held->is_held = false;
        held->is_releasing = false;
    } else {
        (void)held_release_locked(locks, held->ino, held->owner, held->whole);
    }
}

static bool covers(const Gabion__LockFile *lock, uint64_t byte)
{
    return !lock->whole && lock->first <= byte && lock->last >= byte;
}

static bool covers_presence(const struct file_locks *locks,
                            const Gabion__LockFile *lock)
{
    bool for_lmdb = covers(lock, LMDB_PRESENCE_BYTE);
    bool for_wal = covers(lock, WAL_PRESENCE_BYTE);

    return for_lmdb != for_wal &&
                   inode_name_is_lmdb_lock(locks->config.inodes, lock->ino)
               ? for_lmdb
               : for_wal;
}

void held_admit_locked(struct file_locks *locks, const Gabion__LockFile *lock)
{
    struct held *held =
        covers_presence(locks, lock) ? held_first(locks, lock->ino) : nullptr;

    for (; held != nullptr; held = held_next(held)) {
        if (held_matches(held, lock->owner, false)) {
            held->is_admitted = lock->type != FILE_LOCK_NONE && held->is_held &&
                                !held->is_releasing;
        }
    }
}

void file_locks_admit(struct file_locks *locks, const Gabion__LockFile *lock)
{
    LOCK_GUARD(&locks->lock);
    held_admit_locked(locks, lock);
    file_locks_record_locked(locks, lock->ino);
}

bool file_locks_has_admitted(struct file_locks *locks, uint64_t ino)
{
    LOCK_GUARD(&locks->lock);
    const struct held *held = held_first(locks, ino);

    while (held != nullptr && !(held->is_admitted && held->is_held)) {
        held = held_next(held);
    }
    return held != nullptr;
}
