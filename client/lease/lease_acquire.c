/* Acquiring and releasing exclusive leases. One worker per shard in use waits
 * for recalls. Another releases spare leases, and the oldest leases when too
 * many names are cached. */
#include <errno.h>

#include "common/clock.h"
#include "common/log.h"

#include "client/lease/leases_internal.h"

/* Interval between checks for surplus leases. */
#define TRIM_MS 250

/* A directory is leased on a second change within this time. For the same time
 * afterwards, the next directory is leased in advance. */
#define CHANGES_MS 2000

/* A directory is not leased for this long after a recall or an error. */
#define AVOID_MS 10000

/* Maximum number of leases released together, and how long a lease must be idle
 * to be released without a recall. */
#define RELEASE_MAX 1024u
#define IDLE_MS     1000

/* How long an acquisition waits for other lease operations on the same
 * shard. */
#define EXCHANGE_MS 50

/* How long the shard holds a request for recalls, and the delay after a
 * failure. */
#define AWAIT_MS 500
#define RETRY_MS 250

/* --------------------------------------------------------------- releasing */

static struct lease_history *seen_of(struct leases *leases, uint64_t ino)
{
    uint64_t hash = ino * 0x9e3779b97f4a7c15u;

    return &leases->seen[(hash >> 32) % LEASE_HISTORY_SLOTS];
}

static pthread_mutex_t *exchange_of(struct leases *leases, uint64_t ino)
{
    return &leases->exchanges[meta_client_shard(leases->config.meta, ino)];
}

/* Release leases of one shard. */
static int submit_release(struct leases *leases, uint64_t *inos, size_t n)
{
    Gabion__GiveLeases body = GABION__GIVE_LEASES__INIT;
    Gabion__Op op = GABION__OP__INIT;
    struct session_result result;
    int rc;

    body.ino = inos;
    body.n_ino = n;
    op.body_case = GABION__OP__BODY_GIVE_LEASES;
    op.give_leases = &body;
    rc = session_submit(leases->config.session, inos[0], &op, &result);
    session_result_clear(&result);
    return rc;
}

/* leases_config.recalled for each inode, until one fails. */
static int notify_recalled(const struct leases *leases,
                           const uint64_t *inos,
                           size_t n)
{
    int rc = 0;

    for (size_t i = 0; i < n && rc == 0 && leases->config.recalled != NULL;
         i++) {
        rc = leases->config.recalled(leases->config.context, inos[i]);
    }
    return rc;
}

/* Release leases of one shard. The local state is dropped first, so that new
 * requests go to the shard. Local changes are flushed before other mounts get
 * access. */
static int release(struct leases *leases, uint64_t *inos, size_t n)
{
    int rc;

    (void)pthread_mutex_lock(exchange_of(leases, inos[0]));
    for (size_t i = 0; i < n; i++) {
        struct lease_grant unused;

        (void)lease_spares_take(leases, inos[i], &unused);
    }
    leased_dirs_lock(leases->dirs);
    for (size_t i = 0; i < n; i++) {
        leases_forget_locked(leases, inos[i]);
    }
    leased_dirs_unlock(leases->dirs);
    rc = notify_recalled(leases, inos, n);
    if (rc == 0) {
        rc = leases_flush_shard(
            leases, meta_client_shard(leases->config.meta, inos[0]));
    }
    for (size_t i = 0; i < n; i++) {
        inode_await_names(leases->config.inodes, inos[i]);
    }
    if (rc == 0) {
        rc = submit_release(leases, inos, n);
    }
    (void)pthread_mutex_unlock(exchange_of(leases, inos[0]));
    return rc;
}

/* Add the shard's spare and idle directories to `inos`. A mount that accesses
 * one directory often accesses the others next. */
static size_t add_idle(struct leases *leases, uint64_t inos[RELEASE_MAX])
{
    const struct meta_client *meta = leases->config.meta;
    uint32_t shard = meta_client_shard(meta, inos[0]);
    int64_t before_ms = clock_mono_ms() - IDLE_MS;
    uint64_t ino = 0;
    size_t n = 1 + lease_spares_list(leases, shard, INT64_MAX, inos + 1);

    leased_dirs_lock(leases->dirs);
    while (n < RELEASE_MAX &&
           (ino = leased_dirs_next_idle(leases->dirs, ino, before_ms)) != 0) {
        if (ino != inos[0] && meta_client_shard(meta, ino) == shard) {
            inos[n++] = ino;
        }
    }
    leased_dirs_unlock(leases->dirs);
    return n;
}

void lease_back_off(struct leases *leases, uint64_t ino)
{
    struct lease_history *seen = seen_of(leases, ino);

    (void)pthread_mutex_lock(&leases->lock);
    seen->ino = ino;
    seen->not_until = clock_mono_ms() + AVOID_MS;
    leases->early_until_ms = 0;
    (void)pthread_mutex_unlock(&leases->lock);
}

static void recalled(struct leases *leases, uint64_t ino)
{
    uint64_t inos[RELEASE_MAX] = { ino };
    int rc;

    lease_back_off(leases, ino);
    rc = release(leases, inos, add_idle(leases, inos));
    if (rc != 0) {
        log_warn("cannot release a recalled lease, retrying ino=%#llx error=%s",
                 (unsigned long long)ino, err_text(rc));
    }
}

/* ----------------------------------------------------------------- recalls */

/* A worker_step: wait for the recalls of one shard, and release those leases.
 */
static int64_t await_recalls(void *context)
{
    const struct lease_watch *watch = context;
    struct leases *leases = watch->leases;
    Gabion__AwaitRecallReply *reply;
    int rc = meta_client_await_recall(leases->config.meta, watch->shard,
                                      session_number(leases->config.session),
                                      AWAIT_MS, &reply);

    if (rc != 0) {
        return RETRY_MS;
    }
    for (size_t i = 0; i < reply->n_ino; i++) {
        recalled(leases, reply->ino[i]);
    }
    gabion__await_recall_reply__free_unpacked(reply, NULL);
    return 0;
}

/* Start waiting for the shard's recalls. Returns false if that is
 * impossible. */
static bool watch_shard(struct leases *leases, uint32_t shard)
{
    struct lease_watch *entry = &leases->watches[shard];
    bool is_watching;

    (void)pthread_mutex_lock(&leases->lock);
    if (!entry->is_running && !leases->is_stopping) {
        entry->leases = leases;
        entry->shard = shard;
        entry->is_running = worker_start(&entry->worker, "lease-recall",
                                         await_recalls, entry, 0) == 0;
    }
    is_watching = entry->is_running && !leases->is_stopping;
    (void)pthread_mutex_unlock(&leases->lock);
    return is_watching;
}

/* --------------------------------------------------------------- acquiring */

/* Whether the result grants a lease on the inode. If so, its attributes are
 * stored in `*grant`. */
static bool is_granted(const Gabion__OpResult *result,
                       uint64_t ino,
                       struct lease_grant *grant)
{
    if (result->error != 0 || result->n_attr == 0 ||
        result->attr[0]->ino != ino) {
        return false;
    }
    grant->attr = *result->attr[0];
    grant->attr.base.n_unknown_fields = 0;
    grant->attr.base.unknown_fields = NULL;
    return true;
}

/* Request a lease on the first inode, and spare leases on the others. They may
 * have been granted even after an error; the shard then recalls them.
 * Errors: -EAGAIN recalls cannot be received; -EPROTO; those of
 * session_submit() */
static int submit_take(struct leases *leases,
                       const uint64_t *inos,
                       size_t n,
                       struct lease_grant *ret_grant)
{
    Gabion__TakeLease bodies[1 + LEASE_SPARES];
    Gabion__Op ops[1 + LEASE_SPARES] = { GABION__OP__INIT };
    struct session_result result;
    int rc;

    if (!watch_shard(leases, meta_client_shard(leases->config.meta, inos[0]))) {
        return -EAGAIN;
    }
    for (size_t i = 0; i < n; i++) {
        gabion__take_lease__init(&bodies[i]);
        bodies[i].ino = inos[i];
        gabion__op__init(&ops[i]);
        ops[i].body_case = GABION__OP__BODY_TAKE_LEASE;
        ops[i].take_lease = &bodies[i];
    }
    ret_grant->request_stamp = inode_table_now(leases->config.inodes);
    rc = session_submit_batch(leases->config.session, inos[0], ops, n, &result);
    ret_grant->session = ops[0].session;
    if (rc == 0 && !is_granted(result.op, inos[0], ret_grant)) {
        rc = -EPROTO;
    }
    for (size_t i = 1; rc == 0 && i < n && i < result.reply->n_result; i++) {
        struct lease_grant spare = *ret_grant;

        if (is_granted(result.reply->result[i], inos[i], &spare)) {
            lease_spares_put(leases, &spare);
        }
    }
    session_result_clear(&result);
    return rc;
}

/* Errors: as submit_take() */
static int get_grant(struct leases *leases,
                     uint64_t ino,
                     struct lease_grant *ret_grant)
{
    uint64_t inos[1 + LEASE_SPARES] = { ino };
    int rc;

    if (lease_spares_take(leases, ino, ret_grant) &&
        lease_grant_is_valid(leases, ret_grant)) {
        return 0;
    }
    rc = leases_flush_inode(leases, ino);
    if (rc != 0) {
        return rc;
    }
    return submit_take(leases, inos,
                       1 + lease_spares_choose(leases, ino, inos + 1),
                       ret_grant);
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
        int give_rc = submit_release(leases, &ino, 1);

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

    if (!clock_mutex_lock(exchange_of(leases, ino),
                          clock_mono_ms() + EXCHANGE_MS)) {
        return -EAGAIN;
    }
    rc = is_ready(leases, ino) ? 0 : take_locked(leases, ino);
    (void)pthread_mutex_unlock(exchange_of(leases, ino));
    return rc;
}

/* Whether a directory in which a name has been changed is worth a lease. */
static bool should_lease(struct leases *leases, uint64_t directory)
{
    struct lease_history *seen = seen_of(leases, directory);
    int64_t now_ms = clock_mono_ms();
    bool is_worth = false;

    (void)pthread_mutex_lock(&leases->lock);
    if (seen->ino != directory) {
        *seen = (struct lease_history){ .ino = directory };
    }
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
    const struct lease_history *seen = seen_of(leases, directory);
    int64_t now_ms = clock_mono_ms();
    bool is = is_open(leases, directory);

    (void)pthread_mutex_lock(&leases->lock);
    is = (is || now_ms < leases->early_until_ms) &&
         (seen->ino != directory || now_ms >= seen->not_until);
    (void)pthread_mutex_unlock(&leases->lock);
    return is && directory != leases->config.root &&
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
    struct lease_grant grant;

    if (!should_lease(leases, ino) ||
        pthread_mutex_trylock(exchange_of(leases, ino)) != 0) {
        return;
    }
    if (submit_take(leases, &ino, 1, &grant) == 0) {
        taken(context, grant.session, grant.request_stamp, &grant.attr);
    } else {
        lease_back_off(leases, ino);
    }
    (void)pthread_mutex_unlock(exchange_of(leases, ino));
}

void leases_release_locks(struct leases *leases, uint64_t ino)
{
    int rc;

    (void)pthread_mutex_lock(exchange_of(leases, ino));
    rc = submit_release(leases, &ino, 1);
    (void)rc;
    (void)pthread_mutex_unlock(exchange_of(leases, ino));
}

/* ---------------------------------------------------------------- trimming */

/* Release the oldest leases until the number of names is within the limit. */
static void make_room(struct leases *leases)
{
    for (;;) {
        uint64_t oldest = 0;
        int rc;

        leased_dirs_lock(leases->dirs);
        if (leased_dirs_total(leases->dirs) > LEASED_NAMES_MAX) {
            oldest = leased_dirs_oldest(leases->dirs);
        }
        leased_dirs_unlock(leases->dirs);
        if (oldest == 0) {
            return;
        }
        rc = release(leases, &oldest, 1);
        (void)rc; /* on failure the shard recalls it later */
    }
}

static void release_old_spares(struct leases *leases)
{
    for (uint32_t i = 0; i < meta_client_n_shards(leases->config.meta); i++) {
        uint64_t inos[LEASE_SPARES];
        size_t n = lease_spares_list(leases, i, clock_mono_ms(), inos);
        int rc = n > 0 ? release(leases, inos, n) : 0;

        (void)rc; /* on failure the shard recalls them later */
    }
}

/* A worker_step. */
static int64_t trim(void *context)
{
    struct leases *leases = context;

    make_room(leases);
    release_old_spares(leases);
    return TRIM_MS;
}

int lease_trim_start(struct leases *leases)
{
    return worker_start(&leases->trimmer, "lease-trim", trim, leases, 0);
}
