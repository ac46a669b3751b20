/* Confines a database that needs shared memory to one mount at a time.
 *
 * The processes of SQLite in WAL mode map the file NAME-shm, and those of LMDB
 * its lock file. Mappings on two machines are not one memory. Each such process
 * holds a lock on the file's *presence byte*. Testing or taking that lock fails
 * while another mount holds it, even though it is shared. The names of these
 * files are in common/database_name.c.
 *
 * A process is admitted if it has got the lock exclusively, or while an
 * admitted process on this mount still held it. Otherwise the mount searches
 * for other holders after taking the lock, so of two mounts at least one finds
 * the other. */
#include <assert.h>

#include "client/fs/fs_impl.h"
#include "client/inode/inode_name.h"

constexpr int LOG_PERIOD_MS = 5000;

/* LMDB's lock file is a table with rows of a cache line. */
constexpr unsigned LMDB_ROW_SIZE = 64;

/* Other programs have lock files with LMDB's names too, but leave them empty or
 * write a process id. If the size is unknown, refusing is the safe choice. */
static bool is_database(const struct fs_file *handle)
{
    Gabion__Attr attr;

    return inode_info(handle->inode).is_wal_index ||
           fs_attr_pending(handle->client, inode_number(handle->inode),
                           &attr) != 0 ||
           (attr.size > LMDB_ROW_SIZE && attr.size % LMDB_ROW_SIZE == 0);
}

bool fs_database_is_presence(const struct fs_file *handle,
                             const Gabion__LockFile *lock)
{
    if (lock->whole || lock->type == FILE_LOCK_NONE ||
        lock->first != lock->last) {
        return false;
    }
    if (lock->first == WAL_PRESENCE_BYTE) {
        return inode_info(handle->inode).is_wal_index;
    }
    return lock->first == LMDB_PRESENCE_BYTE &&
           inode_name_is_lmdb_lock(handle->client->inodes, lock->ino);
}

static void log_refusal(const struct fs_file *handle, bool is_wal)
{
    static struct log_limit limit;
    uint64_t ino = inode_number(handle->inode);
    uint64_t dropped;

    if (log_limit_allow(&limit, LOG_PERIOD_MS, &dropped)) {
        log_error("refusing %s %s=%#llx st_ino=%llu more=%llu",
                  is_wal ? "a SQLite database in WAL mode that is open on "
                           "another mount: WAL needs shared memory; close it "
                           "there, or use journal_mode=DELETE"
                         : "an LMDB database that is open on another mount: "
                           "LMDB needs shared memory; close it there",
                  is_wal ? "shm_ino" : "lock_ino", (unsigned long long)ino,
                  (unsigned long long)fs_st_ino(handle->client, ino),
                  (unsigned long long)dropped);
    }
}

int fs_database_check_holder(const struct fs_file *handle,
                             const Gabion__LockFile *found)
{
    if (found->type == FILE_LOCK_NONE || found->owner != 0 ||
        !is_database(handle)) {
        return 0;
    }
    log_refusal(handle, inode_info(handle->inode).is_wal_index);
    return -ENOLCK;
}

/* A shard reports only one holder, but prefers that of another mount. */
static int check_alone(struct fs_file *handle, Gabion__LockFile lock)
{
    Gabion__LockFile found;
    int rc;

    lock.type = FILE_LOCK_EXCLUSIVE;
    lock.waits = false; /* a queued request would look like another mount */
    rc = file_locks_find(handle->client->locks, &lock, &found, nullptr);
    return rc != 0 ? rc : fs_database_check_holder(handle, &found);
}

int fs_database_admit(struct fs_file *handle, const Gabion__LockFile *lock)
{
    struct file_locks *locks = handle->client->locks;
    int rc = lock->type == FILE_LOCK_EXCLUSIVE ||
                     file_locks_has_admitted(locks, lock->ino) ||
                     !is_database(handle)
                 ? 0
                 : check_alone(handle, *lock);

    assert(!lock->whole && lock->type != FILE_LOCK_NONE &&
           lock->first == lock->last);
    if (rc == 0) {
        file_locks_admit(locks, lock);
    } else {
        file_locks_release_owner(locks, lock->ino, lock->owner);
    }
    return rc;
}

int fs_database_check_lock(struct fs_file *handle, const Gabion__LockFile *lock)
{
    return lock->type != FILE_LOCK_NONE &&
                   lock->first >= WAL_TRANSACTION_BYTE &&
                   lock->last < WAL_PRESENCE_BYTE &&
                   inode_info(handle->inode).is_wal_index
               ? fs_check_locks(handle)
               : 0;
}
