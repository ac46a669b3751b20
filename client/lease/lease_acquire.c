/* When to lease a directory or the locks of a file, and taking those leases. */
#include <errno.h>

#include "common/clock.h"

#include "client/lease/leases_internal.h"

/* A directory is leased on a second change within this time. For the same time
 * afterwards, the next directory is leased in advance. */
#define CHANGES_MS 2000

/* An inode is not leased for this long after a recall or an error. */
#define AVOID_MS 10000

/* ----------------------------------------------------------------- history */

/* Number of slots in which an inode's record may be. Directories that a program
 * changes in turn must not evict each other. */
#define HISTORY_WAYS 4u

static int64_t relevant_until(const struct lease_history *seen)
{
    return seen->when_ms > seen->not_until ? seen->when_ms : seen->not_until;
}

/* The inode's record, or else the slot that it would replace. */
static struct lease_history *find_slot_locked(struct leases *leases,
                                              uint64_t ino)
{
    struct lease_history *oldest = NULL;

    for (uint64_t i = 0; i < HISTORY_WAYS; i++) {
        struct lease_history *seen =
            &leases->seen[(hash_u64(ino) + i) % LEASE_HISTORY_SLOTS];

        if (seen->ino == ino) {
            return seen;
        }
        if (oldest == NULL || relevant_until(seen) < relevant_until(oldest)) {
            oldest = seen;
        }
    }
    return oldest;
}

/* The inode's record, which is added if there is none. */
static struct lease_history *record_locked(struct leases *leases, uint64_t ino)
{
    struct lease_history *seen = find_slot_locked(leases, ino);

    if (seen->ino != ino) {
        *seen = (struct lease_history){ .ino = ino };
    }
    return seen;
}

void lease_back_off(struct leases *leases, uint64_t ino)
{
    (void)pthread_mutex_lock(&leases->lock);
    record_locked(leases, ino)->not_until = clock_mono_ms() + AVOID_MS;
    leases->early_until_ms = 0;
    (void)pthread_mutex_unlock(&leases->lock);
}

bool lease_is_avoided(struct leases *leases, uint64_t ino)
{
    const struct lease_history *seen;
    bool is_avoided;

    (void)pthread_mutex_lock(&leases->lock);
    seen = find_slot_locked(leases, ino);
    is_avoided = seen->ino == ino && clock_mono_ms() < seen->not_until;
    (void)pthread_mutex_unlock(&leases->lock);
    return is_avoided;
}

/* ------------------------------------------------------------- directories */

/* Use a spare lease, or request the lease together with new spares.
 * Errors: as lease_request() */
static int get_grant(struct leases *leases,
                     uint64_t ino,
                     struct lease_grant *ret_grant)
{
    struct lease_grant grants[1 + LEASE_SPARES] = { { .attr.ino = ino } };
    uint64_t spares[LEASE_SPARES];
    size_t n_spares;
    int rc;

    if (lease_spares_take(leases, ino, ret_grant) &&
        lease_grant_is_valid(leases, ret_grant)) {
        return 0;
    }
    rc = leases_flush_inode(leases, ino);
    if (rc != 0) {
        return rc;
    }
    n_spares = lease_spares_choose(leases, ino, spares);
    for (size_t i = 0; i < n_spares; i++) {
        grants[1 + i].attr.ino = spares[i];
    }
    rc = lease_request(leases, grants, 1 + n_spares, false);
    for (size_t i = 1; rc == 0 && i <= n_spares; i++) {
        if (grants[i].attr.ino != 0) {
            lease_spares_put(leases, &grants[i]);
        }
    }
    *ret_grant = grants[0];
    return rc;
}

static int take_locked(struct leases *leases, uint64_t ino)
{
    struct lease_grant grant;
    int rc = get_grant(leases, ino, &grant);

    if (rc != 0) {
        return rc;
    }
    rc = lease_names_load(leases, &grant);
    if (rc != 0) {
        int give_rc =
            lease_give(leases, &ino, 1, GABION__LEASE_KINDS__LEASES_ALL);

        (void)give_rc; /* on failure the shard recalls it later */
    }
    return rc;
}

/* Whether the directory is leased and its inode is owned. If the kernel has
 * forgotten the inode, the rest of its local state is dropped too. */
static bool is_ready(struct leases *leases, uint64_t ino)
{
    struct inode *inode = inode_find(leases->config.inodes, ino);
    bool is_own = inode != NULL && inode_is_owned(inode);
    bool is_ready;

    inode_put(inode);
    leased_dirs_lock(leases->dirs);
    is_ready = is_own && leased_dirs_has(leases->dirs, ino);
    if (!is_ready) {
        leases_forget_locked(leases, ino);
    }
    leased_dirs_unlock(leases->dirs);
    return is_ready;
}

/* Errors: -EAGAIN try again later */
static int take(struct leases *leases, uint64_t ino)
{
    int rc;

    if (!lease_exchange_lock(leases, ino,
                             clock_mono_ms() + LEASE_EXCHANGE_MS)) {
        return -EAGAIN;
    }
    rc = is_ready(leases, ino) ? 0 : take_locked(leases, ino);
    lease_exchange_unlock();
    return rc;
}

/* Whether a directory in which a name has been changed is worth a lease. */
static bool should_lease(struct leases *leases, uint64_t directory)
{
    struct lease_history *seen;
    int64_t now_ms = clock_mono_ms();
    bool is_worth = false;

    (void)pthread_mutex_lock(&leases->lock);
    seen = record_locked(leases, directory);
    if (now_ms >= seen->not_until && !leases->is_stopping) {
        is_worth = seen->when_ms != 0 && now_ms - seen->when_ms < CHANGES_MS;
        seen->when_ms = now_ms;
    }
    (void)pthread_mutex_unlock(&leases->lock);
    return is_worth;
}

/* Returns whether it is leased now. */
static bool take_or_avoid(struct leases *leases, uint64_t directory)
{
    int rc = take(leases, directory);

    if (rc == 0) {
        (void)pthread_mutex_lock(&leases->lock);
        leases->early_until_ms = clock_mono_ms() + CHANGES_MS;
        (void)pthread_mutex_unlock(&leases->lock);
    } else if (rc != -EAGAIN) {
        lease_back_off(leases, directory);
    }
    return rc == 0;
}

void leases_note_change(struct leases *leases, uint64_t directory)
{
    if (leases != NULL && directory != leases->config.root &&
        should_lease(leases, directory)) {
        (void)take_or_avoid(leases, directory);
    }
}

static bool is_open(const struct leases *leases, uint64_t directory)
{
    struct inode *inode = inode_find(leases->config.inodes, directory);
    bool is = inode != NULL && inode_n_open(inode) > 0;

    inode_put(inode);
    return is;
}

bool lease_should_acquire_early(struct leases *leases, uint64_t directory)
{
    int64_t now_ms = clock_mono_ms();
    bool is = is_open(leases, directory);

    (void)pthread_mutex_lock(&leases->lock);
    is = is || now_ms < leases->early_until_ms;
    (void)pthread_mutex_unlock(&leases->lock);
    return is && directory != leases->config.root &&
           !lease_is_avoided(leases, directory) &&
           !leases_has(leases, directory);
}

bool leases_acquire_early(struct leases *leases, uint64_t directory)
{
    return leases_are_valid(leases) &&
           lease_should_acquire_early(leases, directory) &&
           take_or_avoid(leases, directory);
}

void leases_note_new(struct leases *leases, uint64_t directory)
{
    int rc = leases != NULL ? take(leases, directory) : 0;

    (void)rc; /* its second change tries again */
}

/* ---------------------------------------------------------- locks of files */

void leases_acquire_locks(struct leases *leases,
                          uint64_t ino,
                          leases_lock_acquired *taken,
                          void *context)
{
    struct lease_grant grant = { .attr.ino = ino };

    if (!should_lease(leases, ino) || !lease_exchange_lock(leases, ino, 0)) {
        return;
    }
    if (lease_request(leases, &grant, 1, false) == 0) {
        taken(context, grant.session, grant.request_stamp, &grant.attr);
    } else {
        lease_back_off(leases, ino);
    }
    lease_exchange_unlock();
}

void leases_release_locks(struct leases *leases, uint64_t ino)
{
    int rc;

    (void)lease_exchange_lock(leases, ino, INT64_MAX);
    rc = lease_give(leases, &ino, 1, GABION__LEASE_KINDS__LEASES_OF_LOCKS);
    (void)rc;
    lease_exchange_unlock();
}
