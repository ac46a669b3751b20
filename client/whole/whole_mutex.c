/* Mutexes, as locks on single bytes of a directory. The kernel does not pass
 * locks on directories to a mount, so programs cannot interfere. */
#include <semaphore.h>
#include <stdlib.h>

#include "common/clock.h"

#include "client/whole/whole_impl.h"

struct fs_mutex {
    struct file_lock_wait wait; /* first, so that its callbacks can cast it */
    struct client *client;      /* borrowed */
    struct file_lock_holder holder;
    int64_t deadline_ms; /* of the wait */
    sem_t ended;         /* posted when the wait ends */
    int rc;              /* its result */
};

static bool is_overdue(struct file_lock_wait *wait)
{
    return clock_mono_ms() >= ((struct fs_mutex *)wait)->deadline_ms;
}

static void end_wait(struct file_lock_wait *wait,
                     int rc,
                     const struct file_lock_grant *view)
{
    struct fs_mutex *mutex = (struct fs_mutex *)wait;

    (void)view;
    mutex->rc = rc == -EINTR && is_overdue(wait) ? -ETIMEDOUT : rc;
    (void)sem_post(&mutex->ended);
}

static int await_lock(struct fs_mutex *mutex)
{
    mutex->wait.holder = &mutex->holder;
    mutex->wait.is_cancelled = is_overdue;
    mutex->wait.done = end_wait;
    (void)sem_init(&mutex->ended, 0, 0);
    file_locks_wait(mutex->client->locks, &mutex->wait);
    while (sem_wait(&mutex->ended) != 0) {
        /* Interrupted by a signal. */
    }
    (void)sem_destroy(&mutex->ended);
    return mutex->rc;
}

/* Closing the holder releases a lock that may still be held. */
static void free_mutex(struct fs_mutex *mutex)
{
    file_locks_close(mutex->client->locks, mutex->wait.lock.ino, &mutex->holder,
                     false);
    free(mutex);
}

static int acquire(struct client *client,
                   uint64_t directory,
                   uint64_t slot,
                   bool waits,
                   struct fs_mutex **ret_mutex)
{
    struct fs_mutex *mutex = calloc(1, sizeof *mutex);
    struct file_lock_grant unused;
    Gabion__LockFile *lock;
    int rc;

    if (mutex == NULL) {
        return -ENOMEM;
    }
    mutex->client = client;
    mutex->holder.is_idle = true; /* there is no file data to fence */
    mutex->deadline_ms = meta_client_deadline_ms(client->meta);
    lock = &mutex->wait.lock;
    gabion__lock_file__init(lock);
    lock->ino = directory;
    lock->owner = inode_table_now(client->inodes); /* a unique number */
    lock->type = FILE_LOCK_EXCLUSIVE;
    lock->first = slot & INT64_MAX;
    lock->last = lock->first;
    rc = file_locks_set(client->locks, lock, &mutex->holder, &unused);
    if (rc == -EBUSY && waits) {
        rc = await_lock(mutex);
    }
    if (rc != 0) {
        free_mutex(mutex);
        return rc;
    }
    *ret_mutex = mutex;
    return 0;
}

int fs_whole_lock(struct client *client,
                  uint64_t directory,
                  uint64_t slot,
                  struct fs_mutex **ret_mutex)
{
    return acquire(client, directory, slot, true, ret_mutex);
}

int fs_whole_try_lock(struct client *client,
                      uint64_t directory,
                      uint64_t slot,
                      struct fs_mutex **ret_mutex)
{
    return acquire(client, directory, slot, false, ret_mutex);
}

/* Closing alone would do, but delays the directory's other locks meanwhile. */
void fs_whole_unlock(struct fs_mutex *mutex)
{
    struct file_lock_grant unused;
    Gabion__LockFile *lock;
    int rc;

    if (mutex == NULL) {
        return;
    }
    lock = &mutex->wait.lock;
    lock->type = FILE_LOCK_NONE;
    lock->first = 0;
    lock->last = INT64_MAX;
    rc = file_locks_set(mutex->client->locks, lock, &mutex->holder, &unused);
    (void)rc; /* free_mutex() retries */
    free_mutex(mutex);
}
