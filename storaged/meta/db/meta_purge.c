#include "storaged/meta/db/meta_purge.h"

#include <assert.h>
#include <errno.h>

#include "common/crypto/sealed_master.h"
#include "common/thread/lock_guard.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/sql/sql_rebuild.h"

#define REPLACE_IN(table) \
    "UPDATE " table " SET annotation = ?3 WHERE ino = ?1 AND annotation = ?2"

/* The marks of a file (sql_rebuild.h) after the two steps of a purge. */
#define REBUILT(number)   (2 * (number)-1)
#define TRUNCATED(number) (2 * (number))

bool meta_purge_is_sealing(const Gabion__Annotate *op)
{
    return op->ino == META_ROOT_INO && op->set == nullptr &&
           op->expected.len == sizeof(struct access_key_master) &&
           op->annotation.len == sizeof(struct sealed_master);
}

int meta_purge_seal(struct meta_db *db, const Gabion__Annotate *op)
{
    static const char *const updates[] = { REPLACE_IN("inode_extra"),
                                           REPLACE_IN("old_inode_extra") };
    /* The first number is above RAFT_PURGE_FIRST. */
    int rc = meta_sql_exec(
        &db->writer, "INSERT INTO meta VALUES ('purge', 2)"
                     " ON CONFLICT (key) DO UPDATE SET value = value + 1");

    assert(db->in_transaction && meta_purge_is_sealing(op));
    for (size_t i = 0; i < sizeof updates / sizeof *updates && rc == 0; i++) {
        sqlite3_stmt *update = nullptr;

        rc = meta_sql_query(&db->writer, updates[i], SQL_VALUES(META_ROOT_INO),
                            &update);
        if (rc == 0) {
            meta_sql_bind_bytes(update, 2, op->expected.data, op->expected.len);
            meta_sql_bind_bytes(update, 3, op->annotation.data,
                                op->annotation.len);
            rc = meta_sql_run(update);
        }
    }
    return rc;
}

int meta_purge_get(struct meta_db *db, uint32_t *ret_number, bool *ret_is_done)
{
    int64_t number = 0;
    uint32_t mark = 0;
    int rc = meta_sql_integer(
        &db->checkpointer,
        "SELECT coalesce((SELECT value FROM meta WHERE key = 'purge'), 0)",
        &number);

    if (rc == 0 && number > 0) {
        rc = sql_rebuild_get_mark(&db->checkpointer, &mark);
    }
    *ret_number = (uint32_t)number;
    *ret_is_done = mark >= TRUNCATED(*ret_number);
    return rc;
}

static int advance(struct meta_db *db, uint32_t mark, bool rebuilds)
{
    uint32_t reached = 0;
    int rc;

    LOCK_GUARD(&db->writer_lock);
    rc = meta_db_flush_locked(db);
    if (rc == 0) {
        rc = sql_rebuild_get_mark(&db->writer, &reached);
    }
    if (rc != 0 || reached >= mark) {
        return rc;
    }
    (void)atomic_fetch_add(&db->n_begun, 1);
    rc = rebuilds ? sql_rebuild(&db->writer) : 0;
    return rc == 0 ? sql_rebuild_set_mark(&db->writer, mark) : rc;
}

int meta_purge_run(struct meta_db *db, uint32_t number)
{
    bool is_truncated = false;
    int rc = advance(db, REBUILT(number), true);

    assert(number > 0);
    if (rc == 0) {
        rc = meta_db_truncate_wal(db, 0, &is_truncated);
    }
    if (rc != 0) {
        return rc;
    }
    return is_truncated ? advance(db, TRUNCATED(number), false) : -EAGAIN;
}
