/* The apply thread: applies committed entries to the database, completes the
 * requests and reads that wait for them, and reports role changes in order. */
#include <errno.h>
#include <sched.h>
#include <string.h>

#include "cluster/meta/op.h"
#include "common/array.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/container.h"
#include "common/memory/arena.h"
#include "common/thread/lock_guard.h"
#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/meta/shard/shard_internal.h"

/* Entries in one transaction, and their size. */
constexpr unsigned PORTION = 64;
constexpr unsigned PORTION_BYTES = 2u << 20;

/* No request waits for a follower, so it batches entries for this long: a
 * transaction and a thread wakeup cost more than a small entry. */
constexpr int GATHER_MS = 250;
constexpr unsigned GATHER_BYTES = 4u << 20;

/* More entries than a follower gathers. */
constexpr unsigned LAGGING_ENTRIES = 512;

/* See yield_if_unhurried(). */
constexpr int YIELDING_MS = 50;

/* An entry that is being applied. */
struct applied {
    struct log_entry entry;       /* borrowed; index, term, data */
    Gabion__Batch *batch;         /* in the arena of its portion */
    struct apply_results results; /* owned */
};

/* ---------------------------------------------------------------- queueing */

/* Errors: -ENOMEM */
static int push_committed_locked(struct shard *shard,
                                 const struct log_entry *entry)
{
    int rc = ARRAY_RESERVE(&shard->committed, &shard->committed_capacity,
                           shard->n_committed + 1);

    if (rc == 0) {
        shard->committed[shard->n_committed] = *entry;
        shard->committed[shard->n_committed].data =
            entry->kind == ENTRY_OPS ? buf_ref(entry->data) : nullptr;
        shard->n_committed++;
        shard->committed_bytes += entry->size;
    }
    return rc;
}

int shard_queue_committed(struct shard *shard,
                          const struct log_entry *entries,
                          size_t n)
{
    bool is_urgent;
    int rc = 0;

    (void)pthread_mutex_lock(&shard->lock);
    for (size_t i = 0; rc == 0 && i < n && !shard->has_failed; i++) {
        rc = push_committed_locked(shard, &entries[i]);
    }
    is_urgent = shard->leads || shard->committed_bytes >= GATHER_BYTES;
    (void)pthread_mutex_unlock(&shard->lock);
    pool_task_post_later(&shard->apply_task, is_urgent ? 0 : GATHER_MS);
    return rc;
}

int shard_queue_role(struct shard *shard, bool leads, uint64_t term)
{
    int rc;

    (void)pthread_mutex_lock(&shard->lock);
    rc = ARRAY_RESERVE(&shard->roles, &shard->roles_capacity,
                       shard->n_roles + 1);
    if (rc == 0) {
        shard->roles[shard->n_roles++] = (struct shard_role){ leads, term };
    }
    (void)pthread_mutex_unlock(&shard->lock);
    pool_task_post(&shard->apply_task);
    return rc;
}

static void end_read(struct shard_read *read, int rc)
{
    struct shard *shard = read->shard;

    read->ready(read, rc); /* the read may be gone now */
    LOCK_GUARD(&shard->lock);
    shard->n_reads--;
    if (shard->n_reads == 0) {
        (void)pthread_cond_broadcast(&shard->read_end);
    }
}

void shard_end_reads(struct shard_read *read, int rc)
{
    while (read != nullptr) {
        struct shard_read *next = read->next;

        end_read(read, rc);
        read = next;
    }
}

void shard_drop_queues(struct shard *shard)
{
    struct shard_read *reads;

    (void)pthread_mutex_lock(&shard->lock);
    for (size_t i = 0; i < shard->n_committed; i++) {
        buf_unref(shard->committed[i].data);
    }
    shard->n_committed = 0;
    shard->committed_bytes = 0;
    reads = shard->reads;
    shard->reads = nullptr;
    (void)pthread_mutex_unlock(&shard->lock);
    shard_end_reads(reads, -EREMCHG);
}

bool shard_is_lagging(struct shard *shard)
{
    LOCK_GUARD(&shard->lock);
    return shard->n_committed > LAGGING_ENTRIES ||
           shard->committed_bytes > GATHER_BYTES;
}

uint64_t shard_backlog_size(struct shard *shard)
{
    LOCK_GUARD(&shard->lock);
    return shard->committed_bytes + shard->unstored_bytes;
}

/* The group may deliver more entries before it learns of the failure. */
void shard_fail(struct shard *shard, const char *why)
{
    (void)pthread_mutex_lock(&shard->lock);
    shard->has_failed = true;
    (void)pthread_mutex_unlock(&shard->lock);
    shard_drop_queues(shard);
    raft_node_fail(shard->config.host->raft, shard->config.id.shard, why);
}

/* ---------------------------------------------------------------- applying */

/* A leader has validated each entry. One that cannot be decoded, or is from a
 * newer version, fails the replica. */
static int decode(struct arena *arena, struct applied *applied)
{
    const struct buf *data = applied->entry.data;

    if (data == nullptr) {
        applied->batch = ARENA_NEW(arena, Gabion__Batch, 1);
        gabion__batch__init(applied->batch);
        return 0;
    }
    applied->batch =
        arena_unpack(arena, &gabion__batch__descriptor, data->data, data->size);
    if (applied->batch == nullptr) {
        return -EILSEQ;
    }
    return applied->batch->version <= APPLY_VERSION ? 0 : -EPROTONOSUPPORT;
}

static bool takes_digest(const Gabion__Batch *batch)
{
    for (size_t i = 0; i < batch->n_op; i++) {
        if (batch->op[i]->body_case == GABION__OP__BODY_TAKE_DIGEST) {
            return true;
        }
    }
    return false;
}

/* A follower's batch takes milliseconds, during which a thread that a request
 * waits for may be queued on this processor. Yielding can cost a time slice on
 * a busy machine, so it ends once the batch has taken long. */
static void yield_if_unhurried(struct shard *shard)
{
    bool is_unhurried;

    (void)pthread_mutex_lock(&shard->lock);
    is_unhurried = !shard->leads && shard->committed_bytes < GATHER_BYTES &&
                   clock_mono_ms() - shard->applying_since_ms < YIELDING_MS;
    (void)pthread_mutex_unlock(&shard->lock);
    if (is_unhurried) {
        (void)sched_yield();
    }
}

/* Apply the first `*ret_n` of `n` entries in one transaction. It ends after an
 * entry with a TakeDigest op, so that every replica commits that very state. */
static int apply_some(struct shard *shard,
                      struct meta_db *db,
                      struct arena *arena,
                      struct applied *applied,
                      size_t n,
                      size_t *ret_n)
{
    int rc = meta_db_begin(db);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        yield_if_unhurried(shard);
        rc = decode(arena, &applied[i]);
        if (rc == 0) {
            rc = apply_entry(db, applied[i].entry.index, applied[i].batch,
                             &applied[i].results);
        }
        if (rc == 0 && takes_digest(applied[i].batch)) {
            n = i + 1;
        }
    }
    *ret_n = n;
    if (rc == 0) {
        rc = meta_db_commit_lazily(db);
    }
    if (rc != 0) {
        meta_db_rollback(db);
    }
    return rc;
}

static void count(struct shard *shard, const struct applied *applied, size_t n)
{
    LOCK_GUARD(&shard->lock);
    shard->shrink.is_done = false;
    for (size_t i = 0; i < n; i++) {
        size_t size =
            applied[i].entry.data != nullptr ? applied[i].entry.data->size : 0;

        shard->stats.entries++;
        shard->stats.ops += applied[i].batch->n_op;
        shard->since_entries++;
        shard->since_bytes += size;
        shard->unstored_bytes += size;
        atomic_fetch_add(&shard->log_growth, size);
    }
}

/* Whether a checkpoint or a snapshot is due. */
static bool wants_keeping(struct shard *shard)
{
    uint64_t log_limit = shard_log_limit(shard);
    bool wants_snapshot;

    (void)pthread_mutex_lock(&shard->lock);
    wants_snapshot = shard_is_snapshot_due_locked(shard, log_limit);
    (void)pthread_mutex_unlock(&shard->lock);
    return wants_snapshot || shard_is_wal_full(shard, shard->db);
}

/* Report the leases that have blocked ops. */
static void report_conflicts(struct shard *shard,
                             const Gabion__Batch *batch,
                             const struct apply_results *results)
{
    for (size_t i = 0; i < results->n; i++) {
        const Gabion__OpResult *result = results->results[i];
        const Gabion__Op *op = batch->op[i];
        const struct meta_lease_conflict leased = {
            .ino = result->leased,
            .holder = result->holder,
            .waiter = op->session,
            .is_woken = op->session != 0 && !op_has(op, OP_BY_COORDINATOR),
            .can_wait = op->session == 0 &&
                        op->body_case == GABION__OP__BODY_COMMIT_WRITES,
        };

        if (leased.ino != 0 && shard->config.leased != nullptr) {
            shard->config.leased(shard->config.context, &leased);
        }
    }
}

/* Notify the waiters after a commit. An entry that had already been applied
 * (before a restart, or in a copy) has no results. */
static void finish(struct shard *shard, struct applied *applied, size_t n)
{
    uint64_t index = applied[n - 1].entry.index;

    if (index > shard_applied(shard)) { /* a copy may have been ahead */
        __atomic_store_n(&shard->applied, index, __ATOMIC_RELEASE);
    }
    count(shard, applied, n);
    for (size_t i = 0; i < n; i++) {
        if (shard->config.applied != nullptr) {
            shard->config.applied(shard->config.context, applied[i].batch);
        }
        report_conflicts(shard, applied[i].batch, &applied[i].results);
        shard_end_applied(shard, applied[i].entry.index, applied[i].entry.term,
                          applied[i].results.results);
    }
    if (wants_keeping(shard)) {
        pool_task_post(&shard->checkpoint_task);
    }
}

/* Take up to PORTION committed entries; their number. */
static size_t take_committed(struct shard *shard, struct applied *applied)
{
    uint64_t bytes = 0;
    size_t n = 0;

    LOCK_GUARD(&shard->lock);
    while (n < shard->n_committed && n < PORTION && bytes < PORTION_BYTES) {
        applied[n].entry = shard->committed[n];
        bytes += applied[n++].entry.size;
    }
    shard->committed_bytes -= bytes;
    shard->n_committed -= n;
    if (shard->n_committed > 0) {
        memmove(shard->committed, shard->committed + n,
                shard->n_committed * sizeof *shard->committed);
    }
    return n;
}

/* A database that contradicts an entry would do so again after a restart, so a
 * follower fetches another. Its seal is not marked: if a bug stops all replicas
 * alike, they must be able to go on after an upgrade. */
static void fail_to_apply(struct shard *shard, int rc)
{
    struct raft_view view;
    struct errmsg why;

    errmsg_set(&why, "cannot apply a log entry to the database: %s",
               rc == -EPROTONOSUPPORT
                   ? "the entry was written by a newer version of Gabion; "
                     "upgrade this node"
                   : err_text(rc));
    if (rc == -EBADMSG && shard_view(shard, &view) == 0 && !view.is_leader &&
        view.n_voters > 0) {
        shard_note_damage(shard, why.text);
    }
    shard_fail(shard, why.text);
}

/* False when nothing is left, or the replica has failed. */
static bool apply_portion(struct shard *shard, struct meta_db *db)
{
    struct applied applied[PORTION] = { 0 };
    size_t n = take_committed(shard, applied);
    struct arena arena = { 0 };
    int rc = 0;

    for (size_t i = 0, n_done = 0; rc == 0 && i < n; i += n_done) {
        rc = apply_some(shard, db, &arena, applied + i, n - i, &n_done);
        if (rc == 0) {
            finish(shard, applied + i, n_done);
        }
    }
    for (size_t i = 0; i < n; i++) {
        buf_unref(applied[i].entry.data);
        apply_results_free(&applied[i].results);
    }
    arena_close(&arena);
    if (rc != 0) {
        fail_to_apply(shard, meta_db_classify(db, rc));
    }
    return n > 0 && rc == 0;
}

/* ------------------------------------------------------------ reads, roles */

/* The reads that need no more than what is applied. */
static struct shard_read *take_reads(struct shard *shard)
{
    uint64_t applied = shard_applied(shard);
    struct shard_read *ready = nullptr;
    struct shard_read **ready_end = &ready;
    struct shard_read **place = &shard->reads;

    LOCK_GUARD(&shard->lock);
    while (*place != nullptr) {
        struct shard_read *read = *place;

        if (read->check.index <= applied) {
            *place = read->next;
            *ready_end = read;
            ready_end = &read->next;
        } else {
            place = &read->next;
        }
    }
    *ready_end = nullptr;
    return ready;
}

static bool take_role(struct shard *shard, struct shard_role *ret_role)
{
    bool any;

    LOCK_GUARD(&shard->lock);
    any = shard->n_roles > 0;
    if (any) {
        *ret_role = shard->roles[0];
        shard->n_roles--;
        memmove(shard->roles, shard->roles + 1,
                shard->n_roles * sizeof *shard->roles);
    }
    return any;
}

static void report_roles(struct shard *shard)
{
    struct shard_role role;

    while (take_role(shard, &role)) {
        if (shard->config.led == nullptr ||
            (role.leads == shard->reported_leads &&
             role.term == shard->reported_term)) {
            continue;
        }
        if (role.leads || shard->reported_leads) {
            shard->config.led(shard->config.context, role.leads, role.term);
        }
        shard->reported_leads = role.leads;
        shard->reported_term = role.term;
    }
}

/* Make the deferred commit if it is due, or run again when it is. */
static void flush_in_time(struct shard *shard, struct meta_db *db)
{
    int64_t due_ms = meta_db_flush_due_ms(db);
    int64_t delay_ms = due_ms - clock_mono_ms();

    if (due_ms == 0) {
        return;
    }
    if (delay_ms > 0) {
        pool_task_post_later(&shard->apply_task, delay_ms);
    } else if (meta_db_flush(db) != 0) {
        shard_fail(shard, "cannot commit applied entries to the database");
    } else if (wants_keeping(shard)) {
        pool_task_post(&shard->checkpoint_task);
    }
}

void shard_apply(struct pool_task *task)
{
    struct shard *shard = CONTAINER_OF(task, struct shard, apply_task);
    struct meta_db *db = shard_hold(shard);

    shard->applying_since_ms = clock_mono_ms();
    report_roles(shard);
    if (db != nullptr) {
        meta_db_observe(db, &shard->config.observer);
        while (!atomic_load(&shard->is_suspended) && apply_portion(shard, db)) {
            shard_end_reads(take_reads(shard), 0);
            shard_propose(shard);
            if (shard_must_release(shard)) {
                break;
            }
        }
        flush_in_time(shard, db);
        shard_release(shard);
    }
    shard_end_reads(take_reads(shard), 0);
    shard_propose(shard);
}

void shard_suspend(struct shard *shard)
{
    atomic_store(&shard->is_suspended, true);
    pool_task_cancel(&shard->apply_task);
}

void shard_resume(struct shard *shard)
{
    atomic_store(&shard->is_suspended, false);
    pool_task_post(&shard->apply_task);
}

static bool has_deferred_commit(struct shard *shard)
{
    const struct meta_db *db = shard_hold(shard);
    bool has = db != nullptr && meta_db_flush_due_ms(db) != 0;

    if (db != nullptr) {
        shard_release(shard);
    }
    return has;
}

/* Queue the read if its commit index has not been applied yet. A read that
 * needs a flush also runs on the apply thread, so that its poller need not wait
 * for the writer. */
static bool wait_for_applying(struct shard *shard, struct shard_read *read)
{
    bool waits;

    if (read->check.index <= shard_applied(shard) &&
        !has_deferred_commit(shard)) {
        return false;
    }
    (void)pthread_mutex_lock(&shard->lock);
    waits = shard->is_started && shard->leads;
    if (waits) {
        read->next = shard->reads;
        shard->reads = read;
    } else {
        read->check.rc = -EREMCHG;
    }
    (void)pthread_mutex_unlock(&shard->lock);
    if (waits) { /* it may have been applied meanwhile */
        pool_task_post(&shard->apply_task);
    }
    return waits;
}

static void read_checked(struct read_request *check)
{
    struct shard_read *read = CONTAINER_OF(check, struct shard_read, check);

    if (check->rc != 0 || !wait_for_applying(read->shard, read)) {
        end_read(read, check->rc);
    }
}

void shard_read(struct shard *shard, struct shard_read *read)
{
    bool is_started;

    read->shard = shard;
    read->check = (struct read_request){ .group = shard->config.id.shard,
                                         .ready = read_checked };
    (void)pthread_mutex_lock(&shard->lock);
    is_started = shard->is_started;
    shard->n_reads += is_started;
    (void)pthread_mutex_unlock(&shard->lock);
    if (is_started) {
        read_check_submit(shard->config.host->reads, &read->check);
    } else {
        read->ready(read, -EREMCHG);
    }
}
