#include "storaged/convert/meta_migrate.h"

#include <assert.h>
#include <errno.h>

#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inline.h"
#include "storaged/meta/db/meta_inode.h"
#include "storaged/meta/db/meta_object.h"
#include "storaged/sql/schema_check.h"

/* The SQL that leads to each level from the one below. It must be
 * deterministic, and it never changes once it has been released. */
static const char *const migrations[FEATURE_LEVEL_MAX + 1] = {
    [FEATURE_LEVEL_INTEGRITY] =
        "UPDATE meta SET value = 10 WHERE key = 'format';",
    [FEATURE_LEVEL_WHOLE_FILES] =
        "CREATE TABLE inode_extra(ino INTEGER PRIMARY KEY, version_offset,"
        " draft, annotation BLOB);"
        "CREATE TABLE loan(session INTEGER, serial INTEGER, borrower INTEGER,"
        " number INTEGER, PRIMARY KEY (session, serial, borrower))"
        " WITHOUT ROWID;"
        "CREATE TABLE refused_loan(owner INTEGER PRIMARY KEY, number INTEGER);"
        "CREATE TABLE inline_data(id INTEGER PRIMARY KEY, ino INTEGER,"
        " offset INTEGER, data BLOB);"
        "CREATE UNIQUE INDEX inline_data_extent ON inline_data(ino, offset);"
        "CREATE TABLE xattr_value(id INTEGER PRIMARY KEY, ino INTEGER,"
        " name BLOB, value BLOB);"
        "CREATE UNIQUE INDEX xattr_value_name ON xattr_value(ino, name);"
        "CREATE TABLE inline_upgrade(id INTEGER PRIMARY KEY CHECK (id = 1),"
        " ino, offset);"
        "INSERT INTO inline_upgrade VALUES (1, 0, 0);"
        "CREATE TABLE cut(ino INTEGER, end INTEGER, start INTEGER,"
        " PRIMARY KEY (ino, end)) WITHOUT ROWID;"
        "CREATE TABLE rewrite_region(ino INTEGER, number INTEGER,"
        " PRIMARY KEY (ino, number)) WITHOUT ROWID;"
        "UPDATE meta SET value = 11 WHERE key = 'format';",
    [FEATURE_LEVEL_GRANTS] =
        "ALTER TABLE inode ADD COLUMN write_version;"
        "ALTER TABLE inode ADD COLUMN write_writer;"
        "ALTER TABLE inode ADD COLUMN write_before;"
        "ALTER TABLE inode ADD COLUMN attr_version;"
        "ALTER TABLE inode ADD COLUMN attr_writer;"
        "ALTER TABLE inode ADD COLUMN attr_before;"
        "ALTER TABLE object ADD COLUMN born INTEGER DEFAULT 0;"
        "CREATE TABLE hold(number INTEGER PRIMARY KEY, id, sealed, left_ms,"
        " stamp, size);" USAGE_SCHEMA
        "CREATE TABLE catalog(is_schedule INTEGER, key INTEGER, time_ms,"
        " value BLOB, PRIMARY KEY (is_schedule, key)) WITHOUT ROWID;"
        "CREATE TABLE kept(session INTEGER, serial INTEGER, hold INTEGER,"
        " died INTEGER, PRIMARY KEY (session, serial)) WITHOUT ROWID;"
        "CREATE INDEX kept_hold ON kept(hold);"
        "CREATE TABLE trash(ino INTEGER, key BLOB, removed_ns, size, since_ms,"
        " until_ms INTEGER, PRIMARY KEY (ino, key)) WITHOUT ROWID;"
        "CREATE INDEX trash_end ON trash(until_ms);"
        "CREATE TABLE trash_rule(ino INTEGER PRIMARY KEY, is_set, keep_s,"
        " own_keep_s);"
        "CREATE TABLE trash_total(id INTEGER PRIMARY KEY, n, size);"
        "INSERT INTO trash_total VALUES (1, 0, 0);"
        /* Triggers also count the rows of slots that move. REPLACE fires none
         * for the row that it deletes. */
        "CREATE TRIGGER trash_added BEFORE INSERT ON trash BEGIN"
        " UPDATE trash_total SET (n, size) = (SELECT n + 1 - count(*),"
        " trash_total.size + new.size - coalesce(sum(t.size), 0) FROM trash t"
        " WHERE ino = new.ino AND key = new.key); END;"
        "CREATE TRIGGER trash_resized AFTER UPDATE ON trash BEGIN"
        " UPDATE trash_total SET size = size + new.size - old.size; END;"
        "CREATE TRIGGER trash_deleted AFTER DELETE ON trash BEGIN"
        " UPDATE trash_total SET n = n - 1, size = size - old.size; END;"
        "CREATE TABLE retention(ino INTEGER PRIMARY KEY, mode, until_ms, hold,"
        " anchor, is_running);"
        "CREATE INDEX retention_end ON retention(until_ms) WHERE is_running;"
        "UPDATE meta SET value = 12 WHERE key = 'format';",
    [FEATURE_LEVEL_REVOCATION] =
        "CREATE TABLE receipt_session(number INTEGER PRIMARY KEY,"
        " session INTEGER UNIQUE, client INTEGER, first INTEGER);"
        "CREATE INDEX receipt_client ON receipt_session(client);"
        "CREATE TABLE receipt(session INTEGER, sequence INTEGER,"
        " PRIMARY KEY (session, sequence)) WITHOUT ROWID;"
        /* The index omits the existing entries, and so needs no space now.
         * `n_unindexed` counts them, also as they move between shards. */
        "ALTER TABLE trash ADD COLUMN series_ns;"
        "CREATE INDEX trash_place ON trash(key) WHERE series_ns IS NOT NULL;"
        "ALTER TABLE trash_total ADD COLUMN n_unindexed;"
        "UPDATE trash_total SET n_unindexed = n;"
        "CREATE TRIGGER trash_unindexed_added BEFORE INSERT ON trash WHEN"
        " new.series_ns IS NULL OR (SELECT n_unindexed FROM trash_total) > 0"
        " BEGIN UPDATE trash_total SET n_unindexed = n_unindexed"
        " + (new.series_ns IS NULL) - (SELECT count(*) FROM trash"
        " WHERE ino = new.ino AND key = new.key AND series_ns IS NULL); END;"
        "CREATE TRIGGER trash_unindexed_deleted AFTER DELETE ON trash"
        " WHEN old.series_ns IS NULL BEGIN"
        " UPDATE trash_total SET n_unindexed = n_unindexed - 1; END;"
        "CREATE TABLE trash_move(ino INTEGER, number INTEGER, parent, moved_ns,"
        " PRIMARY KEY (ino, number)) WITHOUT ROWID;"
        "CREATE TABLE trash_undo(number INTEGER PRIMARY KEY,"
        " command INTEGER UNIQUE, first_ns, last_ns, beside);"
        "UPDATE meta SET value = 13 WHERE key = 'format';",
    [FEATURE_LEVEL_COHERENCE] =
        /* No existing object has a class, so this needs no space now. */
    "CREATE INDEX object_class ON object(k, m, serial & 3)"
    " WHERE " OBJECT_IS_MARKED_SQL ";" META_FEED_SCHEMA
    "ALTER TABLE inode ADD COLUMN birth;"
    "ALTER TABLE old_inode ADD COLUMN birth;"
    "UPDATE meta SET value = 14 WHERE key = 'format';",
    [FEATURE_LEVEL_NARROW] =
        /* No existing object is narrow, so this needs no space now. */
    "CREATE INDEX object_narrow ON object(session, serial, size, live, unit)"
    " WHERE " META_IS_NARROW ";"
    "ALTER TABLE inode ADD COLUMN unwritten;"
    "ALTER TABLE inode ADD COLUMN preallocated;" META_FEED_DEBTS_SCHEMA
    "UPDATE meta SET value = 15 WHERE key = 'format';",
    [FEATURE_LEVEL_DORMANCY] =
        "CREATE TABLE journal(client INTEGER, id INTEGER, writer, used,"
        " settled, last_op, cancelled, forgotten, n_files, is_replayed,"
        " PRIMARY KEY (client, id)) WITHOUT ROWID;"
        "CREATE TABLE journal_file(client INTEGER, id INTEGER, last INTEGER,"
        " ino INTEGER, PRIMARY KEY (client, id, last, ino)) WITHOUT ROWID;"
        "CREATE TABLE journal_lost(client INTEGER PRIMARY KEY, writer);"
        /* No existing file has a reservation, so this needs no space now. */
        "ALTER TABLE inode ADD COLUMN reserved;"
        "CREATE INDEX inode_reserved ON inode(reserved) WHERE reserved > 0;"
        /* The first object of a whole copy's family (jobs/shared_move.h). */
        "ALTER TABLE object ADD COLUMN origin_session;"
        "ALTER TABLE object ADD COLUMN origin_serial;"
        "CREATE INDEX object_origin ON object(origin_session, origin_serial)"
        " WHERE origin_session IS NOT NULL;"
        /* Copies that are neither committed nor discarded (apply_move.c). */
        "CREATE TABLE claim(serial INTEGER PRIMARY KEY, session);"
        "UPDATE meta SET value = 16 WHERE key = 'format';",
};

/* A migration must succeed on a full disk, so it indexes little more than 1 MB.
 */
#define REINDEXED_ENTRIES_MAX "4000"

/* Add the other columns of a directory entry to the index of cookies. A listing
 * then reads consecutive pages of the index, instead of one page of the table
 * for each name. A larger shard keeps its index, which is only slower. */
static int widen_cookie_index(struct meta_db *db)
{
    int64_t is_large = 0;
    int rc = meta_sql_integer(&db->writer,
                              "SELECT EXISTS (SELECT 1 FROM dentry"
                              " LIMIT 1 OFFSET " REINDEXED_ENTRIES_MAX ")",
                              &is_large);

    return rc != 0 || is_large != 0
               ? rc
               : meta_sql_exec(&db->writer,
                               "DROP INDEX dentry_cookie;"
                               "CREATE INDEX dentry_cookie"
                               " ON dentry(parent, cookie, ino, type)");
}

static int add_history(struct meta_db *db)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < HISTORY_TABLES; i++) {
        rc = meta_sql_exec(&db->writer, history_tables[i].create);
    }
    return rc != 0 ? rc : meta_sql_exec(&db->writer, history_schema);
}

int meta_migrate_read_level(struct meta_sql *sql, uint32_t *ret_level)
{
    int64_t format = 0;
    int rc = meta_sql_integer(
        sql, "SELECT value FROM meta WHERE key = 'format'", &format);

    if (rc != 0) {
        return rc;
    }
    if (format < META_FORMAT_BASE || format > META_FORMAT_MAX) {
        return -EBADMSG;
    }
    *ret_level = (uint32_t)(format - META_FORMAT_BASE);
    return 0;
}

/* The statements that create all tables of a level. NULL if out of memory;
 * release with sqlite3_free(). */
static char *schema_of(uint32_t level)
{
    sqlite3_str *text = sqlite3_str_new(nullptr);

    sqlite3_str_appendf(text, "%s;", meta_base_schema);
    for (uint32_t next = FEATURE_LEVEL_BASE + 1; next <= level; next++) {
        sqlite3_str_appendf(text, "%s;", migrations[next]);
        if (next == FEATURE_LEVEL_HISTORY) {
            for (size_t i = 0; i < HISTORY_TABLES; i++) {
                sqlite3_str_appendf(text, "%s;", history_tables[i].create);
            }
            sqlite3_str_appendf(text, "%s;", history_schema);
        }
    }
    return sqlite3_str_finish(text);
}

int meta_migrate_classify(struct meta_sql *sql, int rc)
{
    uint32_t level;
    char *schema;

    if (rc != -ENOEXEC) {
        return rc;
    }
    if (meta_migrate_read_level(sql, &level) != 0) {
        level = FEATURE_LEVEL_BASE;
    }
    schema = schema_of(level);
    rc = schema != nullptr ? schema_classify(sql->handle, schema, rc) : -ENOMEM;
    sqlite3_free(schema);
    return rc;
}

int meta_db_classify(struct meta_db *db, int rc)
{
    return meta_migrate_classify(&db->writer, rc);
}

int meta_migrate_load_level(struct meta_db *db)
{
    uint32_t level = FEATURE_LEVEL_BASE;
    int rc = meta_migrate_read_level(&db->writer, &level);

    if (rc == 0 && level >= FEATURE_LEVEL_WHOLE_FILES) {
        rc = meta_sql_prepare(&db->writer, meta_statement_texts,
                              level >= FEATURE_LEVEL_GRANTS
                                  ? META_STATEMENTS
                                  : META_WHOLE_STATEMENTS);
    }
    if (rc == 0) {
        atomic_store(&db->feature_level, level);
        db->history.has_births = level >= FEATURE_LEVEL_COHERENCE;
    }
    return rc;
}

uint32_t meta_db_feature_level(const struct meta_db *db)
{
    return atomic_load(&db->feature_level);
}

int meta_migrate(struct meta_db *db, uint32_t feature_level)
{
    int rc = 0;

    assert(db->in_transaction);
    if (feature_level > FEATURE_LEVEL_MAX) {
        return -EINVAL;
    }
    for (uint32_t next = meta_db_feature_level(db) + 1;
         rc == 0 && next <= feature_level; next++) {
        rc = meta_sql_exec(&db->writer, migrations[next]);
        if (rc == 0 && next == FEATURE_LEVEL_WHOLE_FILES) {
            rc = widen_cookie_index(db);
        }
        if (rc == 0 && next == FEATURE_LEVEL_HISTORY) {
            rc = add_history(db);
        }
    }
    if (rc == 0) {
        meta_inode_cache_clear(db); /* `has_annotation` depends on the level */
        rc = meta_migrate_load_level(db);
    }
    if (rc == 0) {
        rc = meta_schema_date(db);
    }
    if (rc == 0 && feature_level >= FEATURE_LEVEL_WHOLE_FILES) {
        rc = meta_inline_upgrade(db);
    }
    return rc;
}
