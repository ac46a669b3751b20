/* Flushing and lookup under directory leases, and recovery from a rejected op
 * or a lost session. */
#include "client/lease/leases.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cluster/meta/op.h"
#include "common/clock.h"
#include "common/thread/backoff.h"

#include "client/lease/leases_internal.h"
#include "client/meta/session_promise.h"

/* Minimum interval between messages about rejected ops. */
constexpr int REFUSALS_MS = 1000;

/* How often a wait for local changes checks whether they have stalled. */
constexpr int STALL_POLL_MS = 50;

/* ---------------------------------------------------------------- flushing */

/* The ops of a diverted shard follow the older data of their carrier. */
static int commit_carrier(struct leases *leases, uint32_t shard)
{
    struct session *session = leases->config.session;
    uint32_t carrier;
    uint64_t diverted = session_last_diversion(session, shard, &carrier);
    uint64_t since[SHARDS_MAX];

    if (diverted == 0 || session_order_get(session).shard != carrier) {
        return 0;
    }
    file_store_dirty_since(leases->config.files, since);
    return since[carrier] < diverted
               ? file_store_commit(leases->config.files, carrier)
               : 0;
}

int leases_flush_shard(struct leases *leases, uint32_t shard)
{
    /* Names created after this point may have uncommitted data. */
    uint64_t last = session_last_deferred(leases->config.session);
    int rc = shard != UINT32_MAX ? commit_carrier(leases, shard) : 0;

    if (!file_error_is_transient(rc)) {
        rc = file_store_commit(leases->config.files, shard);
    }
    if (file_error_is_transient(rc)) {
        return rc; /* the ops would fail too */
    }
    /* Other errors concern single files, and are reported to their next
     * callers. */
    return session_flush(leases->config.session, shard, last);
}

/* Flush the open shard on this thread. A request to a shard that does not reply
 * cannot be abandoned when that shard turns out to be down, so none is sent. */
static int keep_promises_here(struct leases *leases, int64_t deadline_ms)
{
    struct session *session = leases->config.session;
    struct backoff backoff = backoff_until(deadline_ms, STALL_POLL_MS);
    int rc = 0;

    while (rc == 0) {
        uint32_t shard = session_order_get(session).shard;
        enum session_reach reach = session_order_reach(session, shard);

        if (shard == SESSION_NO_SHARD || reach == SESSION_IS_DOWN) {
            return 0;
        }
        if (reach == SESSION_REACHES || session_is_evicted(session) ||
            lease_writeback_is_stopped(leases)) {
            return leases_flush_shard(leases, shard);
        }
        rc = meta_client_is_interrupted(leases->config.meta)
                 ? -EINTR
                 : backoff_wait(&backoff);
    }
    return rc;
}

/* Flush the open shard, or with UINT32_MAX all shards. While one is
 * unreachable, only the promises are waited for. */
static int keep_promises(struct leases *leases, uint32_t shard)
{
    int64_t deadline_ms = meta_client_deadline_ms(leases->config.meta);
    int rc = lease_writeback_flush(leases, shard, true);

    return rc == -EAGAIN ? keep_promises_here(leases, deadline_ms) : rc;
}

int leases_keep_promises(struct leases *leases)
{
    uint32_t shard = leases != nullptr
                         ? session_order_get(leases->config.session).shard
                         : SESSION_NO_SHARD;

    return shard != SESSION_NO_SHARD &&
                   session_order_reach(leases->config.session, shard) !=
                       SESSION_IS_DOWN
               ? keep_promises(leases, shard)
               : 0;
}

/* Whether there are deferred ops, or data that close(2) would have committed
 * without a lease. Such data may turn into a deferred op meanwhile. */
static bool has_unflushed(struct leases *leases)
{
    return leases != nullptr &&
           (file_store_has_closed(leases->config.files) ||
            session_n_deferred(leases->config.session) > 0);
}

int leases_flush(struct leases *leases)
{
    return has_unflushed(leases) ? keep_promises(leases, UINT32_MAX) : 0;
}

static bool may_have_data(const struct leases *leases, uint64_t ino)
{
    struct inode *inode = inode_find(leases->config.inodes, ino);
    Gabion__Attr attr;
    bool may_have =
        inode == nullptr || !inode_attr(inode, &attr) || attr.allocated > 0;

    inode_put(inode);
    return may_have;
}

int leases_flush_to_destroy(struct leases *leases, uint64_t victim)
{
    int rc = leases_flush(leases);

    if (rc != 0 || leases == nullptr || !may_have_data(leases, victim)) {
        return rc;
    }
    for (uint32_t i = 0;
         rc == 0 && i < meta_client_n_shards(leases->config.meta); i++) {
        if (session_has_promises(leases->config.session, i)) {
            rc = leases_flush_shard(leases, i);
        }
    }
    return rc != 0 ? rc : session_check_destroy(leases->config.session);
}

uint64_t leases_error_seq(struct leases *leases)
{
    if (leases == nullptr) {
        return 0;
    }
    LOCK_GUARD(&leases->lock);
    return leases->error_seq;
}

int leases_sync(struct leases *leases, uint64_t *seq)
{
    int rc = has_unflushed(leases) ? leases_flush_shard(leases, UINT32_MAX) : 0;
    uint64_t n_lost;

    if (rc != 0 || leases == nullptr) {
        return rc;
    }
    if (seq == nullptr) {
        return file_store_refusal(leases->config.files);
    }
    n_lost = session_n_lost(leases->config.session);
    LOCK_GUARD(&leases->lock);
    if (*seq < n_lost) {
        *seq = n_lost;
        rc = -EIO;
    }
    if (leases->error_seq < *seq) {
        leases->error_seq = *seq;
    }
    return rc != 0 ? rc : file_store_refusal(leases->config.files);
}

int leases_flush_inode(struct leases *leases, uint64_t ino)
{
    uint32_t shard;
    int rc;

    if (leases == nullptr ||
        !session_has_deferred(leases->config.session, ino)) {
        return 0;
    }
    shard = meta_client_shard(leases->config.meta, ino);
    rc = lease_writeback_flush(leases, shard, false);
    return rc == -EAGAIN ? leases_flush_shard(leases, shard) : rc;
}

/* ------------------------------------------------------------------ lookup */

void leases_await_disowned(const struct leases *leases, uint32_t shard)
{
    int64_t since_ms = clock_mono_ms();

    while (!inode_await_disowned(leases->config.inodes, shard,
                                 clock_mono_ms() + STALL_POLL_MS) &&
           !file_store_is_stalled(leases->config.files, since_ms)) {
    }
}

bool leases_are_valid(const struct leases *leases)
{
    return leases != nullptr &&
           inode_table_ownership_is_valid(leases->config.inodes);
}

int leases_find(struct leases *leases,
                uint64_t parent,
                const char *name,
                uint64_t *ret_ino)
{
    struct name_target what = { .ino = 0 };
    int rc;

    if (!leases_are_valid(leases)) {
        return -ERR_NEEDS_SHARD;
    }
    LOCK_GUARD(&leases->change_lock);
    rc = lease_find_locked(leases, parent, name, &what);
    *ret_ino = what.ino;
    return rc;
}

void leases_note_use(struct leases *leases, uint64_t ino, bool is_change)
{
    if (leases != nullptr) {
        (void)lease_table_use(leases->table, ino, is_change);
    }
}

bool leases_has(struct leases *leases, uint64_t directory)
{
    if (!leases_are_valid(leases)) {
        return false;
    }
    LOCK_GUARD(&leases->change_lock);
    return name_cache_is_leased(leases->config.names, directory);
}

/* ------------------------------------------------- results from the shards */

bool lease_is_same_shard(const struct leases *leases, uint64_t a, uint64_t b)
{
    return meta_client_shard(leases->config.meta, a) ==
           meta_client_shard(leases->config.meta, b);
}

void leases_note_removed(struct leases *leases, uint64_t directory)
{
    if (leases != nullptr) {
        LOCK_GUARD(&leases->change_lock);
        leases_forget_locked(leases, directory);
        lease_table_remove(leases->table, directory);
    }
}

/* A name exposes the inode to other mounts, unless its directory is leased and
 * in the inode's shard: a recall flushes only the directory's shard. */
void leases_note_name(struct leases *leases,
                      uint64_t parent,
                      const char *name,
                      uint64_t ino,
                      uint32_t type)
{
    const struct name_target what = { .ino = ino, .type = type & S_IFMT };
    bool is_leased;

    if (leases == nullptr) {
        return;
    }
    LOCK_GUARD(&leases->change_lock);
    is_leased = name_cache_is_leased(leases->config.names, parent);
    if (!is_leased || !lease_is_same_shard(leases, parent, ino)) {
        leases_uncover(leases, ino);
    }
    if (is_leased) {
        if (name_cache_put(leases->config.names, parent, name, what) != 0) {
            leases_forget_locked(leases, parent);
        }
        lease_trim_schedule(leases);
    }
}

void leases_invalidate(struct leases *leases, uint64_t directory, uint64_t ino)
{
    if (leases != nullptr) {
        LOCK_GUARD(&leases->change_lock);
        leases_forget_locked(leases, directory);
        leases_uncover(leases, ino);
    }
}

int leases_expose(struct leases *leases, uint64_t ino, uint64_t directory)
{
    uint32_t shard;
    struct inode_info info;
    int rc;

    if (leases == nullptr || leases_has(leases, ino)) {
        return 0;
    }
    /* The directory's lease can end before the shard has made the change. An
     * open file may be locked, and an owned one can be locked or written
     * locally until then. */
    info = inode_info_of(leases->config.inodes, ino);
    if (info.has_file_lease ||
        (!info.is_owned && info.n_open == 0 && leases_has(leases, directory) &&
         lease_is_same_shard(leases, directory, ino))) {
        return 0;
    }
    leases_uncover(leases, ino);
    shard = meta_client_shard(leases->config.meta, ino);
    leases_await_disowned(leases, shard);
    rc = file_store_commit_closed(leases->config.files, ino);
    if (rc == 0) {
        rc = lease_locks_secure(leases, shard, nullptr); /* L8 */
    }
    if (rc == 0 && !leases_has_ranges(leases, ino) &&
        file_store_has_buffered(leases->config.files, ino)) {
        rc = leases_flush_shard(leases, shard); /* W6 */
    }
    if (rc == 0) {
        leases_cover_left_behind(leases, shard);
    }
    return rc;
}

uint64_t lease_op_subject(const Gabion__Op *op, uint64_t *directory)
{
    if (op_entry_name(op) != nullptr && !op_has(op, OP_UNCACHED)) {
        *directory = op_home(op);
        return op_other_inode(op);
    }
    return op->body_case == GABION__OP__BODY_COMMIT_WRITES ||
                   op->body_case == GABION__OP__BODY_NOTE_CLOSES
               ? op_inode(op, 0)
               : session_op_changed_ino(op);
}

static const char *describe_refusal(int rc)
{
    if (rc == -EUCLEAN) {
        return "\"the file has changed since\"";
    }
    return rc == -ECANCELED ? "\"an earlier change was refused\""
                            : err_text(rc);
}

/* Later requests for the op's inodes go to the shard. */
void leases_op_rejected(struct leases *leases, const Gabion__Op *op, int rc)
{
    uint64_t directory = 0;
    uint64_t subject = lease_op_subject(op, &directory);
    uint64_t dropped;

    if (log_limit_allow(&leases->refusals, REFUSALS_MS, &dropped)) {
        log_error(
            "metadata change lost: the shard rejected it after the system call "
            "had succeeded op=%d directory=%#llx ino=%#llx error=%s more=%llu",
            (int)op->body_case, (unsigned long long)directory,
            (unsigned long long)subject, describe_refusal(rc),
            (unsigned long long)dropped);
    }
    (void)pthread_mutex_lock(&leases->change_lock);
    leases_forget_locked(leases, directory);
    leases_forget_locked(leases, subject);
    name_cache_discard(leases->config.names, directory);
    name_cache_discard(leases->config.names, subject);
    if (op->body_case == GABION__OP__BODY_UNLINK) {
        inode_recall(leases->config.inodes, subject);
    }
    if (op->body_case == GABION__OP__BODY_RENAME) {
        if (op->cross_shard != nullptr && op->cross_shard->takes_lease) {
            leases_forget_locked(leases, op->rename->ino);
        }
        inode_recall(leases->config.inodes, op->rename->ino);
    }
    if (op->body_case == GABION__OP__BODY_RENAME && op->rename->replaces != 0) {
        leases_forget_locked(leases, op->rename->replaces);
        inode_recall(leases->config.inodes, op->rename->replaces);
    }
    (void)pthread_mutex_unlock(&leases->change_lock);
    lease_back_off(leases, directory);
}

void leases_session_lost(struct leases *leases)
{
    if (leases == nullptr) {
        return;
    }
    LOCK_GUARD(&leases->change_lock);
    name_cache_discard(leases->config.names, NAME_CACHE_ALL);
    inode_disown_all(leases->config.inodes);
}

/* --------------------------------------------------------------------- life */

int leases_new(const struct leases_config *config, struct leases **ret_leases)
{
    struct leases *leases = calloc(1, sizeof *leases);
    int rc;

    if (leases == nullptr) {
        return -ENOMEM;
    }
    leases->config = *config;
    (void)pthread_mutex_init(&leases->lock, nullptr);
    clock_cond_init(&leases->flush_state.done);
    (void)pthread_mutex_init(&leases->change_lock, nullptr);
    (void)pthread_mutex_init(&leases->uncovered.lock, nullptr);
    (void)pthread_mutex_init(&leases->covered.lock, nullptr);
    rc = lease_table_new(config->root, config->ledger, &leases->table);
    if (rc == 0) {
        rc = worker_start(&leases->trimmer, "lease-trim", lease_trim_step,
                          leases, 0);
    }
    if (rc == 0) {
        rc = lease_writeback_start(leases);
    }
    if (rc != 0) {
        leases_stop(leases);
        leases_free(leases);
        return rc;
    }
    *ret_leases = leases;
    return 0;
}

static void each_worker(struct leases *leases,
                        void (*call)(struct worker *worker))
{
    call(&leases->trimmer);
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        call(&leases->returners[i].worker);
    }
    call(&leases->writeback);
    call(&leases->fallback);
}

void leases_stop(struct leases *leases)
{
    if (leases == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&leases->lock);
    leases->is_stopping = true;
    (void)pthread_cond_broadcast(&leases->flush_state.done);
    (void)pthread_mutex_unlock(&leases->lock);
    /* No thread may begin new work while another is being joined. */
    each_worker(leases, worker_request_stop);
    each_worker(leases, worker_stop);
}

void leases_free(struct leases *leases)
{
    if (leases != nullptr) {
        lease_table_free(leases->table);
        free(leases->covered.inos);
        (void)pthread_mutex_destroy(&leases->covered.lock);
        free(leases->uncovered.inos);
        (void)pthread_mutex_destroy(&leases->uncovered.lock);
        (void)pthread_mutex_destroy(&leases->change_lock);
        (void)pthread_cond_destroy(&leases->flush_state.done);
        (void)pthread_mutex_destroy(&leases->lock);
        free(leases);
    }
}
