#include "storaged/meta/db/meta_hold.h"

#include <assert.h>
#include <errno.h>

#include "storaged/meta/db/meta_db_internal.h"

/* A row of the table `kept`. */
struct kept {
    int64_t session;
    int64_t serial;
    int64_t died;
    int64_t hold;
};

static bool has_tables(const struct meta_db *db)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_HOLDS;
}

/* Add `sign` times the object's size to its live bytes and to its hold. */
static int count(struct meta_db *db, const struct kept *kept, int64_t sign)
{
    const int64_t values[] = { kept->session, kept->serial, sign, kept->hold };
    int rc = meta_db_run(db, META_KEPT_COUNT, values, 3);

    return rc != 0 ? rc : meta_db_run(db, META_HOLD_COUNT, values, 4);
}

/* Keep the object if it is dead and covered. `kept.hold` is ignored. */
static int keep(struct meta_db *db, struct kept kept)
{
    uint64_t hold = 0;
    int rc = meta_db_integer(db, META_HOLD_COVERING,
                             SQL_VALUES(kept.session, kept.serial, kept.died),
                             &hold);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    kept.hold = (int64_t)hold;
    rc = meta_db_run(
        db, META_KEPT_INSERT,
        SQL_VALUES(kept.session, kept.serial, kept.died, kept.hold));
    return rc != 0 ? rc : count(db, &kept, 1);
}

int meta_hold_keep(struct meta_db *db, const struct object_id *id)
{
    const struct kept kept = { .session = (int64_t)id->session,
                               .serial = (int64_t)id->serial,
                               .died = (int64_t)db->counters.next_mark };

    assert(object_id_shard(id) == db->id.shard);
    return has_tables(db) ? keep(db, kept) : 0;
}

int meta_hold_is_kept(struct meta_db *db,
                      const struct object_id *id,
                      bool *ret_is_kept)
{
    const int64_t key[] = { (int64_t)id->session, (int64_t)id->serial };
    int rc = has_tables(db)
                 ? meta_db_integer(db, META_KEPT_GET, key, 2, nullptr)
                 : -ENOENT;

    *ret_is_kept = rc == 0;
    return rc == -ENOENT ? 0 : rc;
}

/* Take one object from a hold that has ended. Errors: -ENOENT it has none */
static int release_first(struct meta_db *db, int64_t hold)
{
    sqlite3_stmt *row = meta_db_statement(db, META_KEPT_FIRST);
    struct kept kept = { .hold = hold };
    int rc;

    meta_sql_bind(row, &hold, 1);
    rc = meta_sql_row(row);
    if (rc != 0) {
        return rc;
    }
    kept.session = sqlite3_column_int64(row, 0);
    kept.serial = sqlite3_column_int64(row, 1);
    kept.died = sqlite3_column_int64(row, 2);
    (void)sqlite3_reset(row);
    rc = meta_db_run(db, META_KEPT_DELETE,
                     SQL_VALUES(kept.session, kept.serial));
    if (rc == 0) {
        rc = count(db, &kept, -1);
    }
    return rc != 0 ? rc : keep(db, kept);
}

/* Errors: -ENOENT no hold has ended */
static int sweep(struct meta_db *db)
{
    uint64_t hold = 0;
    int rc = meta_db_integer(db, META_HOLD_ENDED, nullptr, 0, &hold);

    if (rc != 0) {
        return rc;
    }
    for (unsigned i = 0; rc == 0 && i < META_HOLD_SWEEP_MAX; i++) {
        rc = release_first(db, (int64_t)hold);
    }
    return rc != -ENOENT ? rc
                         : meta_db_run(db, META_HOLD_DELETE, SQL_VALUES(hold));
}

/* Run the statement of an action. Errors: -ESTALE */
static int run(struct meta_db *db,
               enum meta_statement which,
               const Gabion__ChangeHold *change)
{
    const int64_t values[] = { (int64_t)change->id, (int64_t)change->ms,
                               (int64_t)db->counters.next_mark,
                               (int64_t)change->stamp };
    int n = sqlite3_bind_parameter_count(meta_db_statement(db, which));
    int rc = meta_db_run(db, which, values, (size_t)n);

    if (rc != 0) {
        return rc;
    }
    if (sqlite3_changes(db->writer.handle) == 0) {
        return which == META_HOLD_RENEW || which == META_HOLD_SEAL ? -ESTALE
                                                                   : 0;
    }
    db->counters.next_mark++;
    return 0;
}

int meta_hold_change(struct meta_db *db, const Gabion__ChangeHold *change)
{
    static const enum meta_statement statements[] = {
        [GABION__HOLD_ACTION__HOLD_OPEN] = META_HOLD_OPEN,
        [GABION__HOLD_ACTION__HOLD_RENEW] = META_HOLD_RENEW,
        [GABION__HOLD_ACTION__HOLD_SEAL] = META_HOLD_SEAL,
        [GABION__HOLD_ACTION__HOLD_SUPERSEDE] = META_HOLD_SUPERSEDE,
        [GABION__HOLD_ACTION__HOLD_END] = META_HOLD_END,
        [GABION__HOLD_ACTION__HOLD_END_ALL] = META_HOLD_END_ALL,
        [GABION__HOLD_ACTION__HOLD_AGE] = META_HOLD_AGE,
    };

    assert(has_tables(db));
    if (change->action == GABION__HOLD_ACTION__HOLD_SWEEP) {
        int rc = sweep(db);

        return rc == -ENOENT ? 0 : rc;
    }
    if (change->action < GABION__HOLD_ACTION__HOLD_OPEN ||
        change->action > GABION__HOLD_ACTION__HOLD_AGE ||
        change->ms > INT64_MAX) {
        return -EINVAL;
    }
    return run(db, statements[change->action], change);
}

int meta_hold_restart(struct meta_db *db, uint64_t ms)
{
    Gabion__ChangeHold change = GABION__CHANGE_HOLD__INIT;
    int rc;

    if (!has_tables(db)) {
        return 0;
    }
    rc = run(db, META_HOLD_END_ALL, &change);
    while (rc == 0) {
        rc = sweep(db);
    }
    if (rc != -ENOENT || ms == 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    change.ms = ms;
    rc = run(db, META_HOLD_OPEN, &change);
    return rc != 0 ? rc : run(db, META_HOLD_SEAL, &change);
}
