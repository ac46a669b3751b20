/* Confines a SQLite database in WAL mode to one mount at a time.
 *
 * Its connections share an index by mapping the file NAME-shm, and mappings on
 * two machines are not one memory. Each process that uses the index first tests
 * the lock on WAL_PRESENCE_BYTE, and then holds it. Both steps fail while
 * another mount holds that lock, even though it is shared.
 *
 * A process is admitted if it has got the lock exclusively, or while an
 * admitted process on this mount still held it. Otherwise the mount searches
 * for other holders after taking the lock, so of two mounts at least one finds
 * the other. */
#include "client/fs_impl.h"

#define LOG_PERIOD_MS 5000

bool fs_wal_is_presence(const struct fs_file *handle,
                        const Gabion__LockFile *lock)
{
    return !lock->whole && lock->type != FILE_LOCK_NONE &&
           lock->first == WAL_PRESENCE_BYTE &&
           lock->last == WAL_PRESENCE_BYTE &&
           inode_info(handle->inode).is_wal_index;
}

int fs_wal_check_holder(const struct fs_file *handle,
                        const Gabion__LockFile *found)
{
    static struct log_limit limit;
    uint64_t ino = inode_number(handle->inode);
    uint64_t dropped;

    if (found->type == FILE_LOCK_NONE || found->owner != 0) {
        return 0;
    }
    if (log_limit_allow(&limit, LOG_PERIOD_MS, &dropped)) {
        log_error("refusing a SQLite database in WAL mode that is open on "
                  "another mount: WAL needs shared memory; close it there, or "
                  "use journal_mode=DELETE shm_ino=%#llx st_ino=%llu more=%llu",
                  (unsigned long long)ino,
                  (unsigned long long)fs_st_ino(handle->client, ino),
                  (unsigned long long)dropped);
    }
    return -ENOLCK;
}

/* A shard reports only one holder, so one on this mount may hide others.
 * Additional error: -EBUSY in that case, for which SQLite tries again */
static int check_alone(struct fs_file *handle, Gabion__LockFile lock)
{
    Gabion__LockFile found;
    int rc;

    lock.type = FILE_LOCK_EXCLUSIVE;
    rc = file_locks_find(handle->client->locks, &lock, &found, NULL);
    if (rc == 0) {
        rc = fs_wal_check_holder(handle, &found);
    }
    return rc == 0 && found.type != FILE_LOCK_NONE ? -EBUSY : rc;
}

int fs_wal_admit(struct fs_file *handle, const Gabion__LockFile *lock)
{
    struct file_locks *locks = handle->client->locks;
    int rc = lock->type == FILE_LOCK_EXCLUSIVE ||
                     file_locks_has_admitted(locks, lock->ino)
                 ? 0
                 : check_alone(handle, *lock);

    if (rc == 0) {
        file_locks_admit(locks, lock);
    } else {
        file_locks_release_owner(locks, lock->ino, lock->owner);
    }
    return rc;
}

int fs_wal_check_lock(struct fs_file *handle, const Gabion__LockFile *lock)
{
    return lock->type != FILE_LOCK_NONE &&
                   lock->first >= WAL_TRANSACTION_BYTE &&
                   lock->last < WAL_PRESENCE_BYTE &&
                   inode_info(handle->inode).is_wal_index
               ? fs_check_locks(handle)
               : 0;
}
