#include "storaged/meta/db/meta_object.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_hold.h"

constexpr unsigned TALLY_CAPACITY_KEPT = 4096;

void meta_object_tally_close(struct meta_object_tally *tally)
{
    free(tally->changes);
    hash_table_close(&tally->index);
    *tally = (struct meta_object_tally){ 0 };
}

void meta_object_tally_reset(struct meta_object_tally *tally)
{
    if (tally->capacity > TALLY_CAPACITY_KEPT) {
        meta_object_tally_close(tally);
        return;
    }
    for (size_t i = 0; i < tally->n; i++) {
        hash_table_remove(&tally->index, &tally->changes[i].link);
    }
    tally->n = 0;
}

static uint64_t hash_id(const struct object_id *id)
{
    return hash_u64(hash_u64(id->session) ^ id->serial);
}

static struct meta_object_change *find_change(
    const struct meta_object_tally *tally,
    const struct object_id *id)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &tally->index, hash_id(id)) {
        struct meta_object_change *change =
            HASH_ENTRY(link, struct meta_object_change, link);

        if (change->id.serial == id->serial &&
            change->id.session == id->session) {
            return change;
        }
    }
    return nullptr;
}

/* The changes move when their array grows, so the index is rebuilt. */
static int tally_grow(struct meta_object_tally *tally)
{
    if (ARRAY_RESERVE(&tally->changes, &tally->capacity, tally->n + 1) != 0) {
        return -ENOMEM;
    }
    hash_table_close(&tally->index);
    for (size_t i = 0; i < tally->n; i++) {
        hash_table_insert(&tally->index, &tally->changes[i].link,
                          hash_id(&tally->changes[i].id));
    }
    return 0;
}

int meta_object_tally_find(struct meta_object_tally *tally,
                           const struct object_id *id,
                           size_t *ret_index)
{
    struct meta_object_change *change = find_change(tally, id);

    if (change == nullptr) {
        if (tally->n == tally->capacity && tally_grow(tally) != 0) {
            return -ENOMEM;
        }
        change = &tally->changes[tally->n++];
        *change = (struct meta_object_change){ .id = *id };
        hash_table_insert(&tally->index, &change->link, hash_id(id));
    }
    *ret_index = (size_t)(change - tally->changes);
    return 0;
}

int meta_object_tally_add(struct meta_object_tally *tally,
                          const struct object_id *id,
                          int64_t live)
{
    size_t index;
    int rc = meta_object_tally_find(tally, id, &index);

    if (rc == 0) {
        tally->changes[index].live += live;
    }
    return rc;
}

static bool is_borrowed(const struct meta_db *db, const struct object_id *id)
{
    return object_id_shard(id) != db->id.shard;
}

/* Whether blocks may be missing or misplaced. */
static bool may_need_repair(const struct meta_db *db,
                            const Gabion__ObjectInfo *info)
{
    return info->layout == 0 || info->layout != db->counters.layout ||
           info->missing != 0;
}

/* The most blocks that a stripe of a new object may lack. `missing` is the
 * union over its stripes, but the writer has stored k blocks of each. Earlier
 * feature levels count the union, and all replicas must compute the same. */
static uint32_t count_lacking(const struct meta_db *db,
                              const Gabion__ObjectInfo *info)
{
    uint32_t n = (uint32_t)__builtin_popcount(info->missing);

    return n > info->m && meta_db_feature_level(db) >= FEATURE_LEVEL_HOLDS
               ? info->m
               : n;
}

static int insert(struct meta_db *db, const struct meta_object_change *change)
{
    bool has_born = meta_db_feature_level(db) >= FEATURE_LEVEL_HOLDS;
    sqlite3_stmt *statement = meta_db_statement(
        db, has_born ? META_OBJECT_INSERT_BORN : META_OBJECT_INSERT);
    const Gabion__ObjectInfo *info = change->created;
    /* Only the owner learns when missing blocks have been restored. */
    uint32_t missing = is_borrowed(db, &change->id) ? 0 : info->missing;
    bool is_narrow =
        info->is_narrow && meta_db_feature_level(db) >= FEATURE_LEVEL_NARROW;
    int64_t unit = info->unit | (is_narrow ? META_UNIT_NARROW : 0);
    int rc;

    meta_sql_bind(statement,
                  (int64_t[]){ (int64_t)change->id.session,
                               (int64_t)change->id.serial, (int64_t)info->size,
                               info->k, info->m, unit, missing, change->live,
                               (int64_t)db->counters.next_mark },
                  has_born ? 9 : 8);
    db->counters.n_objects++;
    recent_objects_add(&db->recent, &change->id);
    rc = meta_sql_run(statement);
    if (rc == 0 && may_need_repair(db, info)) {
        rc = meta_object_mark(db, &change->id, count_lacking(db, info), false);
    }
    if (missing != 0 && info->partial_layout != db->counters.layout) {
        db->misplaced_below = db->counters.next_mark;
    }
    return rc;
}

static int add_live(struct meta_db *db, const struct meta_object_change *change)
{
    int rc;

    if (change->live == 0) {
        return 0;
    }
    rc = meta_db_run(
        db, META_OBJECT_ADD_LIVE,
        SQL_VALUES(change->id.session, change->id.serial, change->live));
    if (rc == 0 && sqlite3_changes(db->writer.handle) != 1) {
        return -EBADMSG; /* an extent on an unknown object */
    }
    return rc;
}

int meta_object_flush(struct meta_db *db)
{
    struct meta_object_tally *tally = &db->tally;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < tally->n; i++) {
        const struct meta_object_change *change = &tally->changes[i];

        rc = change->created != nullptr ? insert(db, change)
                                        : add_live(db, change);
        if (rc == 0 && is_borrowed(db, &change->id)) {
            rc = meta_object_forget(db, &change->id);
        } else if (rc == 0 && change->live < 0) {
            rc = meta_hold_keep(db, &change->id);
        }
    }
    meta_object_tally_reset(tally);
    return rc;
}

/* Compare the row of META_OBJECT_GET with `info`. The missing blocks are
 * ignored: after a lost reply, a node may have failed or returned before the
 * commit is retried. */
static int compare_known(sqlite3_stmt *row, const Gabion__ObjectInfo *info)
{
    return meta_sql_u64(row, 0) == info->size &&
                   sqlite3_column_int64(row, 1) == info->k &&
                   sqlite3_column_int64(row, 2) == info->m &&
                   (uint32_t)sqlite3_column_int64(row, 3) == info->unit
               ? 0
               : -EINVAL;
}

static bool is_same(const Gabion__ObjectInfo *a, const Gabion__ObjectInfo *b)
{
    return a->size == b->size && a->k == b->k && a->m == b->m &&
           a->unit == b->unit;
}

/* Whether a statement on the object finds a row. Errors: -ENOENT it does not */
static int find(struct meta_db *db,
                enum meta_statement which,
                const struct object_id *id)
{
    return meta_db_integer(db, which, SQL_VALUES(id->session, id->serial),
                           nullptr);
}

int meta_object_is_known(struct meta_db *db, const struct object_id *id)
{
    return find(db, META_OBJECT_GET, id);
}

/* Whether neither extents nor loans refer to the object in the row of
 * META_OBJECT_GET. */
static int is_dead(struct meta_db *db,
                   const struct object_id *id,
                   sqlite3_stmt *row,
                   bool *ret_is_dead)
{
    int64_t live = sqlite3_column_int64(row, 4);

    *ret_is_dead = live == 0;
    return live > 0 && live == sqlite3_column_int64(row, 0)
               ? meta_hold_is_kept(db, id, ret_is_dead)
               : 0;
}

int meta_object_live_size(struct meta_db *db,
                          const struct object_id *id,
                          uint64_t *ret_size)
{
    sqlite3_stmt *row = meta_db_statement(db, META_OBJECT_GET);
    bool is_garbage = false;
    int rc;

    meta_sql_bind(row, SQL_VALUES(id->session, id->serial));
    rc = meta_sql_row(row);
    if (rc == 0) {
        *ret_size = meta_sql_u64(row, 0);
        rc = is_dead(db, id, row, &is_garbage);
        (void)sqlite3_reset(row);
    }
    return is_garbage ? -ENOENT : rc;
}

/* Handle an object that has no row. */
static int create_unknown(struct meta_db *db,
                          const struct object_id *id,
                          struct meta_object_change *change,
                          const Gabion__ObjectInfo *info)
{
    int rc;

    if (is_borrowed(db, id)) {
        change->created = info;
        return 0;
    }
    rc = find(db, META_FORGOTTEN_GET, id);
    if (rc != -ENOENT) {
        change->is_garbage = rc == 0;
        return rc;
    }
    rc = find(db, META_REFUSED_GET, id);
    if (rc == -ENOENT) {
        change->created = info;
    }
    return rc == 0 ? -ESTALE : rc == -ENOENT ? 0 : rc;
}

int meta_object_create(struct meta_db *db, const Gabion__ObjectInfo *info)
{
    sqlite3_stmt *statement = meta_db_statement(db, META_OBJECT_GET);
    struct meta_object_change *change;
    struct object_id id;
    size_t index;
    int rc;

    object_id_decode(info->id.data, &id);
    rc = meta_object_tally_find(&db->tally, &id, &index);
    if (rc != 0) {
        return rc;
    }
    change = &db->tally.changes[index];
    if (change->created != nullptr) {
        return is_same(change->created, info) ? 0 : -EINVAL;
    }
    meta_sql_bind(statement, SQL_VALUES(id.session, id.serial));
    rc = meta_sql_row(statement);
    if (rc == -ENOENT) {
        return create_unknown(db, &id, change, info);
    }
    if (rc == 0) {
        rc = compare_known(statement, info);
        if (rc == 0) {
            rc = is_dead(db, &id, statement, &change->is_garbage);
        }
        (void)sqlite3_reset(statement);
    }
    return rc;
}

bool meta_object_is_garbage(const struct meta_db *db,
                            const struct object_id *id)
{
    const struct meta_object_change *change = find_change(&db->tally, id);

    assert(change != nullptr);
    return change->is_garbage;
}

int meta_object_mark(struct meta_db *db,
                     const struct object_id *id,
                     uint32_t lacking,
                     bool more)
{
    if (is_borrowed(db, id)) {
        return 0;
    }
    int64_t mark = (int64_t)db->counters.next_mark++;

    return meta_db_run(
        db, META_REPAIR_MARK,
        SQL_VALUES(id->session, id->serial, lacking, mark, more));
}

/* Run a statement on the object; `*ret_changed`: it changed a row. */
static int run_on(struct meta_db *db,
                  enum meta_statement which,
                  const struct object_id *id,
                  bool *ret_changed)
{
    int rc = meta_db_run(db, which, SQL_VALUES(id->session, id->serial));

    *ret_changed = rc == 0 && sqlite3_changes(db->writer.handle) > 0;
    return rc;
}

int meta_object_unmark(struct meta_db *db,
                       const struct object_id *id,
                       uint64_t mark)
{
    bool changed;
    int rc = meta_db_run(db, META_REPAIR_UNMARK,
                         SQL_VALUES(id->session, id->serial, mark));

    if (rc != 0 || sqlite3_changes(db->writer.handle) == 0) {
        return rc;
    }
    recent_objects_add(&db->recent, id);
    return run_on(db, META_OBJECT_COMPLETE, id, &changed);
}

int meta_object_refuse(struct meta_db *db, const struct object_id *id)
{
    bool changed;

    return run_on(db, META_REFUSED_PUT, id, &changed);
}

/* Remember that the object was known. */
static int remember(struct meta_db *db, const struct object_id *id)
{
    int64_t mark = (int64_t)db->counters.next_mark++;

    return meta_db_run(db, META_FORGOTTEN_INSERT,
                       SQL_VALUES(id->session, id->serial, mark));
}

int meta_object_forget(struct meta_db *db, const struct object_id *id)
{
    bool changed;
    int rc = run_on(db, META_OBJECT_FORGET, id, &changed);

    if (rc != 0 || !changed) {
        return rc;
    }
    db->counters.n_objects--;
    rc = run_on(db, META_REPAIR_DELETE, id, &changed);
    return rc != 0 || object_id_session(id) == OBJECT_SESSION_SHARD ||
                   is_borrowed(db, id)
               ? rc
               : remember(db, id);
}

/* Errors: -ENOENT none was forgotten before `mark` */
static int refuse_first(struct meta_db *db, uint64_t mark)
{
    sqlite3_stmt *first = meta_db_statement(db, META_FORGOTTEN_FIRST);
    struct object_id id;
    bool changed;
    int rc;

    meta_sql_bind(first, SQL_VALUES(mark));
    rc = meta_sql_row(first);
    if (rc != 0) {
        return rc;
    }
    id.session = meta_sql_u64(first, 0);
    id.serial = meta_sql_u64(first, 1);
    (void)sqlite3_reset(first);
    rc = meta_object_refuse(db, &id);
    return rc != 0 ? rc : run_on(db, META_FORGOTTEN_DELETE, &id, &changed);
}

int meta_object_refuse_forgotten(struct meta_db *db,
                                 uint64_t mark,
                                 size_t limit)
{
    int rc = 0;

    for (size_t i = 0; i < limit && rc == 0; i++) {
        rc = refuse_first(db, mark);
    }
    return rc == -ENOENT ? 0 : rc;
}
