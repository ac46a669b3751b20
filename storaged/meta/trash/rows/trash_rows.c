#include "storaged/meta/trash/rows/trash_rows.h"

#include <assert.h>
#include <errno.h>

#include "cluster/meta/property_table.h"
#include "cluster/meta/trash_key.h"
#include "storaged/meta/db/meta_db_internal.h"

constexpr int MOVES_MAX = 16; /* of one directory */
constexpr int UNDOS_MAX = 1024;

/* An entry keeps the inode itself, with all that refers to its number. */
PROPERTY_ASSERT(PERMISSIONS, TRASH, KEEP);
PROPERTY_ASSERT(POLICY, TRASH, KEEP);
PROPERTY_ASSERT(TIERS, TRASH, KEEP);
PROPERTY_ASSERT(ENCRYPTION, TRASH, KEEP);
PROPERTY_ASSERT(QUOTA, TRASH, KEEP);
PROPERTY_ASSERT(TRASH_RULE, TRASH, KEEP);
PROPERTY_ASSERT(SCHEDULE, TRASH, KEEP);
PROPERTY_ASSERT(BUCKET_OWNER, TRASH, KEEP);
PROPERTY_ASSERT(BUCKET_POLICY, TRASH, KEEP);
PROPERTY_ASSERT(VERSIONING, TRASH, KEEP);
PROPERTY_ASSERT(LIFECYCLE, TRASH, KEEP);
PROPERTY_ASSERT(OBJECT_LOCK, TRASH, KEEP);
PROPERTY_ASSERT(OBJECT_ACL, TRASH, KEEP);

/* An entry comes from an ordinary removal, and returns by an ordinary link. */
PROPERTY_ASSERT(MIRROR, TRASH, REFUSE);
PROPERTY_ASSERT(RETENTION, TRASH, REFUSE);
PROPERTY_ASSERT(LEGAL_HOLD, TRASH, REFUSE);

static bool has_series(const struct meta_db *db)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_TRASH_SERIES;
}

static bool has_tables(const struct meta_db *db)
{
    return meta_db_feature_level(db) >= FEATURE_LEVEL_TRASH;
}

bool trash_is_on(const struct meta_db *db)
{
    return atomic_load(&db->has_trash) && has_tables(db);
}

int trash_turn(struct meta_db *db, bool is_on)
{
    atomic_store(&db->has_trash, is_on);
    return meta_sql_exec(
        &db->writer, is_on ? "INSERT OR REPLACE INTO meta VALUES ('trash', 1)"
                           : "DELETE FROM meta WHERE key = 'trash'");
}

/* Return the statement with `values` and then `key` as its parameters. */
static sqlite3_stmt *bind_entry(struct meta_db *db,
                                enum meta_statement which,
                                const int64_t values[],
                                size_t n,
                                const ProtobufCBinaryData *key)
{
    sqlite3_stmt *statement = meta_db_statement(db, which);

    assert(has_tables(db));
    meta_sql_bind(statement, values, n);
    meta_sql_bind_bytes(statement, (int)n + 1, key->data, key->len);
    return statement;
}

static int delete_row(struct meta_db *db,
                      uint64_t ino,
                      const ProtobufCBinaryData *key)
{
    return meta_sql_run(
        bind_entry(db, META_TRASH_DELETE, SQL_VALUES(ino), key));
}

int trash_take(struct meta_db *db, uint64_t ino, const ProtobufCBinaryData *key)
{
    int rc = delete_row(db, ino, key);

    if (rc != 0 || !has_series(db)) {
        return rc;
    }
    return meta_sql_change(
        &db->writer, "UPDATE trash SET size = 0 WHERE ino = ?1 AND size > 0",
        SQL_VALUES(ino));
}

/* If only the trash keeps the inode, see that one entry has its size. */
static int assign_size(struct meta_db *db, const struct meta_inode *inode)
{
    int rc = has_series(db) && inode->nlink == 0 && inode->allocated > 0
                 ? rare_rows_check(&db->rare, RARE_TRASH)
                 : -ENOENT;

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    return meta_sql_change(
        &db->writer,
        "UPDATE trash SET size = ?2 WHERE ino = ?1"
        " AND key = (SELECT max(key) FROM trash WHERE ino = ?1)"
        " AND NOT EXISTS (SELECT 1 FROM trash WHERE ino = ?1 AND size > 0)",
        SQL_VALUES(inode->ino, inode->allocated));
}

int trash_record(struct meta_db *db,
                 const struct meta_inode *inode,
                 uint64_t parent,
                 const ProtobufCBinaryData *name,
                 int64_t now_ns,
                 int64_t series_ns)
{
    const int64_t values[] = { (int64_t)inode->ino, now_ns,
                               inode->nlink == 0 ? (int64_t)inode->allocated
                                                 : 0,
                               series_ns };
    uint8_t space[TRASH_KEY_MAX];
    ProtobufCBinaryData key;
    sqlite3_stmt *insert;
    int rc;

    /* A transaction that an earlier release has planned carries no name. */
    if (!trash_is_on(db) || name->len == 0 || name->len > NAME_LENGTH_MAX) {
        return assign_size(db, inode);
    }
    rare_rows_expect(&db->rare, RARE_TRASH);
    key = trash_key(parent, name, space);
    if (!has_series(db)) {
        return meta_sql_run(bind_entry(db, META_TRASH_INSERT, values, 3, &key));
    }
    rc = meta_sql_query(
        &db->writer,
        "INSERT OR REPLACE INTO trash VALUES (?1, ?5, ?2, ?3, 0, 0, ?4)",
        values, 4, &insert);
    if (rc != 0) {
        return rc;
    }
    meta_sql_bind_bytes(insert, 5, key.data, key.len);
    return meta_sql_run(insert);
}

int trash_note_move(struct meta_db *db,
                    const struct meta_inode *inode,
                    uint64_t new_parent,
                    int64_t now_ns)
{
    const int64_t values[] = { (int64_t)inode->ino, MOVES_MAX,
                               (int64_t)inode->parent, now_ns };
    int rc;

    if (!trash_is_on(db) || !has_series(db) ||
        !meta_inode_is_directory(inode) || inode->parent == new_parent) {
        return 0;
    }
    rc = meta_sql_change(
        &db->writer,
        "INSERT INTO trash_move SELECT ?1, coalesce(max(number), 0) + 1, ?3, ?4"
        " FROM trash_move WHERE ino = ?1",
        values, 4);
    if (rc != 0) {
        return rc;
    }
    return meta_sql_change(
        &db->writer,
        "DELETE FROM trash_move WHERE ino = ?1 AND number + ?2 <="
        " (SELECT max(number) FROM trash_move WHERE ino = ?1)",
        values, 2);
}

int trash_check_kept(struct meta_db *db, uint64_t ino)
{
    int rc = has_tables(db) ? rare_rows_check(&db->rare, RARE_TRASH) : -ENOENT;

    return rc != 0
               ? rc
               : meta_db_integer(db, META_TRASH_ANY, SQL_VALUES(ino), nullptr);
}

/* Errors: -ENOENT */
static int get_time(struct meta_db *db,
                    uint64_t ino,
                    const ProtobufCBinaryData *key,
                    int64_t *ret_removed_ns)
{
    sqlite3_stmt *row = bind_entry(db, META_TRASH_GET, SQL_VALUES(ino), key);
    int rc = meta_sql_row(row);

    if (rc == 0) {
        *ret_removed_ns = sqlite3_column_int64(row, 0);
        (void)sqlite3_reset(row);
    }
    return rc;
}

int trash_check_restore(struct meta_db *db,
                        const struct meta_inode *inode,
                        const ProtobufCBinaryData *key)
{
    int64_t unused;

    if (!has_tables(db) ||
        (meta_inode_is_directory(inode) && inode->nlink > 0)) {
        return -ENOENT;
    }
    return inode->nlink < LINKS_MAX ? get_time(db, inode->ino, key, &unused)
                                    : -EMLINK;
}

/* ------------------------------------------------------------- ChangeTrash */

/* Errors: -EINPROGRESS, -ERR_SLOT_MOVED */
static int check_free(const struct meta_db *db, uint64_t ino)
{
    int rc = meta_slots_check(&db->slots, ino);

    return rc == 0 && meta_lock_on_inode(db, ino, nullptr) ? -EINPROGRESS : rc;
}

static int delete_rule(struct meta_db *db, uint64_t ino)
{
    return has_tables(db)
               ? meta_db_run(db, META_TRASH_RULE_DELETE, SQL_VALUES(ino))
               : 0;
}

int trash_forget_directory(struct meta_db *db, uint64_t ino)
{
    int rc = delete_rule(db, ino);

    if (rc != 0 || !has_series(db)) {
        return rc;
    }
    return meta_sql_change(&db->writer, "DELETE FROM trash_move WHERE ino = ?1",
                           SQL_VALUES(ino));
}

static int put_undo(struct meta_db *db, const Gabion__TrashUndo *undo)
{
    const int64_t values[] = { (int64_t)undo->id, undo->first_ns, undo->last_ns,
                               (int64_t)undo->beside };
    int rc = meta_sql_change(
        &db->writer,
        "INSERT OR REPLACE INTO trash_undo VALUES (NULL, ?1, ?2, ?3, ?4)",
        values, 4);

    if (rc != 0) {
        return rc;
    }
    return meta_sql_change(&db->writer,
                           "DELETE FROM trash_undo WHERE number <="
                           " (SELECT max(number) FROM trash_undo) - ?1",
                           SQL_VALUES(UNDOS_MAX));
}

static int put_rule(struct meta_db *db, const Gabion__TrashRule *rule)
{
    const int64_t values[] = { (int64_t)rule->ino, rule->is_set,
                               rule->is_set ? rule->keep_s : 0,
                               rule->own_keep_s };
    struct meta_inode inode;
    int rc = check_free(db, rule->ino);

    if (rc != 0 || (!rule->is_set && rule->own_keep_s == 0)) {
        return rc != 0 ? rc : delete_rule(db, rule->ino);
    }
    rc = meta_inode_get(db, rule->ino, &inode);
    if (rc != 0 || !meta_inode_is_directory(&inode)) {
        return rc != 0 ? rc : -ENOENT;
    }
    return meta_db_run(db, META_TRASH_RULE_PUT, values, 4);
}

/* A mount may still have the inode open, so only the reaper frees it. */
static int delete_entry(struct meta_db *db, const Gabion__TrashEntry *entry)
{
    struct meta_inode inode;
    int rc = delete_row(db, entry->ino, &entry->key);

    if (rc == 0) {
        rc = meta_inode_get(db, entry->ino, &inode);
    }
    if (rc != 0 || inode.nlink > 0) {
        return rc == -ENOENT ? -EBADMSG : rc;
    }
    rc = trash_check_kept(db, entry->ino);
    if (rc != -ENOENT) {
        return rc != 0 ? rc : assign_size(db, &inode);
    }
    return meta_inode_make_orphan(db, &inode);
}

static int change_entry(struct meta_db *db, const Gabion__TrashEntry *entry)
{
    const int64_t values[] = { (int64_t)entry->ino, entry->since_ms,
                               entry->until_ms };
    int64_t removed_ns = 0;
    int rc = get_time(db, entry->ino, &entry->key, &removed_ns);

    if (rc != 0 || removed_ns != entry->removed_ns) {
        return rc == -ENOENT ? 0 : rc;
    }
    return entry->until_ms == 0
               ? delete_entry(db, entry)
               : meta_sql_run(
                     bind_entry(db, META_TRASH_DATE, values, 3, &entry->key));
}

int trash_change(struct meta_db *db, const Gabion__ChangeTrash *op)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < op->n_entry; i++) {
        rc = check_free(db, op->entry[i]->ino);
    }
    if (rc == 0 && op->rule != nullptr) {
        rc = put_rule(db, op->rule);
    }
    if (rc == 0 && op->undo != nullptr && has_series(db)) {
        rc = put_undo(db, op->undo);
    }
    if (rc == 0 && (op->turns_on || op->turns_off)) {
        rc = trash_turn(db, op->turns_on);
    }
    for (size_t i = 0; rc == 0 && i < op->n_entry; i++) {
        rc = change_entry(db, op->entry[i]);
    }
    return rc;
}
