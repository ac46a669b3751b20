/* The writer's transactions, and deferred commits.
 *
 * A commit writes every page that it has changed to the WAL, and a stream of
 * small transactions changes the same pages again and again. The Raft log makes
 * them durable, so only readers need the commit. While there are none, SQLite's
 * transaction stays open, and spans many transactions of the writer. */
#include <assert.h>
#include <errno.h>

#include "common/clock.h"
#include "common/log.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/sql/page_cache.h"

/* After a flush, this many transactions commit immediately. A shard that is
 * read often thus defers nothing, and its readers never wait for the writer. */
constexpr unsigned EAGER_TRANSACTIONS = 4;

/* The limits of deferring: its duration, and the changed pages of all databases
 * of the process, which stay in memory. */
constexpr int DEFERRAL_MS = 1000;
constexpr unsigned CHANGED_BYTES_MAX = 8u << 20;

constexpr int LOCK_POLL_MS = 1;

static bool is_deferring(const struct meta_db *db)
{
    return meta_db_flush_due_ms(db) != 0;
}

int64_t meta_db_flush_due_ms(const struct meta_db *db)
{
    return atomic_load(&db->deferral.due_ms);
}

static int commit_locked(struct meta_db *db)
{
    const struct meta_counters *counters = &db->counters;
    int rc =
        meta_db_run(db, META_COUNTERS_PUT,
                    SQL_VALUES(counters->applied, counters->next_sequence,
                               counters->next_session, counters->next_orphan,
                               counters->n_inodes, counters->n_objects,
                               counters->gone_below, counters->next_txn,
                               counters->next_mark, counters->layout,
                               counters->pass, counters->next_object));

    if (rc == 0) {
        rc = usage_tally_flush(&db->usage);
    }
    if (rc == 0) {
        rc = history_flush(&db->history);
    }
    if (rc == 0) {
        rc = result_table_flush(&db->results);
    }
    if (rc == 0) {
        rc = meta_sql_run(meta_db_statement(db, META_COMMIT));
    }
    if (rc == 0) {
        name_log_commit(&db->names);
        meta_locks_after_commit(&db->locks);
        atomic_store(&db->deferral.due_ms, 0);
    }
    return rc;
}

/* This undoes the deferred transactions too. `due_ms` then stays set, so that
 * every flush takes the lock and fails. */
static void roll_back_locked(struct meta_db *db)
{
    if (is_deferring(db)) {
        atomic_store(&db->deferral.is_lost, true);
    }
    /* After some errors SQLite has already rolled back. */
    if (sqlite3_get_autocommit(db->writer.handle) == 0) {
        int rc = meta_sql_run(meta_db_statement(db, META_ROLLBACK));

        (void)rc; /* logged; the file is as before in any case */
    }
}

static void end_transaction(struct meta_db *db)
{
    db->in_transaction = false;
    (void)pthread_mutex_unlock(&db->writer_lock);
}

int meta_db_begin(struct meta_db *db)
{
    int rc = 0;

    assert(!db->in_transaction);
    (void)pthread_mutex_lock(&db->writer_lock);
    if (atomic_load(&db->deferral.is_lost)) {
        rc = -EIO;
    } else if (!is_deferring(db)) {
        (void)atomic_fetch_add(&db->n_begun, 1);
        rc = meta_sql_run(meta_db_statement(db, META_BEGIN));
    }
    if (rc != 0) {
        (void)pthread_mutex_unlock(&db->writer_lock);
        return rc;
    }
    db->in_transaction = true;
    return 0;
}

int meta_db_commit(struct meta_db *db)
{
    int rc;

    assert(db->in_transaction);
    rc = commit_locked(db);
    if (rc == 0) {
        end_transaction(db);
    }
    return rc;
}

int meta_db_commit_lazily(struct meta_db *db)
{
    int64_t now_ms = clock_mono_ms();
    int64_t due_ms =
        is_deferring(db) ? meta_db_flush_due_ms(db) : now_ms + DEFERRAL_MS;

    assert(db->in_transaction);
    if (atomic_fetch_add(&db->deferral.n_unread, 1) < EAGER_TRANSACTIONS ||
        now_ms >= due_ms || page_cache_pinned_size() > CHANGED_BYTES_MAX) {
        return meta_db_commit(db);
    }
    atomic_store(&db->deferral.due_ms, due_ms);
    end_transaction(db);
    return 0;
}

void meta_db_rollback(struct meta_db *db)
{
    assert(db->in_transaction);
    roll_back_locked(db);
    if (meta_db_load(db) != 0) {
        log_error("metadata database not readable after rollback file=%s",
                  db->path);
    }
    end_transaction(db);
}

int meta_db_flush_locked(struct meta_db *db)
{
    atomic_store(&db->deferral.n_unread, 0);
    if (is_deferring(db) && !atomic_load(&db->deferral.is_lost) &&
        commit_locked(db) != 0) {
        roll_back_locked(db);
    }
    return atomic_load(&db->deferral.is_lost) ? -EREMCHG : 0;
}

/* A busy writer takes the lock again at once, but it also commits at the end of
 * its transaction. So the lock is not needed once the deferral has ended. */
int meta_db_flush(struct meta_db *db)
{
    int rc;

    do {
        atomic_store(&db->deferral.n_unread, 0);
        if (!is_deferring(db)) {
            return 0;
        }
    } while (
        !clock_mutex_lock(&db->writer_lock, clock_mono_ms() + LOCK_POLL_MS));
    rc = meta_db_flush_locked(db);
    (void)pthread_mutex_unlock(&db->writer_lock);
    return rc;
}
