#include "storaged/meta/trash/trash_read.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/meta/name_order.h"
#include "cluster/meta/trash_key.h"
#include "proto/wire.h"
#include "storaged/access/visibility.h"
#include "storaged/meta/query/meta_read_internal.h"

#define ENTRIES(series)                                                  \
    "SELECT t.ino, key, removed_ns, since_ms, until_ms, " series ", i.*" \
    " FROM trash t CROSS JOIN inode i ON i.ino = t.ino WHERE "
constexpr int FIRST_INODE_COLUMN = 6;
#define BY_INODE "(t.ino, key) > (?1, ?3) ORDER BY t.ino, key"

static const char entries_by_inode[] = ENTRIES("series_ns") BY_INODE;
static const char entries_by_place[] =
    ENTRIES("series_ns") "series_ns IS NOT NULL AND (key, t.ino) > (?3, ?1) "
                         "AND key <= ?4"
                         " ORDER BY key, t.ino";
static const char entries_by_end[] =
    ENTRIES("0") "(until_ms, t.ino, key) > (?2, ?1, ?3)"
                 " AND t.ino NOT IN (SELECT ino FROM lock) ORDER BY until_ms, "
                 "t.ino, key";

/* Both have the columns of add_rule(). */
static const char stored_rules[] =
    "SELECT ino, is_set, keep_s, own_keep_s, 0, NULL FROM trash_rule"
    " WHERE ino > ?1 ORDER BY ino";
static const char one_rule[] =
    "SELECT ?1, is_set, keep_s, own_keep_s,"
    " (SELECT parent FROM inode WHERE ino = ?1),"
    " (SELECT key FROM trash WHERE ino = ?1)"
    " FROM (SELECT 1) LEFT JOIN trash_rule ON ino = ?1";

struct query {
    const char *text;
    Gabion__TrashEntry after;
    int64_t now_ms;
    const Gabion__ReadTrashRequest *request; /* borrowed; chooses `text` */
    struct visibility visibility;
};

/* Frozen slots count, because their next shard does not list them yet. */
static bool is_here(const struct meta_reader *reader, sqlite3_stmt *row)
{
    enum meta_slot_state state =
        meta_slots_state(&reader->slots, meta_sql_u64(row, 0));

    return state == META_SLOT_SERVED || state == META_SLOT_FROZEN;
}

/* The directory of a confined client may itself be in the trash, under a name
 * in a directory that the client may not see. */
static bool is_visible(const struct query *query, sqlite3_stmt *row)
{
    ProtobufCBinaryData key;
    uint8_t bytes[TRASH_KEY_MAX];

    if (!visibility_has(&query->visibility, meta_sql_u64(row, 0))) {
        return false;
    }
    if (!query->visibility.is_confined || query->text == stored_rules) {
        return true;
    }
    key = (ProtobufCBinaryData){ (size_t)sqlite3_column_bytes(row, 1), bytes };
    if (key.len == 0 || key.len > sizeof bytes) {
        return false;
    }
    memcpy(bytes, sqlite3_column_blob(row, 1), key.len);
    return trash_key_is_valid(&key) &&
           visibility_has(&query->visibility, trash_key_parent(&key));
}

static int add_entry(struct meta_reader *reader,
                     Gabion__ReadTrashReply *reply,
                     sqlite3_stmt *row)
{
    Gabion__TrashEntry *entry = WIRE_ADD(reply, entry, trash_entry);
    struct meta_inode inode;
    int rc;

    if (entry == nullptr) {
        return -ENOMEM;
    }
    meta_inode_from_row(row, FIRST_INODE_COLUMN, &inode);
    entry->ino = inode.ino;
    entry->removed_ns = sqlite3_column_int64(row, 2);
    entry->since_ms = sqlite3_column_int64(row, 3);
    entry->until_ms = sqlite3_column_int64(row, 4);
    entry->series_ns = sqlite3_column_int64(row, 5);
    rc = meta_reader_attr(reader, &entry->attr, &inode);
    if (rc == 0) {
        rc = meta_reader_copy_bytes(&entry->key, row, 1);
    }
    if (rc != 0) {
        return rc;
    }
    return trash_key_is_valid(&entry->key) ? 0 : -EBADMSG;
}

static int add_rule(Gabion__ReadTrashReply *reply, sqlite3_stmt *row)
{
    Gabion__TrashRule *rule = WIRE_ADD(reply, rule, trash_rule);
    ProtobufCBinaryData key = { 0, nullptr };
    int rc;

    if (rule == nullptr) {
        return -ENOMEM;
    }
    rule->ino = meta_sql_u64(row, 0);
    rule->is_set = sqlite3_column_int(row, 1) != 0;
    rule->keep_s = (uint32_t)sqlite3_column_int64(row, 2);
    rule->own_keep_s = (uint32_t)sqlite3_column_int64(row, 3);
    rc = meta_reader_copy_bytes(&key, row, 5);
    if (rule->ino != META_ROOT_INO) {
        rule->parent = trash_key_is_valid(&key) ? trash_key_parent(&key)
                                                : meta_sql_u64(row, 4);
    }
    free(key.data);
    return rc;
}

static int list_ancestors(struct meta_reader *reader,
                          sqlite3_stmt *row,
                          const struct query *query,
                          Gabion__ReadTrashReply *reply)
{
    uint64_t ino = query->after.ino;
    int rc = meta_slots_check(&reader->slots, ino);

    while (rc == 0 && ino != 0 && meta_reader_owns(reader, ino) &&
           reply->n_rule < TRASH_PAGE_MAX) {
        meta_sql_bind(row, SQL_VALUES(ino));
        rc = meta_sql_row(row);
        if (rc == 0) {
            rc = add_rule(reply, row);
            (void)sqlite3_reset(row);
        }
        ino = rc == 0 ? reply->rule[reply->n_rule - 1]->parent : 0;
        if (rc == 0 && !visibility_has(&query->visibility, ino)) {
            ino = reply->rule[reply->n_rule - 1]->parent = 0;
        }
    }
    return rc == 0 && reply->n_rule == 0 ? -ERR_SLOT_MOVED : rc;
}

static int list_page(struct meta_reader *reader,
                     sqlite3_stmt *rows,
                     const struct query *query,
                     Gabion__ReadTrashReply *reply)
{
    const Gabion__TrashEntry *after = &query->after;
    bool has_rules = query->text == stored_rules;
    bool is_last = false;
    int rc = 0;

    meta_sql_bind(rows, (int64_t[]){ (int64_t)after->ino, after->until_ms },
                  has_rules ? 1 : 2);
    if (!has_rules) {
        meta_sql_bind_bytes(rows, 3, after->key.data, after->key.len);
    }
    SQL_FOR_ROWS_WHILE (rows, &rc, !is_last) {
        if (is_here(reader, rows) && is_visible(query, rows)) {
            rc = has_rules ? add_rule(reply, rows)
                           : add_entry(reader, reply, rows);
            is_last = reply->n_entry + reply->n_rule == TRASH_PAGE_MAX ||
                      sqlite3_column_int64(rows, 4) > query->now_ms;
        }
    }
    return rc;
}

static int list_moves(struct meta_reader *reader,
                      const struct visibility *visibility,
                      uint64_t ino,
                      Gabion__ReadTrashReply *reply)
{
    sqlite3_stmt *rows = nullptr;
    int rc =
        meta_sql_query(&reader->sql,
                       "SELECT parent, moved_ns FROM trash_move WHERE ino = ?1"
                       " ORDER BY number",
                       SQL_VALUES(ino), &rows);

    SQL_FOR_ROWS (rows, &rc) {
        Gabion__TrashMove *move = WIRE_ADD(reply, move, trash_move);

        if (move == nullptr) {
            return -ENOMEM;
        }
        move->ino = ino;
        move->parent = visibility_has(visibility, meta_sql_u64(rows, 0))
                           ? meta_sql_u64(rows, 0)
                           : 0;
        move->moved_ns = sqlite3_column_int64(rows, 1);
    }
    return rc;
}

static int list_place(struct meta_reader *reader,
                      struct query query,
                      ProtobufCBinaryData place,
                      Gabion__ReadTrashReply *reply)
{
    uint8_t last[TRASH_KEY_MAX];
    sqlite3_stmt *rows;
    int rc =
        place.len == sizeof(uint64_t) || trash_key_is_valid(&place)
            ? meta_sql_query(&reader->sql, entries_by_place, nullptr, 0, &rows)
            : -EINVAL;

    if (rc != 0) {
        return rc;
    }
    memset(last, UINT8_MAX, sizeof last);
    memcpy(last, place.data, place.len);
    meta_sql_bind_bytes(rows, 4, last,
                        trash_key_is_valid(&place) ? place.len : sizeof last);
    if (name_order_compare(&query.after.key, &place) < 0) {
        query.after = (Gabion__TrashEntry){ .key = place };
    }
    rc = list_page(reader, rows, &query, reply);
    (void)sqlite3_reset(rows);
    return rc;
}

static int list_places(struct meta_reader *reader,
                       const struct query *query,
                       Gabion__ReadTrashReply *reply)
{
    const Gabion__ReadTrashRequest *request = query->request;
    int64_t counts[2];
    int rc = request->n_place <= TRASH_PAGE_MAX
                 ? meta_sql_fetch(&reader->sql,
                                  "SELECT n, n_unindexed FROM trash_total",
                                  nullptr, 0, counts)
                 : -EINVAL;

    if (rc != 0 || counts[1] > 0) {
        return rc;
    }
    reply->is_selective = true;
    reply->total = query->visibility.is_confined ? 0 : (uint64_t)counts[0];
    for (size_t i = 0;
         rc == 0 && i < request->n_place && reply->n_entry < TRASH_PAGE_MAX;
         i++) {
        rc = list_place(reader, *query, request->place[i], reply);
    }
    return rc;
}

static int find_undo(struct meta_reader *reader,
                     uint64_t id,
                     Gabion__ReadTrashReply *reply)
{
    int64_t row[3];
    int rc = meta_sql_fetch(
        &reader->sql,
        "SELECT first_ns, last_ns, beside FROM trash_undo WHERE command = ?1",
        SQL_VALUES(id), row);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    reply->undo = malloc(sizeof *reply->undo);
    if (reply->undo == nullptr) {
        return -ENOMEM;
    }
    gabion__trash_undo__init(reply->undo);
    reply->undo->id = id;
    reply->undo->first_ns = row[0];
    reply->undo->last_ns = row[1];
    reply->undo->beside = (uint64_t)row[2];
    return 0;
}

static int list_rows(struct meta_reader *reader,
                     const struct query *query,
                     Gabion__ReadTrashReply *reply)
{
    sqlite3_stmt *rows;
    int rc = meta_sql_query(&reader->sql, query->text, nullptr, 0, &rows);

    if (rc != 0) {
        return rc;
    }
    rc = query->text == one_rule ? list_ancestors(reader, rows, query, reply)
                                 : list_page(reader, rows, query, reply);
    (void)sqlite3_reset(rows);
    return rc;
}

/* Another shard may have an entry in a directory that this one has yet to
 * create, for the same batch. Errors: -EINPROGRESS */
static int check_created(struct meta_reader *reader, uint64_t directory)
{
    int64_t n = 0;
    int rc = meta_sql_fetch(&reader->sql,
                            "SELECT count(*) FROM lock WHERE ino = ?1 AND NOT"
                            " EXISTS (SELECT 1 FROM inode WHERE ino = ?1)",
                            SQL_VALUES(directory), &n);

    return rc == 0 && n > 0 ? -EINPROGRESS : rc;
}

static int serve(struct meta_reader *reader,
                 struct query query,
                 Gabion__ReadTrashReply *reply)
{
    const Gabion__ReadTrashRequest *request = query.request;
    int rc;

    if (request->undo != 0) {
        return find_undo(reader, request->undo, reply);
    }
    if (request->n_place > 0) {
        return list_places(reader, &query, reply);
    }
    if (request->directory == 0) {
        query.text = request->lists_rules ? stored_rules : entries_by_inode;
        return list_rows(reader, &query, reply);
    }
    query.text = one_rule;
    query.after.ino = request->directory;
    rc = check_created(reader, request->directory);
    rc = rc != 0 ? rc : list_rows(reader, &query, reply);
    for (size_t i = 0; rc == 0 && i < reply->n_rule; i++) {
        rc = list_moves(reader, &query.visibility, reply->rule[i]->ino, reply);
    }
    return rc;
}

/* A reader_body. */
static int fill(struct meta_reader *reader,
                const void *query_ptr,
                void *reply_ptr)
{
    const struct query *query = query_ptr;
    Gabion__ReadTrashReply *reply = reply_ptr;
    Gabion__SlotState *state;
    int rc = meta_slots_read_state(&reader->sql, &state);

    if (rc != 0) {
        return rc;
    }
    reply->moved = state->moved;
    gabion__slot_state__free_unpacked(state, nullptr);
    return query->request != nullptr ? serve(reader, *query, reply)
                                     : list_rows(reader, query, reply);
}

static int run(struct meta_reader *reader,
               const struct query *query,
               Gabion__ReadTrashReply **ret_reply)
{
    return meta_reader_answer(reader, 0, (struct reader_steps){ fill, nullptr },
                              query, &gabion__read_trash_reply__descriptor,
                              ret_reply);
}

int trash_read(struct meta_reader *reader,
               const Gabion__ReadTrashRequest *request,
               Gabion__ReadTrashReply **ret_reply)
{
    return trash_read_visible(reader, request, &(struct visibility){ 0 },
                              ret_reply);
}

int trash_read_visible(struct meta_reader *reader,
                       const Gabion__ReadTrashRequest *request,
                       const struct visibility *visibility,
                       Gabion__ReadTrashReply **ret_reply)
{
    const struct query query = { .after = { .ino = request->after_ino,
                                            .key = request->after_key },
                                 .now_ms = INT64_MAX,
                                 .request = request,
                                 .visibility = *visibility };

    return run(reader, &query, ret_reply);
}

int trash_read_due(struct meta_reader *reader,
                   const Gabion__TrashEntry *after,
                   int64_t now_ms,
                   Gabion__ReadTrashReply **ret_reply)
{
    return run(reader,
               &(struct query){ entries_by_end, *after, .now_ms = now_ms },
               ret_reply);
}

int trash_read_stats(struct meta_reader *reader, Gabion__ShardStatsReply *stats)
{
    sqlite3_stmt *row =
        meta_reader_statement(reader, READ_TRASH_TOTAL, nullptr, 0);
    int rc = meta_sql_row(row);

    if (rc == 0) {
        stats->trash_entries = meta_sql_u64(row, 0);
        stats->trash_size = meta_sql_u64(row, 1);
        (void)sqlite3_reset(row);
    }
    return rc == -ENOENT ? -EBADMSG : rc;
}
