#include "storaged/meta/db/meta_feed.h"

#include <assert.h>
#include <sys/param.h>

#include "cluster/meta/feed_record.h"
#include "proto/wire.h"
#include "storaged/meta/db/meta_db_internal.h"

/* Old rows are deleted whenever the end passes a multiple of this. */
constexpr unsigned TRIM_STEP = 64u << 10;

int meta_feed_read_state(struct meta_sql *sql,
                         struct meta_feed_state *ret_state)
{
    uint32_t level = FEATURE_LEVEL_BASE;
    int64_t row[8] = { 0 };
    int rc = meta_migrate_read_level(sql, &level);

    if (rc == 0 && level >= FEATURE_LEVEL_COHERENCE) {
        rc = meta_sql_fetch(
            sql,
            "SELECT epoch, until_ms, size_max, n_reuses, start, reused,"
            " coalesce((SELECT f.end - length(records) FROM feed f"
            " ORDER BY f.end LIMIT 1), start),"
            " coalesce((SELECT max(f.end) FROM feed f), start) FROM feed_state",
            nullptr, 0, row);
    }
    *ret_state = (struct meta_feed_state){ .epoch = (uint64_t)row[0],
                                           .until_ms = row[1],
                                           .size_max = (uint64_t)row[2],
                                           .n_reuses = (uint64_t)row[3],
                                           .start = (uint64_t)row[4],
                                           .reused = (uint64_t)row[5],
                                           .first = (uint64_t)row[6],
                                           .end = (uint64_t)row[7] };
    return rc == -ENOENT ? -EBADMSG : rc;
}

void meta_feed_close(struct meta_feed *feed)
{
    gabion__feed_row__free_unpacked(feed->row, nullptr);
    feed->row = nullptr;
}

int meta_feed_load(struct meta_db *db)
{
    int rc = meta_feed_read_state(&db->writer, &db->feed.state);

    meta_feed_close(&db->feed);
    db->feed.is_on = db->feed.state.epoch != 0;
    return rc;
}

bool meta_feed_is_on(const struct meta_db *db)
{
    return db->feed.is_on;
}

static int put_state(struct meta_db *db)
{
    const struct meta_feed_state *state = &db->feed.state;

    db->feed.is_on = state->epoch != 0;
    return meta_sql_change(
        &db->writer, "REPLACE INTO feed_state VALUES (1, ?, ?, ?, ?, ?, ?)",
        SQL_VALUES(state->epoch, state->until_ms, state->size_max,
                   state->n_reuses, state->start, state->reused));
}

int meta_feed_end(struct meta_db *db)
{
    uint64_t end = db->feed.state.end;
    int rc;

    if (!db->feed.is_on) {
        return 0;
    }
    meta_feed_close(&db->feed);
    db->feed.state = (struct meta_feed_state){ .start = end, .end = end };
    rc = meta_sql_exec(&db->writer, "DELETE FROM feed");
    if (rc == 0 && meta_db_feature_level(db) >= FEATURE_LEVEL_TRUE_EVENTS) {
        rc = meta_sql_exec(&db->writer,
                           "DELETE FROM feed_writer; DELETE FROM feed_vacancy");
    }
    return rc != 0 ? rc : put_state(db);
}

int meta_feed_change(struct meta_db *db, const Gabion__ChangeFeed *op)
{
    struct meta_feed_state *state = &db->feed.state;
    int rc = meta_feed_flush(db, 1);

    if (rc != 0 || op->epoch == 0) {
        return rc != 0 ? rc : meta_feed_end(db);
    }
    state->epoch = state->epoch != 0 ? state->epoch : op->epoch;
    state->until_ms = MAX(state->until_ms, op->until_ms);
    state->size_max = op->size_max;
    if (op->n_reuses > state->n_reuses) {
        state->n_reuses = op->n_reuses;
        state->reused = state->end;
    }
    return put_state(db);
}

/* A shard may take part in a transaction without knowing its session. */
static int add_client(struct meta_db *db, uint64_t id, uint64_t session)
{
    Gabion__FeedRow *row = db->feed.row;
    Gabion__FeedClient *client;
    sqlite3_stmt *hosts = nullptr;
    int rc;

    for (size_t i = 0; i < row->n_client; i++) {
        if (row->client[i]->id == id) {
            return 0;
        }
    }
    client = WIRE_ADD(row, client, feed_client);
    if (client == nullptr) {
        return -ENOMEM;
    }
    client->id = id;
    rc = meta_sql_query(&db->writer, "SELECT host FROM session WHERE id = ?",
                        SQL_VALUES(session), &hosts);
    SQL_FOR_ROWS (hosts, &rc) {
        const char *host = (const char *)sqlite3_column_text(hosts, 0);

        client->host = strdup(host != nullptr ? host : "");
        rc = client->host != nullptr ? 0 : -ENOMEM;
    }
    return rc;
}

int meta_feed_add(struct meta_db *db,
                  const Gabion__Op *op,
                  Gabion__FeedRecord **ret_record)
{
    struct meta_feed *feed = &db->feed;
    Gabion__FeedRecord *record;

    assert(feed->is_on);
    if (feed->row == nullptr) {
        feed->row = wire_new(&gabion__feed_row__descriptor);
    }
    record = feed->row != nullptr ? WIRE_ADD(feed->row, record, feed_record)
                                  : nullptr;
    if (record == nullptr) {
        return -ENOMEM;
    }
    record->client = op->writer != 0 ? op->writer : op->session;
    record->time_ns = op->now_ns;
    record->is_of_command = (op->feed_flags & FEED_OP_OF_COMMAND) != 0;
    *ret_record = record;
    return add_client(db, record->client, op->session);
}

static int insert_row(struct meta_db *db, size_t size)
{
    uint8_t *packed = malloc(size);
    sqlite3_stmt *insert = nullptr;
    int rc = packed != nullptr
                 ? meta_sql_query(&db->writer, "INSERT INTO feed VALUES (?, ?)",
                                  SQL_VALUES(db->feed.state.end), &insert)
                 : -ENOMEM;

    if (rc == 0) {
        (void)gabion__feed_row__pack(db->feed.row, packed);
        meta_sql_bind_bytes(insert, 2, packed, size);
        rc = meta_sql_run(insert);
    }
    free(packed);
    return rc;
}

int meta_feed_flush(struct meta_db *db, size_t n_min)
{
    struct meta_feed_state *state = &db->feed.state;
    size_t size;
    int rc;

    if (db->feed.row == nullptr || db->feed.row->n_record < n_min) {
        return 0;
    }
    assert(db->feed.is_on);
    size = gabion__feed_row__get_packed_size(db->feed.row);
    assert(size > db->feed.row->n_record); /* each has an offset of its own */
    state->end += size;
    rc = insert_row(db, size);
    meta_feed_close(&db->feed);
    if (rc != 0 || state->end % TRIM_STEP >= size ||
        state->end < state->size_max) {
        return rc;
    }
    return meta_sql_change(&db->writer, "DELETE FROM feed WHERE feed.end < ?",
                           SQL_VALUES(state->end - state->size_max));
}
