/* Files whose locks this mount has leased. It grants their locks locally, as
 * the kernel does for a local file, without any RPC.
 *
 * When another mount requests a lock, the shard recalls the lease. This mount
 * then registers the current locks at the shard and releases the lease. */
#include <stdlib.h>

#include "client/lock/file_locks_internal.h"

/* Maximum number of leased files. */
#define LEASED_FILES_MAX 1024u

static struct leased_file *find_locked(struct file_locks *locks, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&locks->own, hash_u64(ino)),
                      struct leased_file, link);
}

struct leased_file *leased_locks_find_locked(struct file_locks *locks,
                                             uint64_t ino)
{
    struct leased_file *file;

    while ((file = find_locked(locks, ino)) != NULL && file->is_changing) {
        lock_retry_pause_locked(locks);
    }
    return file;
}

static void remove_locked(struct file_locks *locks, struct leased_file *file)
{
    hash_table_remove(&locks->own, &file->link);
    lock_ranges_clear(&file->ranges);
    free(file);
    (void)pthread_cond_broadcast(&locks->changed);
}

/* ------------------------------------------------------------------ taking */

/* Release the lease of any file that has no locks. */
static void make_room_locked(struct file_locks *locks)
{
    HASH_TABLE_FOR_EACH (link, &locks->own) {
        struct leased_file *file = HASH_ENTRY(link, struct leased_file, link);

        if (file->ranges == NULL && !file->is_changing) {
            leased_locks_release_locked(locks, file);
            return;
        }
    }
}

/* Add an entry for a lease that is about to be requested. Returns NULL if the
 * file cannot be leased now. */
static struct leased_file *add_locked(struct file_locks *locks, uint64_t ino)
{
    struct leased_file *file;

    if (find_locked(locks, ino) != NULL ||
        locks->own.n_entries >= LEASED_FILES_MAX ||
        held_first(locks, ino) != NULL) {
        return NULL;
    }
    file = calloc(1, sizeof *file);
    if (file != NULL) {
        file->ino = ino;
        file->is_changing = true;
        hash_table_insert(&locks->own, &file->link, hash_u64(ino));
    }
    return file;
}

/* The context of taken(). */
struct taking {
    struct file_locks *locks;
    struct leased_file *file;     /* stays while it is changing */
    struct file_lock_grant *view; /* to be filled in */
    bool is_taken;
};

/* leases_lock_acquired */
static void taken(void *context,
                  uint64_t session,
                  inode_stamp request_stamp,
                  const Gabion__Attr *attr)
{
    struct taking *taking = context;
    struct file_locks *locks = taking->locks;

    (void)pthread_mutex_lock(&locks->lock);
    if (session_is_current(locks->config.session, session)) {
        taking->is_taken = true;
        taking->view->request_stamp = request_stamp;
        taking->view->attr = *attr;
        taking->file->is_changing = false;
        (void)pthread_cond_broadcast(&locks->changed);
    }
    (void)pthread_mutex_unlock(&locks->lock);
}

bool leased_locks_acquire(struct file_locks *locks,
                          uint64_t ino,
                          struct file_lock_grant *ret_view)
{
    struct taking taking = { .locks = locks, .view = ret_view };

    if (locks->config.leases == NULL) {
        return false;
    }
    (void)pthread_mutex_lock(&locks->lock);
    if (locks->own.n_entries == LEASED_FILES_MAX) {
        make_room_locked(locks);
    }
    taking.file = add_locked(locks, ino);
    (void)pthread_mutex_unlock(&locks->lock);
    if (taking.file == NULL) {
        return false;
    }
    leases_acquire_locks(locks->config.leases, ino, taken, &taking);
    if (!taking.is_taken) {
        (void)pthread_mutex_lock(&locks->lock);
        remove_locked(locks, taking.file);
        (void)pthread_mutex_unlock(&locks->lock);
    }
    return taking.is_taken;
}

/* ------------------------------------------------------------------ giving */

/* Register all locks of the file at the shard, replacing any from an earlier
 * attempt. */
static int register_locked(struct file_locks *locks,
                           const struct leased_file *file)
{
    int rc = held_release_file_locked(locks, file->ino);

    for (const struct lock_range *range = file->ranges;
         range != NULL && rc == 0; range = range->next) {
        rc = held_record_locked(locks, &range->lock, range->holder);
        if (rc == 0) {
            (void)pthread_mutex_unlock(&locks->lock);
            rc = held_register(locks, &range->lock);
            (void)pthread_mutex_lock(&locks->lock);
        }
    }
    return rc;
}

int file_locks_recalled(struct file_locks *locks, uint64_t ino)
{
    struct leased_file *file;
    int rc = 0;

    (void)pthread_mutex_lock(&locks->lock);
    file = find_locked(locks, ino);
    if (file != NULL && !file->is_changing) {
        file->is_changing = true;
        rc = register_locked(locks, file);
        file->is_changing = false;
        if (rc == 0) {
            remove_locked(locks, file);
        }
        (void)pthread_cond_broadcast(&locks->changed);
    }
    (void)pthread_mutex_unlock(&locks->lock);
    return rc;
}

void leased_locks_release_locked(struct file_locks *locks,
                                 struct leased_file *file)
{
    uint64_t ino = file->ino;

    file->is_changing = true;
    (void)pthread_mutex_unlock(&locks->lock);
    leases_release_locks(locks->config.leases, ino);
    (void)pthread_mutex_lock(&locks->lock);
    remove_locked(locks, file);
}

/* --------------------------------------------------------------------- end */

/* An entry that is changing stays; the thread that changes it will detect the
 * loss. */
void leased_locks_session_lost_locked(struct file_locks *locks)
{
    HASH_TABLE_FOR_EACH (link, &locks->own) {
        struct leased_file *file = HASH_ENTRY(link, struct leased_file, link);

        for (const struct lock_range *range = file->ranges; range != NULL;
             range = range->next) {
            lost_locks_add_locked(locks, &range->lock, range->holder);
        }
        if (!file->is_changing) {
            remove_locked(locks, file);
        }
    }
}

void leased_locks_free(struct file_locks *locks)
{
    HASH_TABLE_FOR_EACH (link, &locks->own) {
        remove_locked(locks, HASH_ENTRY(link, struct leased_file, link));
    }
    hash_table_close(&locks->own);
}
