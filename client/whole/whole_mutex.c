/* Mutexes, as locks on single bytes of a directory. The kernel does not pass
 * locks on directories to a mount, so programs cannot interfere. */
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/whole/whole_impl.h"

struct fs_mutex {
    Gabion__LockFile lock;
    struct client *client; /* borrowed */
    struct file_lock_holder holder;
};

static bool is_overdue(const void *deadline_ms, bool is_over)
{
    return !is_over && clock_mono_ms() >= *(const int64_t *)deadline_ms;
}

/* Closing the holder releases a lock that may still be held. */
static void free_mutex(struct fs_mutex *mutex)
{
    file_locks_close(mutex->client->locks, mutex->lock.ino, &mutex->holder,
                     false);
    free(mutex);
}

int fs_whole_lock(struct client *client,
                  uint64_t directory,
                  uint64_t slot,
                  bool waits,
                  struct fs_mutex **ret_mutex)
{
    struct fs_mutex *mutex = calloc(1, sizeof *mutex);
    const int64_t deadline_ms = meta_client_deadline_ms(client->meta);
    struct file_lock_grant unused;
    Gabion__LockFile *lock;
    int rc;

    if (mutex == nullptr) {
        return -ENOMEM;
    }
    mutex->client = client;
    mutex->holder.is_idle = true; /* there is no file data to fence */
    lock = &mutex->lock;
    gabion__lock_file__init(lock);
    lock->ino = directory;
    lock->owner = inode_table_now(client->inodes); /* a unique number */
    lock->type = FILE_LOCK_EXCLUSIVE;
    lock->first = slot & INT64_MAX;
    lock->last = lock->first;
    rc = waits ? file_locks_acquire(client->locks, lock, &mutex->holder,
                                    is_overdue, &deadline_ms, &unused)
               : file_locks_set(client->locks, lock, &mutex->holder, &unused);
    if (rc != 0) {
        free_mutex(mutex);
        return rc == -EINTR && is_overdue(&deadline_ms, false) ? -ETIMEDOUT
                                                               : rc;
    }
    *ret_mutex = mutex;
    return 0;
}

/* Closing alone would do, but delays the directory's other locks meanwhile. */
void fs_whole_unlock(struct fs_mutex *mutex)
{
    struct file_lock_grant unused;
    Gabion__LockFile *lock;
    int rc;

    if (mutex == nullptr) {
        return;
    }
    lock = &mutex->lock;
    lock->type = FILE_LOCK_NONE;
    lock->first = 0;
    lock->last = INT64_MAX;
    rc = file_locks_set(mutex->client->locks, lock, &mutex->holder, &unused);
    (void)rc; /* free_mutex() retries */
    free_mutex(mutex);
}

/* Find any mutex from `first` to `last` that is held. Errors: -ESRCH none is */
static int find_held(struct client *client,
                     uint64_t directory,
                     uint64_t first,
                     uint64_t last,
                     uint64_t *ret_slot)
{
    Gabion__LockFile lock = GABION__LOCK_FILE__INIT;
    Gabion__LockFile found;
    int rc;

    lock.ino = directory;
    lock.owner = inode_table_now(client->inodes);
    lock.type = FILE_LOCK_EXCLUSIVE;
    lock.first = first;
    lock.last = last;
    rc = file_locks_find(client->locks, &lock, &found, nullptr);
    if (rc != 0 || found.type == FILE_LOCK_NONE) {
        return rc != 0 ? rc : -ESRCH;
    }
    *ret_slot = MIN(MAX(found.first, first), last);
    return 0;
}

/* A lock on the whole range would make all other users wait for the slowest
 * one. So this passes through the held mutexes singly, from the lowest up. */
int fs_whole_await_mutexes(struct client *client, uint64_t directory)
{
    const uint64_t end = (uint64_t)INT64_MAX + 1;
    uint64_t first = 0;  /* those below have been free */
    uint64_t held = end; /* the lowest that was found from `first` on */
    int rc = 0;

    while (rc == 0) {
        rc = first < held ? find_held(client, directory, first, held - 1, &held)
                          : -ESRCH;
        if (rc == -ESRCH && held != end) {
            struct fs_mutex *mutex = nullptr;

            rc = fs_whole_lock(client, directory, held, true, &mutex);
            fs_whole_unlock(mutex);
            first = held + 1;
            held = end;
        }
    }
    return rc == -ESRCH ? 0 : rc;
}
