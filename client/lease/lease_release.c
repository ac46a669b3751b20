/* Releasing leases. One worker per shard in use waits for recalls. Another
 * releases idle and spare leases, and the oldest directory leases when too many
 * names are cached. */
#include <errno.h>

#include "common/clock.h"
#include "common/log.h"

#include "client/lease/leases_internal.h"

/* Interval between checks for surplus leases, while there can be any. */
#define TRIM_MS 250

/* How long a directory must be idle to be released along with a recalled one.
 */
#define IDLE_MS 1000

/* How long the shard holds a request for recalls, and the delay after a
 * failure. */
#define AWAIT_MS 30000
#define RETRY_MS 250

/* --------------------------------------------------------------- releasing */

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

int lease_release_locked(struct leases *leases,
                         uint64_t *inos,
                         size_t n,
                         Gabion__LeaseKinds kinds)
{
    uint32_t shard = meta_client_shard(leases->config.meta, inos[0]);
    int rc = 0;

    for (size_t i = 0; i < n; i++) {
        struct lease_grant unused;

        (void)lease_spares_take(leases, inos[i], &unused);
    }
    leased_dirs_lock(leases->dirs);
    for (size_t i = 0; i < n; i++) {
        leases_forget_locked(leases, inos[i]);
    }
    leased_dirs_unlock(leases->dirs);
    leases_await_disowned(leases, shard);
    if (kinds == GABION__LEASE_KINDS__LEASES_ALL) {
        rc = notify_recalled(leases, inos, n);
    }
    if (rc == 0) {
        rc = leases_flush_shard(leases, shard);
    }
    for (size_t i = 0; i < n; i++) {
        inode_await_names(leases->config.inodes, inos[i]);
    }
    return rc != 0 ? rc : lease_give(leases, inos, n, kinds);
}

/* Release all leases on these inodes of one shard. */
static int release(struct leases *leases, uint64_t *inos, size_t n)
{
    int rc;

    (void)lease_exchange_lock(leases, inos[0], INT64_MAX);
    rc = lease_release_locked(leases, inos, n, GABION__LEASE_KINDS__LEASES_ALL);
    lease_exchange_unlock();
    return rc;
}

/* Add the shard's spare and idle directories to `inos`. A mount that accesses
 * one directory often accesses the others next. */
static size_t add_idle(struct leases *leases, uint64_t inos[LEASE_RELEASE_MAX])
{
    const struct meta_client *meta = leases->config.meta;
    uint32_t shard = meta_client_shard(meta, inos[0]);
    int64_t before_ms = clock_mono_ms() - IDLE_MS;
    uint64_t ino = 0;
    size_t n = 1 + lease_spares_list(leases, shard, INT64_MAX, inos + 1);

    leased_dirs_lock(leases->dirs);
    while (n < LEASE_RELEASE_MAX &&
           (ino = leased_dirs_next_idle(leases->dirs, ino, before_ms)) != 0) {
        if (ino != inos[0] && meta_client_shard(meta, ino) == shard) {
            inos[n++] = ino;
        }
    }
    leased_dirs_unlock(leases->dirs);
    return n;
}

static void recalled(struct leases *leases, uint64_t ino)
{
    uint64_t inos[LEASE_RELEASE_MAX] = { ino };
    int rc;

    lease_back_off(leases, ino);
    rc = release(leases, inos, add_idle(leases, inos));
    if (rc != 0) {
        log_warn("cannot release a recalled lease, retrying ino=%#llx error=%s",
                 (unsigned long long)ino, err_text(rc));
    }
    lease_files_recalled(leases, ino);
}

/* ----------------------------------------------------------------- recalls */

/* A request for the recalls of one session from one shard. */
struct recall_poll {
    const struct lease_watch *watch; /* borrowed */
    uint64_t session;
};

/* meta_poll.should_abort */
static bool is_obsolete(void *context)
{
    const struct recall_poll *poll = context;

    return worker_is_stopping(&poll->watch->worker) ||
           session_number(poll->watch->leases->config.session) != poll->session;
}

/* A worker_step: wait for the recalls of one shard, and release those leases.
 */
static int64_t await_recalls(void *context)
{
    const struct lease_watch *watch = context;
    struct leases *leases = watch->leases;
    Gabion__AwaitRecallReply *reply;
    struct recall_poll request = { watch,
                                   session_number(leases->config.session) };
    const struct meta_poll poll = { AWAIT_MS, is_obsolete, &request };
    int rc = meta_client_await_recall(leases->config.meta, watch->shard,
                                      request.session, &poll, &reply);

    if (rc != 0) {
        return rc == -ECANCELED ? 0 : RETRY_MS;
    }
    for (size_t i = 0; i < reply->n_ino; i++) {
        recalled(leases, reply->ino[i]);
    }
    gabion__await_recall_reply__free_unpacked(reply, NULL);
    return 0;
}

bool lease_watch_shard(struct leases *leases, uint32_t shard)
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
    return lease_files_trim(leases) || lease_spares_exist(leases)
               ? TRIM_MS
               : WORKER_NO_TIMER;
}

void lease_trim_schedule(struct leases *leases)
{
    worker_wake_in(&leases->trimmer, TRIM_MS);
}

int lease_trim_start(struct leases *leases)
{
    return worker_start(&leases->trimmer, "lease-trim", trim, leases, 0);
}
