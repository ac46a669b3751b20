/* File leases: exclusive leases on existing inodes other than directories.
 *
 * A lease costs two commits, so it is taken only during a run of changes, and
 * for many files per message: a program that changes one file of a directory
 * (chmod -R, rsync) probably changes the others next. Each lease that proves
 * useful earns the credit for two more, which bounds the waste.
 *
 * Leases are released once they are idle, so that a mount that dies blocks only
 * the files that it was working on. */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "common/feature.h"

#include "client/lease/leases_internal.h"

/* Changes belong to one run while they are less than RUN_MS apart. The first
 * RUN_MIN of them are made by the shards. */
#define RUN_MS  2000
#define RUN_MIN 2u

/* No file is leased for this long after a recall of one. */
#define PAUSE_MS 2000

/* When a lease has not been used for IDLE_MAX_MS, all that have not been used
 * for IDLE_MIN_MS are released together. */
#define IDLE_MIN_MS 1500
#define IDLE_MAX_MS 2500

/* Limit on the number of leases. Requests take no siblings beyond it. */
#define LEASED_FILES_MAX 65536u

/* Siblings that one credit pays for in a leased directory, where other mounts
 * are unlikely to want them. A program that follows another order than the
 * listing's, as `mv *` does, uses few of them soon. */
#define PER_CREDIT_LEASED 8u

/* Number of entries of a listing that one request considers. */
#define SIBLINGS_MAX 1024u

struct file_lease {
    struct hash_link link;
    TAILQ_ENTRY(file_lease) by_use;
    struct inode *inode; /* counted, so that it stays owned */
    int64_t used_ms;     /* or granted; clock_mono_ms() */
    bool was_used;
};

static struct file_lease *find_locked(struct file_leases *files, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&files->by_ino, hash_u64(ino)),
                      struct file_lease, link);
}

static void touch_locked(struct file_leases *files, struct file_lease *lease)
{
    TAILQ_REMOVE(&files->by_use, lease, by_use);
    TAILQ_INSERT_TAIL(&files->by_use, lease, by_use);
    lease->used_ms = clock_mono_ms();
}

/* ------------------------------------------------------------------- policy */

static void earn_locked(struct file_leases *files, size_t credit)
{
    files->credit = MIN(files->credit + credit, LEASE_REQUEST_MAX - 1);
}

/* Record a change of the inode. Returns whether it is part of a run. */
static bool note_change(struct leases *leases, uint64_t ino)
{
    struct file_leases *files = &leases->files;
    int64_t now_ms = clock_mono_ms();
    struct file_lease *lease;
    bool is_run;

    (void)pthread_mutex_lock(&leases->lock);
    if (now_ms - files->changed_ms > RUN_MS) {
        files->n_changes = 0;
        files->credit = 0;
    }
    files->changed_ms = now_ms;
    lease = find_locked(files, ino);
    if (lease != NULL) {
        earn_locked(files, lease->was_used ? 0 : 2);
        lease->was_used = true;
        touch_locked(files, lease);
    }
    is_run = ++files->n_changes > RUN_MIN && now_ms >= files->paused_until_ms;
    (void)pthread_mutex_unlock(&leases->lock);
    return is_run;
}

static size_t count_credit(struct leases *leases)
{
    const struct file_leases *files = &leases->files;
    size_t credit;

    (void)pthread_mutex_lock(&leases->lock);
    credit = files->by_ino.n_entries < LEASED_FILES_MAX ? files->credit : 0;
    (void)pthread_mutex_unlock(&leases->lock);
    return credit;
}

static void spend_credit(struct leases *leases, size_t credit)
{
    (void)pthread_mutex_lock(&leases->lock);
    leases->files.credit -= MIN(credit, leases->files.credit);
    (void)pthread_mutex_unlock(&leases->lock);
}

static bool is_owned(const struct leases *leases, uint64_t ino)
{
    struct inode *inode = inode_find(leases->config.inodes, ino);
    bool is = inode != NULL && inode_is_owned(inode);

    inode_put(inode);
    return is;
}

/* Fill in the numbers of the inode and of the siblings to lease with it.
 * Returns how many there are. */
static size_t choose(struct leases *leases,
                     uint64_t ino,
                     struct lease_grant grants[LEASE_REQUEST_MAX])
{
    uint64_t siblings[SIBLINGS_MAX];
    uint64_t parent = inode_found_in(leases->config.inodes, ino);
    size_t per_credit = leases_has(leases, parent) ? PER_CREDIT_LEASED : 1;
    size_t credit = count_credit(leases);
    size_t n_max = MIN(1 + credit * per_credit, LEASE_REQUEST_MAX);
    size_t n_siblings =
        credit > 0 ? name_cache_near(leases->config.names, ino,
                                     NAME_NEAR_SIBLINGS, SIBLINGS_MAX, siblings)
                   : 0;
    size_t n = 1;

    grants[0].attr.ino = ino;
    for (size_t i = 0; i < n_siblings && n < n_max; i++) {
        uint64_t sibling = siblings[i];

        if (sibling != ino && lease_is_same_shard(leases, ino, sibling) &&
            !is_owned(leases, sibling) &&
            !session_has_deferred(leases->config.session, sibling) &&
            !lease_is_avoided(leases, sibling)) {
            grants[n++].attr.ino = sibling;
        }
    }
    spend_credit(leases, howmany(n - 1, per_credit));
    return n;
}

/* ---------------------------------------------------------------- acquiring */

/* Errors: -ENOMEM */
static int add(struct leases *leases, uint64_t ino)
{
    struct file_leases *files = &leases->files;
    struct file_lease *added = calloc(1, sizeof *added);
    struct file_lease *known;

    if (added == NULL ||
        inode_get(leases->config.inodes, ino, &added->inode) != 0) {
        free(added);
        return -ENOMEM;
    }
    (void)pthread_mutex_lock(&leases->lock);
    known = find_locked(files, ino);
    if (known == NULL) {
        hash_table_insert(&files->by_ino, &added->link, hash_u64(ino));
        TAILQ_INSERT_TAIL(&files->by_use, added, by_use);
    }
    touch_locked(files, known != NULL ? known : added);
    (void)pthread_mutex_unlock(&leases->lock);
    lease_trim_schedule(leases);
    if (known != NULL) {
        inode_put(added->inode);
        free(added);
    }
    return 0;
}

/* Nothing revalidates the cached data of an owned inode, so do it now. */
static void revalidate(const struct leases *leases, const Gabion__Attr *attr)
{
    struct file *file = file_find(leases->config.files, attr->ino);

    if (file != NULL) {
        file_revalidate(
            file, &(struct file_attr){ .size = attr->size,
                                       .allocated = attr->allocated,
                                       .mtime_ns = attr->mtime_ns,
                                       .data_version = attr->data_version });
        file_put(file);
    }
}

/* A lease that cannot be recorded is recalled when another mount needs it. */
static void accept_grant(struct leases *leases, const struct lease_grant *grant)
{
    struct inode *inode;

    if (grant->attr.ino == 0 || add(leases, grant->attr.ino) != 0) {
        return;
    }
    revalidate(leases, &grant->attr);
    inode = inode_find(leases->config.inodes, grant->attr.ino);
    leased_dirs_lock(leases->dirs);
    if (lease_grant_is_valid(leases, grant)) {
        inode_own_leased(inode, &grant->attr);
    }
    leased_dirs_unlock(leases->dirs);
    inode_put(inode);
}

/* The shard's exchange mutex is held. */
static int take_locked(struct leases *leases, uint64_t ino)
{
    struct lease_grant *grants = calloc(LEASE_REQUEST_MAX, sizeof *grants);
    size_t n = grants != NULL ? choose(leases, ino, grants) : 0;
    int rc = n > 0 ? lease_request(leases, grants, n, true) : -ENOMEM;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        accept_grant(leases, &grants[i]);
    }
    free(grants);
    return rc;
}

/* Errors: -EAGAIN try again later; those of lease_request() */
static int take(struct leases *leases, uint64_t ino)
{
    int rc = leases_flush_inode(leases, ino);

    if (rc != 0) {
        return rc;
    }
    if (!lease_exchange_lock(leases, ino,
                             clock_mono_ms() + LEASE_EXCHANGE_MS)) {
        return -EAGAIN;
    }
    rc = is_owned(leases, ino) ? 0 : take_locked(leases, ino);
    lease_exchange_unlock();
    return rc;
}

/* Whether the inode is known, and of a type that has file leases. */
static bool is_file(const struct leases *leases, uint64_t ino)
{
    struct inode *inode = inode_find(leases->config.inodes, ino);
    uint32_t mode = inode != NULL ? inode_mode(inode) : 0;

    inode_put(inode);
    return mode != 0 && !S_ISDIR(mode);
}

bool leases_cover_files(struct leases *leases, uint64_t ino)
{
    return leases != NULL &&
           session_feature_level(leases->config.session,
                                 meta_client_shard(leases->config.meta, ino)) >=
               FEATURE_LEVEL_WHOLE_FILES;
}

bool leases_acquire_inode(struct leases *leases, uint64_t ino)
{
    bool is_run;
    int rc;

    if (!leases_are_valid(leases)) {
        return false;
    }
    is_run = note_change(leases, ino);
    if (is_owned(leases, ino)) {
        return true;
    }
    if (!is_run || !leases_cover_files(leases, ino) || !is_file(leases, ino) ||
        lease_is_avoided(leases, ino)) {
        return false;
    }
    rc = take(leases, ino);
    if (rc == 0) {
        (void)note_change(leases, ino);
    } else if (rc != -EAGAIN) {
        lease_back_off(leases, ino);
    }
    return rc == 0 && is_owned(leases, ino);
}

/* ---------------------------------------------------------------- releasing */

/* Move up to LEASE_RELEASE_MAX leases of the shard that were last used before
 * `before_ms` from the table to `ret_idle`. */
static void take_idle(struct leases *leases,
                      uint32_t shard,
                      int64_t before_ms,
                      struct file_lease_list *ret_idle)
{
    struct file_leases *files = &leases->files;
    struct file_lease *lease;
    size_t n = 0;

    TAILQ_INIT(ret_idle);
    (void)pthread_mutex_lock(&leases->lock);
    lease = TAILQ_FIRST(&files->by_use);
    while (lease != NULL && lease->used_ms < before_ms &&
           n < LEASE_RELEASE_MAX) {
        struct file_lease *next = TAILQ_NEXT(lease, by_use);

        if (meta_client_shard(leases->config.meta,
                              inode_number(lease->inode)) == shard) {
            hash_table_remove(&files->by_ino, &lease->link);
            TAILQ_REMOVE(&files->by_use, lease, by_use);
            TAILQ_INSERT_TAIL(ret_idle, lease, by_use);
            n++;
        }
        lease = next;
    }
    (void)pthread_mutex_unlock(&leases->lock);
}

/* Free the leases. Returns their number, and their inodes unless `ret_inos` is
 * NULL. */
static size_t free_list(struct file_lease_list *list, uint64_t *ret_inos)
{
    struct file_lease *lease = TAILQ_FIRST(list);
    size_t n = 0;

    for (; lease != NULL; n++) {
        struct file_lease *next = TAILQ_NEXT(lease, by_use);

        if (ret_inos != NULL) {
            ret_inos[n] = inode_number(lease->inode);
        }
        inode_put(lease->inode);
        free(lease);
        lease = next;
    }
    return n;
}

/* After an error the shard recalls the leases when it needs them. */
static void release_idle(struct leases *leases,
                         uint32_t shard,
                         int64_t before_ms)
{
    uint64_t inos[LEASE_RELEASE_MAX];
    size_t n = LEASE_RELEASE_MAX;
    int rc = 0;

    (void)pthread_mutex_lock(&leases->exchanges[shard].mutex);
    while (rc == 0 && n == LEASE_RELEASE_MAX) {
        struct file_lease_list idle;

        take_idle(leases, shard, before_ms, &idle);
        n = free_list(&idle, inos);
        if (n > 0) {
            rc = lease_release_locked(leases, inos, n,
                                      GABION__LEASE_KINDS__LEASES_OF_INODES);
        }
    }
    (void)pthread_mutex_unlock(&leases->exchanges[shard].mutex);
}

void lease_files_recalled(struct leases *leases, uint64_t ino)
{
    bool is_leased;

    (void)pthread_mutex_lock(&leases->lock);
    is_leased = find_locked(&leases->files, ino) != NULL;
    if (is_leased) {
        leases->files.paused_until_ms = clock_mono_ms() + PAUSE_MS;
        leases->files.credit = 0;
    }
    (void)pthread_mutex_unlock(&leases->lock);
    if (is_leased) {
        release_idle(leases, meta_client_shard(leases->config.meta, ino),
                     INT64_MAX);
    }
}

bool lease_files_trim(struct leases *leases)
{
    int64_t now_ms = clock_mono_ms();

    for (;;) {
        const struct file_lease *oldest;
        uint64_t ino = 0;

        (void)pthread_mutex_lock(&leases->lock);
        oldest = TAILQ_FIRST(&leases->files.by_use);
        if (oldest != NULL && now_ms - oldest->used_ms > IDLE_MAX_MS &&
            !leases->is_stopping) {
            ino = inode_number(oldest->inode);
        }
        (void)pthread_mutex_unlock(&leases->lock);
        if (ino == 0) {
            return oldest != NULL;
        }
        release_idle(leases, meta_client_shard(leases->config.meta, ino),
                     now_ms - IDLE_MIN_MS);
    }
}

void lease_files_close(struct leases *leases)
{
    (void)free_list(&leases->files.by_use, NULL);
    hash_table_close(&leases->files.by_ino);
}
