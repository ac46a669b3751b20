/* The tables of the feed of changes (docs/design/feed.md).
 *
 * Offsets count bytes. A row of `feed` is keyed by the offset at which it ends,
 * and its record i begins i after its start. All functions may fail with the
 * errors of SQLite. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/feed.pb-c.h"
#include "proto/metadata.pb-c.h"

struct meta_db;
struct meta_sql;

#define META_FEED_SCHEMA                                               \
    "CREATE TABLE feed(end INTEGER PRIMARY KEY, records BLOB);"        \
    "CREATE TABLE feed_state(id INTEGER PRIMARY KEY, epoch, until_ms," \
    " size_max, n_reuses, start, reused);"                             \
    "INSERT INTO feed_state VALUES (1, 0, 0, 0, 0, 0, 0);"

/* See apply/feed_debts.h. */
#define META_FEED_DEBTS_SCHEMA                                             \
    "CREATE TABLE feed_writer(ino, writer, session, version, will_report," \
    " PRIMARY KEY (ino, writer)) WITHOUT ROWID;"                           \
    "CREATE TABLE feed_vacancy(parent, name_hash, session,"                \
    " PRIMARY KEY (parent, name_hash)) WITHOUT ROWID;"

struct meta_feed_state {
    uint64_t epoch;   /* 0: the shard is not recording */
    int64_t until_ms; /* as in ChangeFeed, like the next two */
    uint64_t size_max;
    uint64_t n_reuses;
    uint64_t start;  /* the offset at which the recording began */
    uint64_t reused; /* the offset at which `n_reuses` last rose */
    uint64_t first;  /* of the oldest record that is left */
    uint64_t end;
};

/* The writer's part. */
struct meta_feed {
    struct meta_feed_state state; /* `first` is not kept up to date */
    Gabion__FeedRow *row;         /* owned: not written yet; or NULL */
    uint64_t marked_ino;          /* see apply_feed_mark() */
    uint32_t marks;
    _Atomic bool is_on; /* for other threads */
};

/* Read the state of a database of any feature level. */
MUST_CHECK int meta_feed_read_state(struct meta_sql *sql,
                                    struct meta_feed_state *ret_state);

/* Load the state, and drop the records that are not written. */
MUST_CHECK int meta_feed_load(struct meta_db *db);
void meta_feed_close(struct meta_feed *feed);

/* Whether the shard is recording. Any thread. */
bool meta_feed_is_on(const struct meta_db *db);

MUST_CHECK int meta_feed_change(struct meta_db *db,
                                const Gabion__ChangeFeed *op);

/* End the recording, if there is one. */
MUST_CHECK int meta_feed_end(struct meta_db *db);

/* Add a record with the client and time of `op`. The caller fills in the rest,
 * and allocates its byte strings. */
MUST_CHECK int meta_feed_add(struct meta_db *db,
                             const Gabion__Op *op,
                             Gabion__FeedRecord **ret_record);

/* Write the added records as a row, if they are at least `n_min`. */
MUST_CHECK int meta_feed_flush(struct meta_db *db, size_t n_min);
