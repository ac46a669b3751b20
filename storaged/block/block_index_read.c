/* The reading side of the block index: any thread, at any time. */
#include <errno.h>
#include <stdlib.h>

#include "common/thread/lock_guard.h"
#include "storaged/block/block_index_internal.h"

/* The listing queries. */
enum list {
    LIST_BY_KEY,
    LIST_BY_PLACE,
    LIST_DAMAGED,
    N_LISTS
};

static const char lookup_text[] =
    "SELECT " INDEX_COLUMNS " FROM block WHERE key=?1";

static const char *const list_texts[N_LISTS] = {
    [LIST_BY_KEY] = "SELECT " INDEX_COLUMNS " FROM block"
                    " WHERE key>?1 ORDER BY key LIMIT ?2",
    [LIST_BY_PLACE] = "SELECT " INDEX_COLUMNS " FROM block"
                      " INDEXED BY block_place"
                      " WHERE place>?1 ORDER BY place LIMIT ?2",
    [LIST_DAMAGED] = "SELECT " INDEX_COLUMNS " FROM block"
                     " INDEXED BY block_damaged"
                     " WHERE damaged AND place>?1 ORDER BY place LIMIT ?2",
};

/* A connection, used by one thread at a time. */
struct index_reader {
    sqlite3 *db;                  /* owned */
    sqlite3_stmt *lookup;         /* owned */
    sqlite3_stmt *lists[N_LISTS]; /* owned */
    struct index_reader *next;    /* owned: next idle one */
};

static void reader_free(struct index_reader *reader)
{
    (void)sqlite3_finalize(reader->lookup);
    for (int i = 0; i < N_LISTS; i++) {
        (void)sqlite3_finalize(reader->lists[i]);
    }
    (void)sqlite3_close(reader->db);
    free(reader);
}

void index_close_readers(struct block_index *index)
{
    while (index->idle != nullptr) {
        struct index_reader *reader = index->idle;

        index->idle = reader->next;
        reader_free(reader);
    }
}

static int prepare(const struct index_reader *reader,
                   const char *text,
                   sqlite3_stmt **ret_statement)
{
    return index_error(sqlite3_prepare_v3(reader->db, text, -1,
                                          SQLITE_PREPARE_PERSISTENT,
                                          ret_statement, nullptr));
}

static int reader_new(const char *path, struct index_reader **ret_reader)
{
    struct index_reader *reader = calloc(1, sizeof *reader);
    int rc;

    if (reader == nullptr) {
        return -ENOMEM;
    }
    rc = index_connect(path, SQLITE_OPEN_READONLY, &reader->db);
    if (rc == 0) {
        rc = index_error(sqlite3_exec(reader->db, "PRAGMA cache_size=-4096",
                                      nullptr, nullptr, nullptr));
    }
    if (rc == 0) {
        rc = prepare(reader, lookup_text, &reader->lookup);
    }
    for (int i = 0; i < N_LISTS && rc == 0; i++) {
        rc = prepare(reader, list_texts[i], &reader->lists[i]);
    }
    if (rc < 0) {
        reader_free(reader);
        return rc;
    }
    *ret_reader = reader;
    return 0;
}

static int take_reader(struct block_index *index,
                       struct index_reader **ret_reader)
{
    struct index_reader *reader;

    (void)pthread_mutex_lock(&index->lock);
    reader = index->idle;
    if (reader != nullptr) {
        index->idle = reader->next;
    }
    (void)pthread_mutex_unlock(&index->lock);
    if (reader == nullptr) {
        return reader_new(index->path, ret_reader);
    }
    *ret_reader = reader;
    return 0;
}

static void return_reader(struct block_index *index,
                          struct index_reader *reader)
{
    LOCK_GUARD(&index->lock);
    reader->next = index->idle;
    index->idle = reader;
}

int block_index_lookup(struct block_index *index,
                       const struct block_key *key,
                       struct index_row *ret_row)
{
    struct index_reader *reader;
    int rc = take_reader(index, &reader);

    if (rc < 0) {
        return rc;
    }
    index_bind_key(reader->lookup, 1, key);
    rc = index_run_row(reader->lookup, ret_row);
    return_reader(index, reader);
    if (rc == 0 && ret_row->place == 0) {
        rc = -ENOENT;
    }
    return rc;
}

/* Run a listing query whose first parameter is bound. */
static int read_list(sqlite3_stmt *statement,
                     size_t limit,
                     struct index_row *ret_rows,
                     size_t *ret_n)
{
    size_t n = 0;
    int step = SQLITE_ROW;
    int rc = 0;

    index_bind_number(statement, 2, limit);
    while (rc == 0 && n < limit && step == SQLITE_ROW) {
        step = sqlite3_step(statement);
        rc = index_error(step);
        if (step == SQLITE_ROW) {
            rc = index_read_row(statement, &ret_rows[n++]);
        }
    }
    (void)sqlite3_reset(statement);
    if (rc == 0) {
        *ret_n = n;
    }
    return rc;
}

int block_index_list(struct block_index *index,
                     const struct block_key *after,
                     size_t limit,
                     struct index_row *ret_rows,
                     size_t *ret_n)
{
    struct index_reader *reader;
    int rc = take_reader(index, &reader);

    if (rc < 0) {
        return rc;
    }
    if (after != nullptr) {
        index_bind_key(reader->lists[LIST_BY_KEY], 1, after);
    } else {
        (void)sqlite3_bind_zeroblob(reader->lists[LIST_BY_KEY], 1, 0);
    }
    rc = read_list(reader->lists[LIST_BY_KEY], limit, ret_rows, ret_n);
    return_reader(index, reader);
    return rc;
}

int block_index_walk(struct block_index *index,
                     uint64_t after,
                     bool damaged,
                     size_t limit,
                     struct index_row *ret_rows,
                     size_t *ret_n)
{
    struct index_reader *reader;
    sqlite3_stmt *statement;
    int rc = take_reader(index, &reader);

    if (rc < 0) {
        return rc;
    }
    statement = reader->lists[damaged ? LIST_DAMAGED : LIST_BY_PLACE];
    index_bind_number(statement, 1, after);
    rc = read_list(statement, limit, ret_rows, ret_n);
    return_reader(index, reader);
    return rc;
}
