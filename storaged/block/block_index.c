/* The writing side of the block index: its schema, opening, and transactions.
 */
#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"
#include "common/hash_table.h"
#include "storaged/block/block_index_internal.h"
#include "storaged/block/index_stamp.h"
#include "storaged/sql/free_pages.h"
#include "storaged/sql/meta_create.h"
#include "storaged/sql/meta_sql.h"
#include "storaged/sql/page_format.h"
#include "storaged/sql/page_seal.h"
#include "storaged/sql/page_vfs.h"
#include "storaged/sql/schema_check.h"

/* Kept in PRAGMA user_version. */
constexpr int FORMAT = 2;

/* An index up to this size gets a full integrity check at every start. */
constexpr int SMALL_SIZE = 4 << 20;

/* block_index_shrink() keeps free pages of this share of the content, and a log
 * of twice the size at which it is checkpointed. It rebuilds an index of an
 * earlier release, which cannot shrink in steps, once its content is this
 * small. */
constexpr unsigned SLACK_PERCENT = 25;
constexpr uint64_t WAL_SIZE = UINT64_C(500) * PAGE_BYTES;
constexpr uint64_t WAL_SIZE_MIN = UINT64_C(64) * PAGE_BYTES;
constexpr unsigned REBUILD_SIZE_MAX = 32u << 20;

constexpr int BUSY_MS = 5000;
constexpr int PATH_LIMIT = 4096;

static const char schema[] =
    "CREATE TABLE block(key BLOB PRIMARY KEY, place INTEGER NOT NULL,"
    " length INTEGER NOT NULL, damaged INTEGER NOT NULL) WITHOUT ROWID;"
    "CREATE UNIQUE INDEX block_place ON block(place);"
    "CREATE INDEX block_damaged ON block(place) WHERE damaged;"
    "CREATE TABLE segment(number INTEGER PRIMARY KEY, salt INTEGER NOT NULL,"
    " covered INTEGER NOT NULL, n_live INTEGER NOT NULL,"
    " live_bytes INTEGER NOT NULL);"
    "CREATE TABLE state(clean INTEGER NOT NULL);"
    "INSERT INTO state VALUES(0);"
    "CREATE TABLE note(id INTEGER PRIMARY KEY, value INTEGER NOT NULL);"
    "PRAGMA user_version=2";

static_assert(FORMAT == 2, "the schema and a rebuild set the format too");

/* Releases that do not know this table can use the index too: the triggers
 * discard the size of any segment whose row they write. */
#define FINAL_SIZE_TABLE                                                \
    "CREATE TABLE IF NOT EXISTS final_size(number INTEGER PRIMARY KEY," \
    " size INTEGER NOT NULL);"
static const char final_size_schema[] = FINAL_SIZE_TABLE
    "CREATE TRIGGER IF NOT EXISTS segment_written AFTER INSERT ON segment"
    " BEGIN DELETE FROM final_size WHERE number=new.number; END;"
    "CREATE TRIGGER IF NOT EXISTS segment_removed AFTER DELETE ON segment"
    " BEGIN DELETE FROM final_size WHERE number=old.number; END";

/* The trigger also serves releases that do not know this table. */
#define DEAD_TABLE                                               \
    "CREATE TABLE IF NOT EXISTS dead(place INTEGER PRIMARY KEY," \
    " size INTEGER NOT NULL, work INTEGER NOT NULL);"
static const char dead_schema[] = DEAD_TABLE
    "CREATE INDEX IF NOT EXISTS dead_work ON dead(place) WHERE work;"
    "CREATE TRIGGER IF NOT EXISTS dead_removed AFTER DELETE ON segment"
    " BEGIN DELETE FROM dead WHERE place>=(old.number<<22)"
    " AND place<((old.number+1)<<22); END";

static_assert(PLACE_BITS == 22, "the trigger computes places too");

static const char *const statement_text[INDEX_STATEMENTS] = {
    [INDEX_BEGIN] = "BEGIN IMMEDIATE",
    [INDEX_COMMIT] = "COMMIT",
    [INDEX_ROLLBACK] = "ROLLBACK",
    [INDEX_INSERT] = "INSERT INTO block VALUES(?1,?2,?3,0)"
                     " ON CONFLICT(key) DO NOTHING",
    [INDEX_FIND] = "SELECT " INDEX_COLUMNS " FROM block WHERE key=?1",
    [INDEX_UPDATE] = "UPDATE block SET place=?2,length=?3,damaged=0"
                     " WHERE key=?1",
    [INDEX_REMOVE_OBJECT] = "DELETE FROM block WHERE key>=?1 AND key<=?2"
                            " RETURNING " INDEX_COLUMNS,
    [INDEX_REMOVE_PLACE] = "DELETE FROM block WHERE place=?1"
                           " RETURNING " INDEX_COLUMNS,
    [INDEX_MARK] = "UPDATE block SET damaged=?2 WHERE place=?1",
    [INDEX_REMOVE_RANGE] = "DELETE FROM block WHERE place>=?1 AND place<?2",
    [INDEX_COUNT] = "SELECT count(*),total(length) FROM block"
                    " WHERE place>=?1 AND place<?2",
    [INDEX_BELOW] = "SELECT " INDEX_COLUMNS " FROM block WHERE place<?1"
                    " ORDER BY place DESC LIMIT 1",
    [INDEX_ABOVE] = "SELECT " INDEX_COLUMNS " FROM block WHERE place>?1"
                    " ORDER BY place LIMIT 1",
    [INDEX_PUT_SEGMENT] =
        "INSERT OR REPLACE INTO segment VALUES(?1,?2,?3,?4,?5)",
    [INDEX_PUT_FINAL_SIZE] = "INSERT INTO final_size VALUES(?1,?2)",
    [INDEX_REMOVE_SEGMENT] = "DELETE FROM segment WHERE number=?1",
    [INDEX_SET_VARIABLE] = "INSERT OR REPLACE INTO note VALUES(?1,?2)",
    [INDEX_GET_VARIABLE] = "SELECT value FROM note WHERE id=?1",
    [INDEX_SEGMENTS] =
        "SELECT number,salt,covered,n_live,live_bytes,size"
        " FROM segment LEFT JOIN final_size USING(number) ORDER BY number",
    [INDEX_DEAD_BELOW] = "SELECT place,size,work FROM dead WHERE place<?1"
                         " ORDER BY place DESC LIMIT 1",
    [INDEX_DEAD_NEXT] = "SELECT place,size,work FROM dead INDEXED BY dead_work"
                        " WHERE work AND place>=?1 ORDER BY place LIMIT 1",
    [INDEX_DEAD_PUT] = "INSERT OR REPLACE INTO dead VALUES(?1,?2,?3)",
    [INDEX_DEAD_ERASED] = "UPDATE dead SET work=0 WHERE place=?1 AND size=?2",
    [INDEX_DEAD_REMOVE] = "DELETE FROM dead WHERE place>=?1 AND place<?2",
};

uint64_t index_key_hash(const struct block_key *key)
{
    uint64_t object =
        hash_u64(hash_u64(key->object.session) ^ key->object.serial);

    return hash_u64(object ^ ((uint64_t)key->stripe << 32 | key->index));
}

int index_error(int sqlite_rc)
{
    switch (sqlite_rc & 0xff) {
    case SQLITE_DONE:
    case SQLITE_ROW:
        return 0;
    case SQLITE_CANTOPEN:
        return -EMFILE;
    default:
        return meta_sql_errno(sqlite_rc);
    }
}

/* SQLite reports SQLITE_FULL only for writes. A failure to extend a file is an
 * I/O error with errno ENOSPC. */
static int error_of(sqlite3 *db, int sqlite_rc)
{
    bool is_full = (sqlite_rc & 0xff) == SQLITE_IOERR &&
                   sqlite3_system_errno(db) == ENOSPC;

    return is_full ? -ENOSPC : index_error(sqlite_rc);
}

static void encode_key(const struct block_key *key,
                       uint8_t ret_bytes[INDEX_KEY_SIZE])
{
    uint32_t piece[2] = { htobe32(key->stripe), htobe32(key->index) };

    object_id_encode(&key->object, ret_bytes);
    memcpy(ret_bytes + OBJECT_ID_SIZE, piece, sizeof piece);
}

void index_bind_key(sqlite3_stmt *statement,
                    int at,
                    const struct block_key *key)
{
    uint8_t bytes[INDEX_KEY_SIZE];

    encode_key(key, bytes);
    (void)sqlite3_bind_blob(statement, at, bytes, sizeof bytes,
                            SQLITE_TRANSIENT);
}

void index_bind_number(sqlite3_stmt *statement, int at, uint64_t number)
{
    (void)sqlite3_bind_int64(statement, at, (sqlite3_int64)number);
}

int index_read_row(sqlite3_stmt *statement, struct index_row *ret_row)
{
    const uint8_t *bytes = sqlite3_column_blob(statement, 0);
    uint32_t piece[2];

    if (bytes == nullptr ||
        sqlite3_column_bytes(statement, 0) != INDEX_KEY_SIZE) {
        return -EBADMSG;
    }
    object_id_decode(bytes, &ret_row->key.object);
    memcpy(piece, bytes + OBJECT_ID_SIZE, sizeof piece);
    ret_row->key.stripe = be32toh(piece[0]);
    ret_row->key.index = be32toh(piece[1]);
    ret_row->place = (uint64_t)sqlite3_column_int64(statement, 1);
    ret_row->length = (uint32_t)sqlite3_column_int64(statement, 2);
    ret_row->damage = (enum block_damage)sqlite3_column_int(statement, 3);
    return 0;
}

int index_run(struct block_index *index, enum index_statement which)
{
    sqlite3_stmt *statement = index->statements[which];
    int rc = error_of(index->db, sqlite3_step(statement));

    (void)sqlite3_reset(statement);
    return rc;
}

int index_run_row(sqlite3_stmt *statement, struct index_row *ret_row)
{
    int step = sqlite3_step(statement);
    int rc = error_of(sqlite3_db_handle(statement), step);

    memset(ret_row, 0, sizeof *ret_row);
    if (step == SQLITE_ROW) {
        rc = index_read_row(statement, ret_row);
    }
    (void)sqlite3_reset(statement);
    return rc;
}

/* Opening. */

int index_connect(const char *path, int flags, sqlite3 **ret_db)
{
    sqlite3 *db = nullptr;
    int rc = sqlite3_open_v2(path, &db, flags | SQLITE_OPEN_NOMUTEX,
                             page_vfs_name(PAGE_VFS_PLAIN));

    if (rc != SQLITE_OK) {
        (void)sqlite3_close(db);
        return index_error(rc);
    }
    (void)sqlite3_busy_timeout(db, BUSY_MS);
    *ret_db = db;
    return 0;
}

static int query_number(sqlite3 *db, const char *text, int64_t *ret_number)
{
    sqlite3_stmt *statement = nullptr;
    int rc = sqlite3_prepare_v2(db, text, -1, &statement, nullptr);

    if (rc == SQLITE_OK) {
        rc = sqlite3_step(statement);
    }
    *ret_number = rc == SQLITE_ROW ? sqlite3_column_int64(statement, 0) : 0;
    (void)sqlite3_finalize(statement);
    return rc == SQLITE_DONE ? -EBADMSG : index_error(rc);
}

/* Run `check`, a pragma that returns "ok" on success. */
static int run_check(sqlite3 *db, const char *check)
{
    sqlite3_stmt *statement = nullptr;
    int rc = sqlite3_prepare_v2(db, check, -1, &statement, nullptr);
    bool ok = false;

    if (rc == SQLITE_OK) {
        rc = sqlite3_step(statement);
    }
    if (rc == SQLITE_ROW) {
        const unsigned char *text = sqlite3_column_text(statement, 0);

        ok = text != nullptr && memcmp(text, "ok", 3) == 0;
    }
    (void)sqlite3_finalize(statement);
    if (rc == SQLITE_ROW) {
        return ok ? 0 : -EBADMSG;
    }
    return index_error(rc);
}

static bool has_checksums(sqlite3 *db)
{
    int reserved = -1; /* queries the value */

    return sqlite3_file_control(db, "main", SQLITE_FCNTL_RESERVE_BYTES,
                                &reserved) == SQLITE_OK &&
           reserved == PAGE_TRAILER_SIZE;
}

/* Create the tables of a new database, or verify an existing one. */
static int check_content(struct block_index *index)
{
    struct stat status;
    int64_t format;
    int64_t clean = 0;
    int rc = query_number(index->db, "PRAGMA user_version", &format);

    if (rc < 0) {
        return rc;
    }
    if (format == 0) {
        int64_t n_tables;

        rc = query_number(index->db, "SELECT count(*) FROM sqlite_schema",
                          &n_tables);
        if (rc == 0 && n_tables > 0) {
            rc = -EBADMSG;
        }
        return rc < 0 ? rc
                      : index_error(sqlite3_exec(index->db, schema, nullptr,
                                                 nullptr, nullptr));
    }
    if (format != FORMAT) {
        return -EBADMSG;
    }
    rc = schema_check(index->db, schema);
    if (rc == 0) {
        rc = query_number(index->db, "SELECT clean FROM state", &clean);
    }
    if (rc == 0 && stat(index->path, &status) == 0) {
        if (status.st_size <= SMALL_SIZE) {
            rc = run_check(index->db, "PRAGMA integrity_check(1)");
        } else if (clean == 0 && !has_checksums(index->db)) {
            rc = run_check(index->db, "PRAGMA quick_check(1)");
        }
    }
    return rc;
}

static int prepare_all(struct block_index *index)
{
    for (int i = 0; i < INDEX_STATEMENTS; i++) {
        int rc = sqlite3_prepare_v3(index->db, statement_text[i], -1,
                                    SQLITE_PREPARE_PERSISTENT,
                                    &index->statements[i], nullptr);
        if (rc != SQLITE_OK) {
            return index_error(rc);
        }
    }
    return 0;
}

static int open_writer(struct block_index *index)
{
    static const char pragmas[] = "PRAGMA auto_vacuum=INCREMENTAL;"
                                  "PRAGMA journal_mode=WAL;"
                                  "PRAGMA synchronous=NORMAL;"
                                  "PRAGMA secure_delete=OFF;"
                                  "PRAGMA cache_size=-16384;"
                                  "PRAGMA wal_autocheckpoint=500";
    int rc = index_connect(
        index->path, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, &index->db);

    if (rc == 0) {
        rc = index_error(page_vfs_format(index->db));
    }
    if (rc == 0) {
        rc = error_of(index->db, sqlite3_exec(index->db, pragmas, nullptr,
                                              nullptr, nullptr));
        rc = schema_classify(index->db, "", rc);
    }
    if (rc == 0) {
        rc = check_content(index);
    }
    if (rc == 0) {
        rc = error_of(index->db, sqlite3_exec(index->db, final_size_schema,
                                              nullptr, nullptr, nullptr));
    }
    if (rc == 0) {
        rc = error_of(index->db,
                      sqlite3_exec(index->db, "UPDATE state SET clean=0",
                                   nullptr, nullptr, nullptr));
    }
    if (rc == 0) {
        rc = schema_check(index->db, FINAL_SIZE_TABLE);
    }
    if (rc == 0) {
        rc = error_of(index->db, sqlite3_exec(index->db, dead_schema, nullptr,
                                              nullptr, nullptr));
    }
    if (rc == 0) {
        rc = schema_check(index->db, DEAD_TABLE);
    }
    return rc < 0 ? rc : prepare_all(index);
}

/* A crash must not leave a file without a header, which looks damaged. */
static int create_if_missing(const char *path)
{
    return access(path, F_OK) != 0 && errno == ENOENT
               ? meta_create(path, "block index", "", nullptr)
               : 0;
}

int block_index_open(const char *path,
                     struct block_index **ret_index,
                     struct errmsg *msg)
{
    struct block_index *index = calloc(1, sizeof *index);
    int rc = -ENOMEM;

    if (index != nullptr) {
        (void)pthread_mutex_init(&index->lock, nullptr);
        index->stamp_fd = -1;
        index->path = strdup(path);
        rc = index->path != nullptr ? create_if_missing(path) : -ENOMEM;
    }
    if (rc == 0) {
        rc = open_writer(index);
    }
    if (rc < 0) {
        errmsg_set(msg, "cannot open the block index %s: %s", path,
                   rc != -ENOSPC && rc != -EBADMSG && index != nullptr &&
                           index->db != nullptr
                       ? sqlite3_errmsg(index->db)
                       : err_text(rc));
        block_index_close(index, false);
        return rc;
    }
    *ret_index = index;
    return 0;
}

void block_index_close(struct block_index *index, bool clean)
{
    if (index == nullptr) {
        return;
    }
    index_close_readers(index);
    if (clean) {
        (void)sqlite3_exec(index->db, "UPDATE state SET clean=1", nullptr,
                           nullptr, nullptr);
    }
    for (int i = 0; i < INDEX_STATEMENTS; i++) {
        (void)sqlite3_finalize(index->statements[i]);
    }
    (void)sqlite3_close(index->db);
    if (index->stamp_fd >= 0) {
        (void)close(index->stamp_fd);
    }
    (void)pthread_mutex_destroy(&index->lock);
    free(index->path);
    free(index);
}

/* Releases up to 0.4 kept a damaged index under the last of these names. */
int block_index_discard(const char *path)
{
    static const char *const suffixes[] = { "", "-wal", "-shm",
                                            PAGE_SEAL_SUFFIX, ".damaged" };
    char name[PATH_LIMIT];

    if (strlen(path) + sizeof ".damaged" > sizeof name) {
        return -ENAMETOOLONG;
    }
    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        (void)snprintf(name, sizeof name, "%s%s", path, suffixes[i]);
        if (unlink(name) < 0 && errno != ENOENT) {
            return -errno;
        }
    }
    return 0;
}

/* Writing. */

/* Leaving WAL mode syncs the invalid format. Without secure_delete, SQLite
 * would not write the pages that it frees, and they would lack checksums. */
int block_index_begin_rebuild(struct block_index *index)
{
    static const char pragmas[] = "PRAGMA user_version=-1;"
                                  "PRAGMA journal_mode=OFF;"
                                  "PRAGMA secure_delete=ON";

    return error_of(
        index->db, sqlite3_exec(index->db, pragmas, nullptr, nullptr, nullptr));
}

int block_index_end_rebuild(struct block_index *index)
{
    static const char pragmas[] = "PRAGMA secure_delete=OFF;"
                                  "PRAGMA journal_mode=WAL;"
                                  "PRAGMA user_version=2";
    int rc = error_of(
        index->db, sqlite3_exec(index->db, pragmas, nullptr, nullptr, nullptr));

    return rc != 0 ? rc : block_index_sync(index);
}

int block_index_begin(struct block_index *index)
{
    return index_run(index, INDEX_BEGIN);
}

int block_index_commit(struct block_index *index)
{
    return index_run(index, INDEX_COMMIT);
}

void block_index_rollback(struct block_index *index)
{
    /* A failed COMMIT may have rolled back already. */
    if (sqlite3_get_autocommit(index->db) == 0) {
        (void)index_run(index, INDEX_ROLLBACK);
    }
}

static int write_row(struct block_index *index,
                     enum index_statement which,
                     const struct index_row *row)
{
    sqlite3_stmt *statement = index->statements[which];

    index_bind_key(statement, 1, &row->key);
    index_bind_number(statement, 2, row->place);
    index_bind_number(statement, 3, row->length);
    return index_run(index, which);
}

int block_index_find(struct block_index *index,
                     const struct block_key *key,
                     struct index_row *ret_row)
{
    index_bind_key(index->statements[INDEX_FIND], 1, key);
    return index_run_row(index->statements[INDEX_FIND], ret_row);
}

int block_index_insert(struct block_index *index,
                       const struct index_row *row,
                       struct index_row *ret_old)
{
    int rc = write_row(index, INDEX_INSERT, row);

    assert(row->place != 0);
    memset(ret_old, 0, sizeof *ret_old);
    if (rc < 0 || sqlite3_changes(index->db) > 0) {
        return rc;
    }
    rc = block_index_find(index, &row->key, ret_old);
    return rc < 0 ? rc : write_row(index, INDEX_UPDATE, row);
}

int block_index_remove_object(struct block_index *index,
                              const struct object_id *object,
                              struct index_row **ret_rows,
                              size_t *ret_n)
{
    struct block_key from = { .object = *object };
    struct block_key end = { *object, UINT32_MAX, UINT32_MAX };
    sqlite3_stmt *statement = index->statements[INDEX_REMOVE_OBJECT];
    struct index_row *rows = nullptr;
    size_t n = 0;
    int step;
    int rc;

    index_bind_key(statement, 1, &from);
    index_bind_key(statement, 2, &end);
    do {
        step = sqlite3_step(statement);
        rc = index_error(step);
        if (step == SQLITE_ROW) {
            rc = ARRAY_GROW(&rows, n);
        }
        if (step == SQLITE_ROW && rc == 0) {
            rc = index_read_row(statement, &rows[n++]);
        }
    } while (step == SQLITE_ROW && rc == 0);
    (void)sqlite3_reset(statement);
    if (rc < 0) {
        free(rows);
        return rc;
    }
    *ret_rows = rows;
    *ret_n = n;
    return 0;
}

int block_index_remove_place(struct block_index *index,
                             uint64_t place,
                             struct index_row *ret_row)
{
    sqlite3_stmt *statement = index->statements[INDEX_REMOVE_PLACE];

    index_bind_number(statement, 1, place);
    return index_run_row(statement, ret_row);
}

int block_index_mark_damaged(struct block_index *index,
                             uint64_t place,
                             enum block_damage damage)
{
    index_bind_number(index->statements[INDEX_MARK], 2, damage);
    index_bind_number(index->statements[INDEX_MARK], 1, place);
    return index_run(index, INDEX_MARK);
}

int block_index_set_variable(struct block_index *index,
                             uint32_t id,
                             uint64_t value)
{
    index_bind_number(index->statements[INDEX_SET_VARIABLE], 1, id);
    index_bind_number(index->statements[INDEX_SET_VARIABLE], 2, value);
    return index_run(index, INDEX_SET_VARIABLE);
}

int block_index_get_variable(struct block_index *index,
                             uint32_t id,
                             uint64_t *ret_value)
{
    sqlite3_stmt *statement = index->statements[INDEX_GET_VARIABLE];
    int step;

    index_bind_number(statement, 1, id);
    step = sqlite3_step(statement);
    *ret_value =
        step == SQLITE_ROW ? (uint64_t)sqlite3_column_int64(statement, 0) : 0;
    (void)sqlite3_reset(statement);
    return index_error(step);
}

int block_index_remove_range(struct block_index *index,
                             uint64_t from,
                             uint64_t end)
{
    index_bind_number(index->statements[INDEX_REMOVE_RANGE], 1, from);
    index_bind_number(index->statements[INDEX_REMOVE_RANGE], 2, end);
    return index_run(index, INDEX_REMOVE_RANGE);
}

int block_index_count(struct block_index *index,
                      uint64_t from,
                      uint64_t end,
                      uint64_t *ret_n,
                      uint64_t *ret_bytes)
{
    sqlite3_stmt *statement = index->statements[INDEX_COUNT];
    int step;

    index_bind_number(statement, 1, from);
    index_bind_number(statement, 2, end);
    step = sqlite3_step(statement);
    *ret_n = (uint64_t)sqlite3_column_int64(statement, 0);
    *ret_bytes = (uint64_t)sqlite3_column_int64(statement, 1);
    (void)sqlite3_reset(statement);
    return index_error(step);
}

int block_index_neighbours(struct block_index *index,
                           uint64_t place,
                           struct index_row *ret_below,
                           struct index_row *ret_above)
{
    int rc;

    index_bind_number(index->statements[INDEX_BELOW], 1, place);
    index_bind_number(index->statements[INDEX_ABOVE], 1, place);
    rc = index_run_row(index->statements[INDEX_BELOW], ret_below);
    return rc < 0 ? rc
                  : index_run_row(index->statements[INDEX_ABOVE], ret_above);
}

int block_index_put_segment(struct block_index *index,
                            const struct index_segment *segment)
{
    sqlite3_stmt *statement = index->statements[INDEX_PUT_SEGMENT];
    int rc;

    index_bind_number(statement, 1, segment->number);
    index_bind_number(statement, 2, segment->salt);
    index_bind_number(statement, 3, segment->covered);
    index_bind_number(statement, 4, segment->n_live);
    index_bind_number(statement, 5, segment->live_bytes);
    rc = index_run(index, INDEX_PUT_SEGMENT);
    if (rc < 0 || segment->final_size == 0) {
        return rc;
    }
    statement = index->statements[INDEX_PUT_FINAL_SIZE];
    index_bind_number(statement, 1, segment->number);
    index_bind_number(statement, 2, segment->final_size);
    return index_run(index, INDEX_PUT_FINAL_SIZE);
}

int block_index_remove_segment(struct block_index *index, uint64_t number)
{
    index_bind_number(index->statements[INDEX_REMOVE_SEGMENT], 1, number);
    return index_run(index, INDEX_REMOVE_SEGMENT);
}

int block_index_segments(struct block_index *index,
                         struct index_segment **ret_list,
                         size_t *ret_n)
{
    sqlite3_stmt *statement = index->statements[INDEX_SEGMENTS];
    struct index_segment *list = nullptr;
    size_t n = 0;
    int step;
    int rc = 0;

    while ((step = sqlite3_step(statement)) == SQLITE_ROW) {
        rc = ARRAY_GROW(&list, n);
        if (rc < 0) {
            break;
        }
        list[n++] = (struct index_segment){
            .number = (uint64_t)sqlite3_column_int64(statement, 0),
            .salt = (uint64_t)sqlite3_column_int64(statement, 1),
            .covered = (uint32_t)sqlite3_column_int64(statement, 2),
            .n_live = (uint64_t)sqlite3_column_int64(statement, 3),
            .live_bytes = (uint64_t)sqlite3_column_int64(statement, 4),
            .final_size = (uint32_t)sqlite3_column_int64(statement, 5),
        };
    }
    if (rc == 0) {
        rc = index_error(step);
    }
    (void)sqlite3_reset(statement);
    if (rc < 0) {
        free(list);
        return rc;
    }
    *ret_list = list;
    *ret_n = n;
    return 0;
}

static int checkpoint(struct block_index *index, int mode)
{
    int rc =
        sqlite3_wal_checkpoint_v2(index->db, nullptr, mode, nullptr, nullptr);

    return (rc & 0xff) == SQLITE_BUSY ? -EAGAIN : index_error(rc);
}

/* A passive checkpoint would silently skip the frames that readers block. */
int block_index_sync(struct block_index *index)
{
    int rc;

    index_stamp_before_sync(index);
    rc = checkpoint(index, SQLITE_CHECKPOINT_FULL);
    if (rc == 0) {
        index_stamp_after_sync(index);
    }
    return rc;
}

static bool has_large_wal(const struct block_index *index, uint64_t size_max)
{
    struct stat status;

    return stat(sqlite3_filename_wal(sqlite3_db_filename(index->db, "main")),
                &status) == 0 &&
           (uint64_t)status.st_size > size_max;
}

int block_index_shrink(struct block_index *index,
                       uint64_t wal_room,
                       bool *ret_has_more)
{
    static const struct free_pages_policy policy = { SLACK_PERCENT,
                                                     REBUILD_SIZE_MAX };
    struct meta_sql sql = { .handle = index->db };
    enum free_pages_result result = FREE_PAGES_NONE;
    uint64_t wal_size = MIN(MAX(wal_room, WAL_SIZE_MIN), WAL_SIZE);
    int rc = free_pages_release(&sql, &policy, &result);

    (void)sqlite3_wal_autocheckpoint(index->db, (int)(wal_size / PAGE_BYTES));
    *ret_has_more = rc == 0 && result == FREE_PAGES_RELEASED;
    index->has_released |= *ret_has_more;
    if (rc == 0 && !*ret_has_more &&
        (index->has_released || has_large_wal(index, 2 * wal_size))) {
        rc = checkpoint(index, SQLITE_CHECKPOINT_TRUNCATE);
        index->has_released = rc != 0;
    }
    return rc;
}
