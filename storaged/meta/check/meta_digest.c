#include "storaged/meta/check/meta_digest.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/checksum.h"
#include "storaged/meta/db/meta_db_internal.h"

constexpr unsigned CACHE_KIB = 2048;
constexpr unsigned STOP_CHECK_ROWS = 256;

/* Yields one query for each table, and one for each index. The latter selects
 * only the columns of the index and repeats its condition, so SQLite reads it
 * without the table. A column with the cid -2 is an expression, and is left
 * out. */
static const char list_queries[] =
    "SELECT printf('SELECT * FROM \"%w\" NOT INDEXED', name)"
    " FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%'"
    " UNION ALL"
    " SELECT printf('SELECT %s FROM \"%w\" INDEXED BY \"%w\"%s',"
    "  (SELECT group_concat(coalesce(c.name, 'rowid'))"
    "   FROM pragma_index_xinfo(s.name) AS c WHERE cid <> -2),"
    "  tbl_name, name,"
    "  iif(instr(sql, ' WHERE '), substr(sql, instr(sql, ' WHERE ')), ''))"
    " FROM sqlite_schema AS s WHERE type = 'index' AND sql IS NOT NULL";

struct meta_digest {
    struct meta_db *db; /* borrowed, pinned */
    struct meta_sql sql;
    uint64_t index;

    /* Of meta_digest_compute(). */
    bool (*is_stopping)(void *context);
    void *context; /* borrowed, for is_stopping */
    uint64_t sum;  /* of the hashes of all rows so far */
};

/* For a given `hash` this is a bijection of `value`, and the reverse, so a
 * change of one integer column always changes the hash of its row. */
static uint64_t mix(uint64_t hash, uint64_t value)
{
    hash = (hash ^ value) * 0x9e3779b97f4a7c15u;
    hash = (hash ^ hash >> 32) * 0xff51afd7ed558ccdu;
    return hash ^ hash >> 29;
}

static uint64_t hash_bytes(const void *bytes, size_t size)
{
    return size > 0 ? (uint64_t)size << 32 | checksum_crc32c(bytes, size) : 0;
}

/* Errors: -ENOMEM */
static int hash_row(sqlite3_stmt *row, uint64_t *hash)
{
    for (int i = 0; i < sqlite3_column_count(row); i++) {
        int type = sqlite3_column_type(row, i);
        uint64_t value = 0;

        if (type == SQLITE_INTEGER) {
            value = meta_sql_u64(row, i);
        } else if (type != SQLITE_NULL) {
            const void *bytes = sqlite3_column_blob(row, i);

            if (bytes == nullptr &&
                sqlite3_errcode(sqlite3_db_handle(row)) == SQLITE_NOMEM) {
                return -ENOMEM;
            }
            value = hash_bytes(bytes, (size_t)sqlite3_column_bytes(row, i));
        }
        *hash = mix(mix(*hash, (uint64_t)type), value);
    }
    return 0;
}

static int prepare(struct meta_digest *digest,
                   const char *text,
                   sqlite3_stmt **ret_statement)
{
    int code = sqlite3_prepare_v2(digest->sql.handle, text, -1, ret_statement,
                                  nullptr);

    return code == SQLITE_OK ? 0 : meta_sql_fail(digest->sql.handle, code);
}

static int add_rows(struct meta_digest *digest, const char *query)
{
    uint64_t seed = mix(0, hash_bytes(query, strlen(query)));
    sqlite3_stmt *rows = nullptr;
    uint64_t n = 0;
    int rc = prepare(digest, query, &rows);

    digest->sum += seed;
    SQL_FOR_ROWS (rows, &rc) {
        uint64_t hash = seed;

        rc = hash_row(rows, &hash);
        digest->sum += hash;
        if (n++ % STOP_CHECK_ROWS == 0 &&
            digest->is_stopping(digest->context)) {
            rc = -ECANCELED;
        }
    }
    (void)sqlite3_finalize(rows);
    return rc;
}

int meta_digest_compute(struct meta_digest *digest,
                        bool (*is_stopping)(void *context),
                        void *context,
                        uint64_t *ret_value)
{
    sqlite3_stmt *queries = nullptr;
    int rc = prepare(digest, list_queries, &queries);

    digest->is_stopping = is_stopping;
    digest->context = context;
    digest->sum = 0;
    SQL_FOR_ROWS (queries, &rc) {
        const char *query = (const char *)sqlite3_column_text(queries, 0);

        rc = query != nullptr ? add_rows(digest, query) : -ENOMEM;
    }
    (void)sqlite3_finalize(queries);
    *ret_value = digest->sum;
    return rc;
}

int meta_digest_new(struct meta_db *db, struct meta_digest **ret_digest)
{
    struct meta_digest *digest = calloc(1, sizeof *digest);
    int64_t index = 0;
    int rc;

    if (digest == nullptr) {
        return -ENOMEM;
    }
    digest->db = db;
    meta_db_pin(db);
    rc = meta_db_connect(db, CACHE_KIB, &digest->sql);
    if (rc == 0) {
        rc = meta_sql_exec(&digest->sql, "BEGIN");
    }
    if (rc == 0) { /* the first read fixes the transaction's snapshot */
        rc = meta_sql_integer(&digest->sql, "SELECT applied FROM counter",
                              &index);
    }
    if (rc != 0) {
        meta_digest_free(digest);
        return rc;
    }
    digest->index = (uint64_t)index;
    *ret_digest = digest;
    return 0;
}

void meta_digest_free(struct meta_digest *digest)
{
    if (digest == nullptr) {
        return;
    }
    meta_sql_close(&digest->sql);
    meta_db_unpin(digest->db);
    free(digest);
}

uint64_t meta_digest_index(const struct meta_digest *digest)
{
    return digest->index;
}
