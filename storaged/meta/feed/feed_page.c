/* Reads the records after a position. */
#include <assert.h>

#include "cluster/map/cluster_reuse.h"
#include "proto/wire.h"
#include "storaged/meta/feed/feed_read.h"
#include "storaged/meta/query/meta_read_internal.h"

/* A page takes no further row after this many bytes. */
constexpr unsigned PAGE_BYTES = 64u << 10;

struct page {
    const struct feed_scope *scope;
    Gabion__ReadFeedReply *reply;
    struct meta_feed_state state;
};

bool feed_scope_has(const struct feed_scope *scope, uint64_t ino)
{
    return scope->realm == 0 ||
           cluster_map_is_within(scope->map, ino_realm(ino), scope->realm);
}

bool feed_scope_is_reused(const struct feed_scope *scope, uint64_t ino)
{
    return scope->realm != 0 &&
           cluster_reuse_generation(scope->map, ino_realm(ino)) != 0;
}

int feed_read_state(struct meta_reader *reader,
                    struct meta_feed_state *ret_state)
{
    return meta_feed_read_state(&reader->sql, ret_state);
}

/* Move the record to the reply if the listener may see it. A name belongs to
 * the realm of its directory. */
static int take_record(struct page *page, Gabion__FeedRecord **record)
{
    Gabion__ReadFeedReply *reply = page->reply;
    uint64_t ino = (*record)->name.len > 0 ? (*record)->parent : (*record)->ino;

    if ((*record)->kind != GABION__RECORD_KIND__RECORD_SLOTS &&
        !feed_scope_has(page->scope, ino)) {
        return 0;
    }
    if ((*record)->next <= page->state.reused &&
        feed_scope_is_reused(page->scope, ino)) {
        reply->has_gap = true;
        return 0;
    }
    if (ARRAY_GROW(&reply->record, reply->n_record) != 0) {
        return -ENOMEM;
    }
    reply->record[reply->n_record++] = *record;
    *record = nullptr;
    return 0;
}

static int take_client(Gabion__ReadFeedReply *reply,
                       Gabion__FeedClient **client)
{
    if ((*client)->host[0] == '\0') {
        return 0;
    }
    for (size_t i = 0; i < reply->n_client; i++) {
        if (reply->client[i]->id == (*client)->id) {
            return 0;
        }
    }
    if (ARRAY_GROW(&reply->client, reply->n_client) != 0) {
        return -ENOMEM;
    }
    reply->client[reply->n_client++] = *client;
    *client = nullptr;
    return 0;
}

static int take_row(struct page *page, sqlite3_stmt *rows)
{
    const uint64_t end = meta_sql_u64(rows, 0);
    const size_t size = (size_t)sqlite3_column_bytes(rows, 1);
    const uint64_t start = end - size;
    Gabion__FeedRow *row =
        gabion__feed_row__unpack(nullptr, size, sqlite3_column_blob(rows, 1));
    int rc = 0;

    if (row == nullptr) {
        return -EBADMSG;
    }
    for (uint64_t i = page->reply->next->offset - start;
         rc == 0 && i < row->n_record; i++) {
        row->record[i]->next = i + 1 < row->n_record ? start + i + 1 : end;
        rc = take_record(page, &row->record[i]);
    }
    for (size_t i = 0; rc == 0 && page->scope->realm == 0 && i < row->n_client;
         i++) {
        rc = take_client(page->reply, &row->client[i]);
    }
    page->reply->next->offset = end;
    gabion__feed_row__free_unpacked(row, nullptr);
    return rc;
}

static int fill_page(struct meta_reader *reader,
                     const void *from_ptr,
                     void *page_ptr)
{
    const Gabion__FeedPosition *from = from_ptr;
    struct page *page = page_ptr;
    const struct meta_feed_state *state = &page->state;
    Gabion__FeedPosition *next = page->reply->next;
    sqlite3_stmt *rows = nullptr;
    uint64_t offset;
    int rc = feed_read_state(reader, &page->state);

    if (rc != 0 || state->epoch == 0) {
        return rc != 0 ? rc : -EREMCHG;
    }
    next->epoch = state->epoch;
    next->offset = state->end;
    if (from == nullptr) {
        return 0;
    }
    offset = from->epoch != 0 ? from->offset : state->start;
    if ((from->epoch != 0 && from->epoch != state->epoch) ||
        offset < state->first) {
        page->reply->has_gap = true;
        return 0;
    }
    if (offset > state->end) {
        return -EREMCHG;
    }
    next->offset = offset;
    rc = meta_sql_query(&reader->sql,
                        "SELECT * FROM feed WHERE feed.end > ? ORDER BY 1",
                        SQL_VALUES(offset), &rows);
    SQL_FOR_ROWS_WHILE (rows, &rc, next->offset - offset < PAGE_BYTES) {
        rc = take_row(page, rows);
    }
    page->reply->has_more = next->offset < state->end;
    return rc;
}

int feed_read_page(struct meta_reader *reader,
                   const struct feed_scope *scope,
                   const Gabion__FeedPosition *from,
                   Gabion__ReadFeedReply *reply)
{
    struct page page = { .scope = scope, .reply = reply };

    assert(reply->next == nullptr && reply->n_record == 0);
    reply->next = wire_new(&gabion__feed_position__descriptor);
    return reply->next != nullptr
               ? meta_reader_run(reader, fill_page, nullptr, from, &page)
               : -ENOMEM;
}
