/* Internals shared by the writing and reading sides of the block index
 * (block_index.c, block_index_dead.c, block_index_read.c). */
#pragma once

#include <pthread.h>

#include <sqlite3.h>

#include "storaged/block/block_index.h"

constexpr int INDEX_KEY_SIZE = 24;

/* The columns that index_read_row() expects. */
#define INDEX_COLUMNS "key,place,length,damaged"

enum index_statement {
    INDEX_BEGIN,
    INDEX_COMMIT,
    INDEX_ROLLBACK,
    INDEX_INSERT,
    INDEX_FIND,
    INDEX_UPDATE,
    INDEX_REMOVE_OBJECT,
    INDEX_REMOVE_PLACE,
    INDEX_REMOVE_RANGE,
    INDEX_MARK,
    INDEX_COUNT,
    INDEX_BELOW,
    INDEX_ABOVE,
    INDEX_PUT_SEGMENT,
    INDEX_PUT_FINAL_SIZE,
    INDEX_REMOVE_SEGMENT,
    INDEX_SEGMENTS,
    INDEX_SET_VARIABLE,
    INDEX_GET_VARIABLE,
    INDEX_DEAD_BELOW,
    INDEX_DEAD_NEXT,
    INDEX_DEAD_PUT,
    INDEX_DEAD_ERASED,
    INDEX_DEAD_REMOVE,
    INDEX_STATEMENTS
};

struct index_reader;

struct block_index {
    char *path;                                 /* owned */
    sqlite3 *db;                                /* owned: the writer's */
    sqlite3_stmt *statements[INDEX_STATEMENTS]; /* owned */
    int stamp_fd;              /* owned: see index_stamp.h; -1: none */
    uint64_t run;              /* for the stamp */
    uint64_t n_syncs;          /* for the stamp */
    bool was_stamp_behind;     /* see index_stamp_was_behind() */
    bool has_released;         /* pages that the file still includes */
    pthread_mutex_t lock;      /* guards what follows */
    struct index_reader *idle; /* owned: readers not in use */
};

/* Convert a SQLite result code to a negative errno. */
int index_error(int sqlite_rc);

/* Open a connection. */
MUST_CHECK int index_connect(const char *path, int flags, sqlite3 **ret_db);

void index_bind_key(sqlite3_stmt *statement,
                    int at,
                    const struct block_key *key);
void index_bind_number(sqlite3_stmt *statement, int at, uint64_t number);

/* Run a statement that returns no rows. */
int index_run(struct block_index *index, enum index_statement which);

/* Decode the current result row of a statement, which must have one. */
MUST_CHECK int index_read_row(sqlite3_stmt *statement,
                              struct index_row *ret_row);

/* Run a statement that returns at most one row. Without a row, the place of
 * `*ret_row` is 0. */
MUST_CHECK int index_run_row(sqlite3_stmt *statement,
                             struct index_row *ret_row);

/* Close the connections of the readers. */
void index_close_readers(struct block_index *index);
