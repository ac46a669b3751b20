/* Returning leases. Each shard that has recalled one gets a worker, so that an
 * unreachable shard delays no other. A recall takes this path:
 *
 * 1. leases_recall() marks the lease, and wakes that worker.
 * 2. Once the mount's turn is over, end_turns() collects the lease with others
 *    of its shard, and calls release(). No other thread changes them meanwhile.
 * 3. stop_using() registers the file's locks at the shard, ends local changes,
 *    and waits for those in progress. lease_locks_secure() then takes care of
 *    the locks of the other files that were owned.
 * 4. flush_work() flushes the shard (L3), or all if a lock passes on (W5).
 * 5. cover_names() gets shared leases for the names that the kernel has cached.
 * 6. give_part() sends GiveLeases, and lease_settle() removes the lease.
 *
 * Another worker, lease_trim_step(), calls release() for idle leases, and for
 * those of directories while too many names are cached.
 *
 * This can go wrong:
 *
 * - The shard is unreachable in steps 3 to 6. The lease stays in the table
 *   (L6), but is not used, until it is idle or the shard repeats its recall. If
 *   its locks could not be registered, the mount goes on granting them.
 * - The nodes do not take the data of an open file. The flush leaves it behind,
 *   and the file keeps its lease until the data is committed or late (W6). The
 *   lease of its directory is returned nevertheless.
 * - The shard refuses data or an op. That is reported to the programs
 *   concerned, and does not delay the return.
 * - The inode has moved to another shard. Its lease is left for a batch of that
 *   shard. */
#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/sorted.h"

#include "client/lease/leases_internal.h"

/* Interval between checks for idle leases, while there can be any. */
constexpr int TRIM_MS = 250;

/* How long a return waits for the writes in progress. A slower one commits its
 * own data. */
constexpr int WRITES_MS = 250;

/* ---------------------------------------------------------------- returning */

/* Errors: those of session_submit() */
static int give(struct leases *leases,
                uint64_t *inos,
                size_t n,
                Gabion__LeaseKinds kinds)
{
    Gabion__GiveLeases body = GABION__GIVE_LEASES__INIT;
    Gabion__Op op = session_op(&body.base);
    struct session_result result;
    int rc;

    assert(n > 0 && n <= LEASE_BATCH_MAX);
    body.ino = inos;
    body.n_ino = n;
    body.kinds = kinds;
    rc = session_submit(leases->config.session, inos[0], &op, &result);
    session_result_clear(&result);
    return rc;
}

/* From now on, calls go to the shard or wait for the next turn. Errors: those
 * of leases_config.recalled */
static int stop_using(struct leases *leases, const struct lease_batch *batch)
{
    const struct leases_config *config = &leases->config;
    int64_t until_ms;
    int rc = 0;

    assert(batch->n > 0 && batch->n_recalled <= batch->n);
    /* Locks first: a program may need its file lease to get to the unlock. */
    for (size_t i = 0; i < batch->n_recalled && rc == 0; i++) {
        struct lease *lease = batch->leases[i];

        lease_note_turn(leases, lease);
        rc = config->recalled != nullptr
                 ? config->recalled(config->context, lease->ino)
                 : 0;
        lease->has_locks = lease->has_locks && rc != 0;
    }
    (void)pthread_mutex_lock(&leases->change_lock);
    for (size_t i = 0; i < batch->n; i++) {
        uint64_t ino = batch->leases[i]->ino;

        if (name_cache_is_leased(config->names, ino)) {
            batch->leases[i]->kind = LEASE_DIRECTORY; /* if adding it failed */
        }
        leases_disown_locked(leases, ino); /* see must_keep() */
    }
    (void)pthread_mutex_unlock(&leases->change_lock);
    until_ms = clock_mono_ms() + WRITES_MS;
    for (size_t i = 0; i < batch->n; i++) {
        (void)lease_table_end_ranges(leases->table, batch->leases[i], until_ms);
    }
    leases_await_disowned(leases, batch->shard);
    return rc;
}

/* Data that the flush has left behind keeps the leases of its file (W6). */
static bool must_keep(struct leases *leases, uint64_t ino)
{
    return file_store_has_buffered(leases->config.files, ino);
}

/* Return the leases of the files whose locks stay leased, or of all other
 * inodes. The shard may have a lease of their locks too, after a lost reply.
 * An inode that has moved to another shard is left for a batch of that one.
 * Errors: those of give() */
static int give_part(struct leases *leases,
                     const struct lease_batch *batch,
                     bool has_locks)
{
    uint64_t inos[LEASE_BATCH_MAX] = { 0 };
    struct lease *given[LEASE_BATCH_MAX];
    size_t n = 0;
    int rc;

    for (size_t i = 0; i < batch->n; i++) {
        struct lease *lease = batch->leases[i];

        if (lease->has_locks == has_locks && !must_keep(leases, lease->ino) &&
            meta_client_shard(leases->config.meta, lease->ino) ==
                batch->shard) {
            assert(lease->kind == LEASE_UNUSED); /* its use has ended */
            given[n] = lease;
            inos[n++] = lease->ino;
        }
    }
    if (n == 0) {
        return 0;
    }
    rc = give(leases, inos, n,
              has_locks ? GABION__LEASE_KINDS__LEASES_OF_INODES
                        : GABION__LEASE_KINDS__LEASES_ALL);
    for (size_t i = 0; i < n && rc == 0; i++) {
        given[i]->kind = LEASE_NOTHING;
        given[i]->had_locks = has_locks;
    }
    return rc;
}

static bool passes_locks(const struct lease_batch *batch)
{
    for (size_t i = 0; i < batch->n; i++) {
        if (batch->leases[i]->had_locks && !batch->leases[i]->has_locks) {
            return true;
        }
    }
    return false;
}

/* Whether the batch has only idle directories that were leased ahead, and never
 * used. A recall always needs a flush, because a snapshot may have sent it. */
static bool is_untouched(const struct lease_batch *batch)
{
    for (size_t i = 0; i < batch->n; i++) {
        if (batch->leases[i]->grant == nullptr) {
            return false;
        }
    }
    return batch->n_recalled == 0;
}

/* The leased inodes reveal nothing about the promises for another shard, which
 * are younger than their changes (W5). A lock stands for everything. */
static int flush_work(struct leases *leases, const struct lease_batch *batch)
{
    int rc = lease_locks_secure(leases, batch->shard, batch); /* L8 */

    if (rc == 0 && passes_locks(batch)) {
        rc = file_store_hand_over(leases->config.files, 0);
    }
    if (rc == 0) {
        rc = leases_flush_shard(leases, batch->shard); /* L3 */
    }
    if (rc == 0) {
        leases_cover_left_behind(leases, batch->shard);
    }
    return rc;
}

/* `reply` may be NULL. */
static bool has_shared_lease(const Gabion__AttrReply *reply, uint64_t ino)
{
    for (size_t i = 0; reply != nullptr && i <= reply->n_also; i++) {
        const Gabion__Attr *attr = i == 0 ? reply->attr : reply->also[i - 1];

        if (attr->ino == ino) {
            return attr->is_shared;
        }
    }
    return false;
}

/* The names in the kernel's cache need a lease until they expire (L2). Under a
 * shared one, they delay only a client that changes them. A directory that
 * another mount may hold is not queried, which would wait for its return (L5).
 */
static void cover_names(struct leases *leases, const struct lease_batch *batch)
{
    struct inode_table *inodes = leases->config.inodes;
    inode_stamp stamp = inode_table_now(inodes);
    Gabion__AttrReply *reply = nullptr;
    uint64_t inos[LEASE_BATCH_MAX];
    size_t n_uncovered = 0;
    size_t n = 0;

    for (size_t i = 0; i < batch->n; i++) {
        const struct lease *lease = batch->leases[i];

        if (!inode_has_exported_names(inodes, lease->ino)) {
            continue;
        }
        if (lease->kind == LEASE_DIRECTORY || lease->grant != nullptr) {
            inos[n++] = lease->ino;
        } else if (lease->kind == LEASE_UNUSED) {
            inode_await_names(inodes, lease->ino);
        }
    }
    SORT(inos, n, by_u64);
    if (n > 0 && meta_client_get_attrs(leases->config.meta, inos[0], inos + 1,
                                       n - 1, &reply) != 0) {
        reply = nullptr;
    }
    for (size_t i = 0; i < n; i++) {
        if (!has_shared_lease(reply, inos[i]) ||
            !inode_lease_outlasts_names(inodes, inos[i], stamp)) {
            inode_recall(inodes, inos[i]); /* so that it exports no more */
            inos[n_uncovered++] = inos[i];
        }
    }
    gabion__attr_reply__free_unpacked(reply, nullptr);
    for (size_t i = 0; i < n_uncovered; i++) {
        inode_await_names(inodes, inos[i]);
    }
}

static int release(struct leases *leases, const struct lease_batch *batch)
{
    int rc = stop_using(leases, batch);

    if (rc == 0 && !is_untouched(batch)) {
        rc = flush_work(leases, batch);
    }
    if (rc == 0) {
        cover_names(leases, batch);
    }
    for (size_t i = 0; i < batch->n; i++) {
        uint64_t ino = batch->leases[i]->ino;

        assert(
            !leases_has(leases, ino) &&
            !inode_info_of(leases->config.inodes, ino).has_file_lease); /* L5 */
        batch->leases[i]->kind = LEASE_UNUSED;
    }
    if (rc == 0) {
        rc = give_part(leases, batch, false);
    }
    if (rc == 0) {
        rc = give_part(leases, batch, true);
    }
    for (size_t i = 0; i < batch->n; i++) {
        struct lease *lease = batch->leases[i];

        inode_put(lease->inode);
        free(lease->grant);
        lease->inode = nullptr;
        lease->grant = nullptr;
        lease_settle(leases, lease);
    }
    return rc;
}

void leases_release_locks(struct leases *leases, uint64_t ino, bool is_urgent)
{
    struct lease *lease = lease_table_begin_return(leases->table, ino);

    if (lease != nullptr) {
        bool is_given =
            is_urgent && file_store_hand_over(leases->config.files, 0) == 0 &&
            give(leases, &ino, 1, GABION__LEASE_KINDS__LEASES_OF_LOCKS) == 0;

        if (!is_given && lease->kind == LEASE_NOTHING) {
            lease->kind = LEASE_UNUSED;
        }
        lease->has_locks = false;
        lease->had_locks = !is_given;
        lease_settle(leases, lease);
    }
}

void leases_release_ranges(struct leases *leases, uint64_t ino)
{
    struct lease *lease = leases_has_ranges(leases, ino)
                              ? lease_table_begin_return(leases->table, ino)
                              : nullptr;

    if (lease == nullptr) {
        return;
    }
    if (lease->kind == LEASE_RANGES && !lease->had_locks &&
        lease_table_end_ranges(leases->table, lease, 0) &&
        !must_keep(leases, ino) &&
        give(leases, &ino, 1, GABION__LEASE_KINDS__LEASES_OF_INODES) == 0) {
        lease->kind = LEASE_NOTHING;
    }
    lease_settle(leases, lease);
}

/* ------------------------------------------------------------------ recalls */

/* A worker_step. */
static int64_t end_turns(void *context)
{
    const struct lease_returner *returner = context;
    struct lease_batch batch;
    int64_t next_ms = lease_table_collect_recalled(returner->leases->table,
                                                   returner->shard, &batch);
    uint64_t first = batch.n > 0 ? batch.leases[0]->ino : 0;
    int rc = batch.n > 0 ? release(returner->leases, &batch) : 0;
    int64_t delay_ms = next_ms - clock_mono_ms();

    assert(batch.n == 0 || batch.n_recalled > 0);
    if (rc != 0) {
        log_warn("cannot release a recalled lease, retrying ino=%#llx error=%s",
                 (unsigned long long)first, err_text(rc));
    }
    return next_ms == INT64_MAX ? WORKER_NO_TIMER : MAX(delay_ms, 0);
}

/* Without a thread, the next repetition of the recall tries again. */
static void wake_returner(struct leases *leases, uint32_t shard)
{
    struct lease_returner *returner = &leases->returners[shard];

    LOCK_GUARD(&leases->lock);
    if (!returner->is_running && !leases->is_stopping) {
        returner->leases = leases;
        returner->shard = shard;
        returner->is_running = worker_start(&returner->worker, "lease-return",
                                            end_turns, returner, 0) == 0;
    }
    assert(!returner->is_running || returner->shard == shard);
    worker_wake(&returner->worker);
}

void leases_recall(struct leases *leases,
                   uint32_t shard,
                   uint64_t ino,
                   uint32_t turn_ms)
{
    if (leases != nullptr) {
        lease_table_recall(leases->table, ino, shard, turn_ms);
        wake_returner(leases, shard);
    }
}

void lease_settle(struct leases *leases, struct lease *lease)
{
    uint32_t shard = meta_client_shard(leases->config.meta, lease->ino);

    if (lease_table_settle(leases->table, lease, shard)) {
        wake_returner(leases, shard);
    }
    lease_trim_schedule(leases);
}

bool leases_any_from(struct leases *leases, uint32_t shard)
{
    return leases != nullptr && lease_table_count(leases->table, shard) > 0;
}

/* ----------------------------------------------------------------- trimming */

int64_t lease_trim_step(void *context)
{
    struct leases *leases = context;
    bool needs_room = name_cache_is_overpinned(leases->config.names);
    struct lease_batch batch;
    bool has_more = lease_table_collect_idle(leases->table, needs_room, &batch);

    if (batch.n > 0 && release(leases, &batch) == 0) {
        return 0;
    }
    return has_more ? TRIM_MS : WORKER_NO_TIMER;
}

void lease_trim_schedule(struct leases *leases)
{
    worker_wake_in(&leases->trimmer, TRIM_MS);
}
