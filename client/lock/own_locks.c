/* Files whose locks this mount has leased: it decides about them by itself, as
 * a kernel does for a local file, and shards hear nothing of it.
 *
 * When another mount wants a lock, the lease is recalled: the shard is told
 * which locks there are, then it has the lease back. */
#include <errno.h>
#include <stdlib.h>

#include "common/log.h"

#include "client/lock/file_locks_internal.h"

/* Leases that are kept. */
#define OWN_FILES_MAX 1024u

static struct own_file **place_of(struct file_locks *locks, uint64_t ino)
{
    struct own_file **place = &locks->own[ino % FILE_LOCKS_BUCKETS];

    while (*place != NULL && (*place)->ino != ino) {
        place = &(*place)->next;
    }
    return place;
}

struct own_file *own_locks_find_locked(struct file_locks *locks, uint64_t ino)
{
    struct own_file *file;

    while ((file = *place_of(locks, ino)) != NULL && file->is_changing) {
        lock_keeper_pause_locked(locks);
    }
    return file;
}

static void remove_locked(struct file_locks *locks, uint64_t ino)
{
    struct own_file **place = place_of(locks, ino);
    struct own_file *file = *place;

    if (file != NULL) {
        *place = file->next;
        lock_ranges_clear(&file->ranges);
        free(file);
        locks->n_own--;
    }
    (void)pthread_cond_broadcast(&locks->changed);
}

/* ------------------------------------------------------------------ taking */

/* Give back the lease of some file that nobody has locked. */
static void make_room_locked(struct file_locks *locks)
{
    for (size_t i = 0; i < FILE_LOCKS_BUCKETS; i++) {
        struct own_file *file = locks->own[i];

        if (file != NULL && file->ranges == NULL && !file->is_changing) {
            own_locks_give_locked(locks, file);
            return;
        }
    }
}

/* A file for which a lease is about to be taken. NULL: not now */
static struct own_file *add_locked(struct file_locks *locks, uint64_t ino)
{
    struct own_file **place = place_of(locks, ino);
    struct own_file *file;

    if (*place != NULL || locks->n_own >= OWN_FILES_MAX ||
        held_any_locked(locks, ino)) {
        return NULL;
    }
    file = calloc(1, sizeof *file);
    if (file != NULL) {
        file->ino = ino;
        file->is_changing = true;
        file->next = *place;
        *place = file;
        locks->n_own++;
    }
    return file;
}

/* What taken() needs to know. */
struct taking {
    struct file_locks *locks;
    struct own_file *file;       /* stays while it is changing */
    struct file_lock_view *view; /* to be filled in */
    bool is_taken;
};

/* leases_lock_taken */
static void taken(void *context,
                  uint64_t session,
                  inode_stamp asked,
                  const Gabion__Attr *attr)
{
    struct taking *taking = context;
    struct file_locks *locks = taking->locks;

    (void)pthread_mutex_lock(&locks->lock);
    if (session_is_current(locks->config.session, session)) {
        taking->is_taken = true;
        taking->view->asked = asked;
        taking->view->attr = *attr;
        taking->file->is_changing = false;
        (void)pthread_cond_broadcast(&locks->changed);
    }
    (void)pthread_mutex_unlock(&locks->lock);
}

bool own_locks_take(struct file_locks *locks,
                    uint64_t ino,
                    struct file_lock_view *ret_view)
{
    struct taking taking = { .locks = locks, .view = ret_view };

    if (locks->config.leases == NULL) {
        return false;
    }
    (void)pthread_mutex_lock(&locks->lock);
    if (locks->n_own == OWN_FILES_MAX) {
        make_room_locked(locks);
    }
    taking.file = add_locked(locks, ino);
    (void)pthread_mutex_unlock(&locks->lock);
    if (taking.file == NULL) {
        return false;
    }
    leases_take_locks(locks->config.leases, ino, taken, &taking);
    if (!taking.is_taken) {
        (void)pthread_mutex_lock(&locks->lock);
        remove_locked(locks, ino);
        (void)pthread_mutex_unlock(&locks->lock);
    }
    return taking.is_taken;
}

/* ------------------------------------------------------------------ giving */

/* Bring all locks of the file to the shard, where some of an earlier try may
 * be. */
static int tell_locked(struct file_locks *locks, const struct own_file *file)
{
    int rc = held_give_file_locked(locks, file->ino);

    for (const struct lock_range *range = file->ranges;
         range != NULL && rc == 0; range = range->next) {
        struct file_lock_view unused;

        rc = held_note_locked(locks, &range->lock, range->holder);
        if (rc == 0) {
            (void)pthread_mutex_unlock(&locks->lock);
            rc = held_submit(locks, &range->lock, &unused);
            (void)pthread_mutex_lock(&locks->lock);
        }
    }
    return rc;
}

int file_locks_recalled(struct file_locks *locks, uint64_t ino)
{
    struct own_file *file;
    int rc = 0;

    (void)pthread_mutex_lock(&locks->lock);
    file = *place_of(locks, ino);
    if (file != NULL && !file->is_changing) {
        file->is_changing = true;
        rc = tell_locked(locks, file);
        file->is_changing = false;
        if (rc == 0) {
            remove_locked(locks, ino);
        }
        (void)pthread_cond_broadcast(&locks->changed);
    }
    (void)pthread_mutex_unlock(&locks->lock);
    return rc;
}

void own_locks_give_locked(struct file_locks *locks, struct own_file *file)
{
    uint64_t ino = file->ino;

    file->is_changing = true;
    (void)pthread_mutex_unlock(&locks->lock);
    leases_give_locks(locks->config.leases, ino);
    (void)pthread_mutex_lock(&locks->lock);
    remove_locked(locks, ino);
}

/* --------------------------------------------------------------------- end */

/* What is changing stays: whoever changes it is about to find out. */
void own_locks_lose_locked(struct file_locks *locks)
{
    for (size_t i = 0; i < FILE_LOCKS_BUCKETS; i++) {
        struct own_file **place = &locks->own[i];

        while (*place != NULL) {
            struct own_file *file = *place;

            for (const struct lock_range *range = file->ranges; range != NULL;
                 range = range->next) {
                lost_locks_add_locked(locks, &range->lock, range->holder);
            }
            if (file->is_changing) {
                place = &file->next;
                continue;
            }
            *place = file->next;
            lock_ranges_clear(&file->ranges);
            free(file);
            locks->n_own--;
        }
    }
}

void own_locks_free(struct file_locks *locks)
{
    for (size_t i = 0; i < FILE_LOCKS_BUCKETS; i++) {
        while (locks->own[i] != NULL) {
            remove_locked(locks, locks->own[i]->ino);
        }
    }
}
