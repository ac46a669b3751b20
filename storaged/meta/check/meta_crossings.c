#include "storaged/meta/check/meta_crossings.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/validate/validate.h"
#include "proto/wire.h"
#include "storaged/meta/db/meta_db_internal.h"

/* SQLite asks whether to go on after that many of its steps. */
constexpr int STEPS_PER_LOOK = 100000;

/* What an entry of the list is: the list it goes to in the reply. */
enum kind {
    KIND_NAME = 1,
    KIND_INODE,
    KIND_BUSY
};

struct meta_crossings {
    struct meta_sql sql; /* a temporary file; the shard is attached as `shard`
                            while the list is made */
    bool (*is_stopping)(void *context); /* while the list is made */
    void *context;                      /* borrowed, for is_stopping */
};

/* The columns after `parent` are by kind: cookie, top and way of a name; nlink,
 * names here and ctime of an inode. */
static const char tables[] =
    "PRAGMA temp_store=FILE; PRAGMA journal_mode=OFF;"
    "CREATE TABLE crossing(number INTEGER PRIMARY KEY, kind, ino, type, parent,"
    " a, b, c);"
    "CREATE TABLE way(base INTEGER PRIMARY KEY, top, sum);";

#define IS_HERE(ino) META_SLOTS_SERVE("shard.meta", ino)

/* In `mode`, 61440 is S_IFMT and 16384 S_IFDIR; what is `here` is an inode of
 * this shard. */
static const char views[] =
    "CREATE TEMP VIEW name AS SELECT ino, type, parent, cookie,"
    " " IS_HERE("ino") " AS is_here"
                       " FROM shard.dentry;"
                       "CREATE TEMP VIEW node AS SELECT ino, mode & 61440 AS "
                       "type, nlink, parent,"
                       " ctime, " IS_HERE(
                           "parent") " AS is_parent_here FROM shard.inode;";

static const char *const fill[] = {
    "INSERT INTO crossing(kind, ino, type, parent, a)"
    " SELECT 1, ino, type, parent, cookie FROM name WHERE NOT is_here",

    /* From each directory with such a subdirectory up to where the way leaves
     * the shard. At the root and in rings it ends, as nothing comes twice. */
    "INSERT INTO way WITH RECURSIVE up(base, ino) AS"
    " (SELECT DISTINCT parent, parent FROM crossing WHERE type = 16384 UNION"
    "  SELECT up.base, node.parent FROM up JOIN node ON node.ino = up.ino"
    "  WHERE is_parent_here)"
    " SELECT up.base,"
    "  max(CASE WHEN node.ino = 1 OR NOT is_parent_here THEN node.ino END),"
    "  sum(ctime & 0xffffffffff)"
    " FROM up JOIN node ON node.ino = up.ino GROUP BY up.base",
    "UPDATE crossing SET b = way.top, c = way.sum FROM way"
    " WHERE base = parent AND type = 16384",

    "INSERT INTO crossing(kind, ino, type, parent, a, b, c)"
    " SELECT 2, node.ino, type, 0, nlink, coalesce(n, 0), ctime"
    " FROM node LEFT JOIN"
    "  (SELECT ino, count(*) AS n FROM name GROUP BY ino) USING (ino)"
    " WHERE type <> 16384 AND nlink > coalesce(n, 0)",
    "INSERT INTO crossing(kind, ino, type, parent, a, b, c)"
    " SELECT 2, ino, type, parent, nlink, 0, ctime FROM node"
    " WHERE type = 16384 AND nlink > 0 AND NOT is_parent_here",
};

static const char *const page_text[] = {
    "SELECT number, kind, ino, type, parent, a, b, c FROM crossing"
    " WHERE number > ?1 ORDER BY number LIMIT ?2",
};

/* ------------------------------------------------------------------- making */

/* SQLite's progress handler: whether to stop. */
static int look(void *context)
{
    struct meta_crossings *crossings = context;

    return crossings->is_stopping(crossings->context);
}

/* As meta_sql_exec(); being stopped is no failure. */
static int run(struct meta_crossings *crossings, const char *text)
{
    sqlite3 *handle = crossings->sql.handle;
    int code = sqlite3_exec(handle, text, nullptr, nullptr, nullptr);

    if ((code & 0xff) == SQLITE_INTERRUPT) {
        return -ECANCELED;
    }
    return code == SQLITE_OK ? 0 : meta_sql_fail(handle, code);
}

static int add_busy(sqlite3_stmt *insert, uint64_t ino)
{
    if (ino == 0) {
        return 0;
    }
    meta_sql_bind(insert, SQL_VALUES(ino));
    return meta_sql_run(insert);
}

/* The inodes that a prepared part changes, or names of them. */
static int add_intent(sqlite3_stmt *insert, sqlite3_stmt *row)
{
    Gabion__TxnPrepare *prepare = gabion__txn_prepare__unpack(
        nullptr, (size_t)sqlite3_column_bytes(row, 0),
        sqlite3_column_blob(row, 0));
    int rc = 0;

    if (prepare == nullptr) {
        return -EBADMSG;
    }
    for (size_t i = 0; i < prepare->n_step && rc == 0; i++) {
        const Gabion__TxnStep *step = prepare->step[i];

        if (step->kind != TXN_STEP_NAME) {
            rc = add_busy(insert, step->ino);
            continue;
        }
        rc = add_busy(insert, step->old_ino);
        if (rc == 0) {
            rc = add_busy(insert, step->new_ino);
        }
    }
    gabion__txn_prepare__free_unpacked(prepare, nullptr);
    return rc;
}

static int add_intents(struct meta_crossings *crossings)
{
    static const char *const texts[] = {
        "SELECT prepare FROM shard.intent",
        "INSERT INTO crossing(kind, ino) VALUES (3, ?1)",
    };
    struct meta_sql statements = { .handle = crossings->sql.handle };
    int rc = meta_sql_prepare(&statements, texts, 2);
    sqlite3_stmt *intents = rc == 0 ? statements.statements[0] : nullptr;

    SQL_FOR_ROWS (intents, &rc) {
        rc = add_intent(statements.statements[1], intents);
    }
    statements.handle = nullptr; /* is the list's */
    meta_sql_close(&statements);
    return rc;
}

/* All statements see the same state of the shard. */
static int make(struct meta_crossings *crossings, struct meta_db *db)
{
    sqlite3 *handle = crossings->sql.handle;
    char *attach = sqlite3_mprintf("ATTACH %Q AS shard; BEGIN", db->path);
    int rc = attach != nullptr ? run(crossings, tables) : -ENOMEM;

    if (rc == 0) {
        rc = meta_db_flush(db);
    }
    if (rc == 0) {
        rc = run(crossings, attach);
    }
    sqlite3_free(attach);
    if (rc == 0) {
        rc = meta_slots_check_idle(&crossings->sql);
    }
    if (rc == 0) {
        rc = run(crossings, views);
    }
    if (crossings->is_stopping != nullptr) {
        sqlite3_progress_handler(handle, STEPS_PER_LOOK, look, crossings);
    }
    for (size_t i = 0; i < sizeof fill / sizeof fill[0] && rc == 0; i++) {
        rc = run(crossings, fill[i]);
    }
    sqlite3_progress_handler(handle, 0, nullptr, nullptr);
    if (rc == 0) {
        rc = add_intents(crossings);
    }
    return rc != 0 ? rc
                   : run(crossings, "DROP VIEW name; DROP VIEW node;"
                                    "COMMIT; DETACH shard");
}

static int open_list(struct meta_sql *sql)
{
    int code = sqlite3_open_v2("", &sql->handle, /* a temporary file */
                               SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE |
                                   SQLITE_OPEN_NOMUTEX,
                               nullptr);

    if (code == SQLITE_OK) {
        code = sqlite3_busy_timeout(sql->handle, META_SQL_BUSY_MS);
    }
    return meta_sql_errno(code);
}

int meta_crossings_new(struct meta_db *db,
                       bool (*is_stopping)(void *context),
                       void *context,
                       struct meta_crossings **ret_crossings)
{
    struct meta_crossings *crossings = calloc(1, sizeof *crossings);
    int rc;

    if (crossings == nullptr) {
        return -ENOMEM;
    }
    crossings->is_stopping = is_stopping;
    crossings->context = context;
    meta_db_pin(db);
    rc = open_list(&crossings->sql);
    if (rc == 0) {
        rc = make(crossings, db);
    }
    if (rc == 0) {
        rc = meta_sql_prepare(&crossings->sql, page_text, 1);
    }
    if (rc != 0) {
        meta_crossings_free(crossings);
        crossings = nullptr;
    }
    meta_db_unpin(db);
    *ret_crossings = crossings;
    return rc;
}

void meta_crossings_free(struct meta_crossings *crossings)
{
    if (crossings != nullptr) {
        meta_sql_close(&crossings->sql);
        free(crossings);
    }
}

/* -------------------------------------------------------------------- pages */

static int add_name(Gabion__ListCrossingsReply *reply, sqlite3_stmt *row)
{
    Gabion__CrossingName *name = WIRE_ADD(reply, name, crossing_name);

    if (name == nullptr) {
        return -ENOMEM;
    }
    name->ino = meta_sql_u64(row, 2);
    name->type = (uint32_t)sqlite3_column_int64(row, 3);
    name->parent = meta_sql_u64(row, 4);
    name->cookie = meta_sql_u64(row, 5);
    name->top = meta_sql_u64(row, 6);
    name->way = meta_sql_u64(row, 7);
    return 0;
}

static int add_inode(Gabion__ListCrossingsReply *reply, sqlite3_stmt *row)
{
    Gabion__CrossingInode *inode = WIRE_ADD(reply, inode, crossing_inode);

    if (inode == nullptr) {
        return -ENOMEM;
    }
    inode->ino = meta_sql_u64(row, 2);
    inode->type = (uint32_t)sqlite3_column_int64(row, 3);
    inode->parent = meta_sql_u64(row, 4);
    inode->nlink = (uint32_t)sqlite3_column_int64(row, 5);
    inode->n_names = (uint32_t)sqlite3_column_int64(row, 6);
    inode->ctime_ns = sqlite3_column_int64(row, 7);
    return 0;
}

static int add(Gabion__ListCrossingsReply *reply, sqlite3_stmt *row)
{
    switch (sqlite3_column_int(row, 1)) {
    case KIND_NAME:
        return add_name(reply, row);
    case KIND_INODE:
        return add_inode(reply, row);
    default:
        reply->busy[reply->n_busy++] = meta_sql_u64(row, 2);
        return 0;
    }
}

static int fill_page(struct meta_crossings *crossings,
                     uint64_t after,
                     Gabion__ListCrossingsReply *reply)
{
    sqlite3_stmt *rows = crossings->sql.statements[0];
    uint64_t last = 0;
    size_t n = 0;
    int rc = 0;

    reply->busy = calloc(META_CROSSINGS_PAGE, sizeof reply->busy[0]);
    if (reply->busy == nullptr) {
        return -ENOMEM;
    }
    meta_sql_bind(rows, SQL_VALUES(after, META_CROSSINGS_PAGE));
    SQL_FOR_ROWS (rows, &rc) {
        last = meta_sql_u64(rows, 0);
        rc = add(reply, rows);
        if (rc != 0) {
            return rc;
        }
        n++;
    }
    reply->next = n == META_CROSSINGS_PAGE ? last : 0;
    return rc;
}

int meta_crossings_page(struct meta_crossings *crossings,
                        uint64_t after,
                        Gabion__ListCrossingsReply **ret_reply)
{
    Gabion__ListCrossingsReply *reply = malloc(sizeof *reply);
    int rc;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    gabion__list_crossings_reply__init(reply);
    reply->done = true;
    rc = fill_page(crossings, after, reply);
    if (rc != 0) {
        gabion__list_crossings_reply__free_unpacked(reply, nullptr);
        return rc;
    }
    *ret_reply = reply;
    return 0;
}
