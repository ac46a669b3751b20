#include "storaged/meta/query/meta_read_slots.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "proto/wire.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/slots/slot_export.h"
#include "storaged/meta/slots/slot_tables.h"
#include "storaged/meta/snapshot/rows/history_report.h"
#include "storaged/meta/usage/rows/parents.h"

/* ------------------------------------------------------------------ chunks */

static int add_expired(void *chunk_ptr, uint64_t id, uint64_t)
{
    Gabion__SlotChunk *chunk = chunk_ptr;

    if (ARRAY_GROW(&chunk->expired, chunk->n_expired) != 0) {
        return -ENOMEM;
    }
    chunk->expired[chunk->n_expired++] = id;
    return 0;
}

static int add_history(struct meta_reader *reader, Gabion__SlotChunk *chunk)
{
    struct history_summary summary;
    int rc = meta_read_history_summary(reader, &summary);

    chunk->epoch = summary.epoch;
    return rc != 0 || summary.epoch == 0
               ? rc
               : history_report_list(&reader->sql, &chunk->snapshot,
                                     &chunk->n_snapshot);
}

static int add_feed(struct meta_reader *reader, Gabion__SlotChunk *chunk)
{
    struct meta_feed_state state;
    int rc = meta_feed_read_state(&reader->sql, &state);

    if (rc != 0 || state.epoch == 0) {
        return rc;
    }
    chunk->feed = wire_new(&gabion__change_feed__descriptor);
    if (chunk->feed == nullptr) {
        return -ENOMEM;
    }
    chunk->feed->epoch = state.epoch;
    chunk->feed->until_ms = state.until_ms;
    chunk->feed->size_max = state.size_max;
    chunk->feed->n_reuses = state.n_reuses;
    chunk->feed_offset = state.end;
    return 0;
}

/* Make the chunk the last one, unless a transaction may still change the
 * frozen slots. */
static int end_chunks(struct meta_reader *reader,
                      const struct slot_set *slots,
                      Gabion__SlotChunk *chunk)
{
    bool are_exact = false;
    int64_t n_locks = 0;
    int64_t next_sequence = 0;
    int rc = slot_tables_run(&reader->sql, "SELECT count(*) FROM lock WHERE",
                             slots, "", &n_locks);

    if (rc != 0 || n_locks > 0) {
        return rc;
    }
    rc = meta_sql_integer(&reader->sql, "SELECT next_sequence FROM counter",
                          &next_sequence);
    if (rc == 0) {
        rc = parents_are_exact(&reader->sql, &are_exact);
    }
    chunk->has_exact_parents = are_exact;
    chunk->is_last = true;
    chunk->has_trash = atomic_load(&reader->db->has_trash);
    chunk->next_sequence = (uint64_t)next_sequence;
    if (rc == 0) {
        rc = meta_read_sessions(reader, &chunk->session, &chunk->n_session);
    }
    if (rc == 0) {
        rc = add_history(reader, chunk);
    }
    if (rc == 0) {
        rc = add_feed(reader, chunk);
    }
    return rc != 0 ? rc : meta_read_expired(reader, add_expired, chunk);
}

static int fill_export(struct meta_reader *reader,
                       const void *request_ptr,
                       void *reply_ptr)
{
    const Gabion__SlotExport *request = request_ptr;
    Gabion__TxnReply *reply = reply_ptr;
    Gabion__SlotPhase phase;
    struct slot_set slots;
    int rc = meta_slots_read_state(&reader->sql, &reply->slot_state);

    if (rc != 0) {
        return rc;
    }
    phase = reply->slot_state->phase;
    if (request->cursor == nullptr ||
        phase < GABION__SLOT_PHASE__SLOTS_COPYING ||
        phase > GABION__SLOT_PHASE__SLOTS_FROZEN) {
        return 0;
    }
    slots = meta_slots_of(reply->slot_state->move);
    rc = slot_export_read(&reader->sql, &slots, request->cursor,
                          request->rows_max, &reply->chunk);
    return rc == 0 && phase == GABION__SLOT_PHASE__SLOTS_FROZEN &&
                   reply->chunk->backlog == 0
               ? end_chunks(reader, &slots, reply->chunk)
               : rc;
}

int meta_read_slot_export(struct meta_reader *reader,
                          const Gabion__SlotExport *request,
                          Gabion__TxnReply *reply)
{
    return meta_reader_run(reader, fill_export, nullptr, request, reply);
}

/* -------------------------------------------------------------- statistics */

/* The inodes that one request counts, on a thread that must not block long. */
constexpr unsigned COUNT_PORTION = 32768;

/* Find the first inode after the portion that begins at `from`, or 0. */
static int find_next_portion(struct meta_reader *reader,
                             uint64_t from,
                             uint64_t *ret_ino)
{
    int64_t ino = 0;
    int rc = meta_sql_fetch(&reader->sql,
                            "SELECT ino FROM inode WHERE ino >= ?1"
                            " ORDER BY ino LIMIT 1 OFFSET ?2",
                            SQL_VALUES(from, COUNT_PORTION), &ino);

    *ret_ino = (uint64_t)ino;
    return rc == -ENOENT ? 0 : rc;
}

static int count_inodes(struct meta_reader *reader,
                        uint64_t from,
                        Gabion__ShardStatsReply *reply)
{
    int rc =
        from != 0 ? find_next_portion(reader, from, &reply->count_next) : 0;
    uint64_t last = reply->count_next != 0 ? reply->count_next - 1 : INT64_MAX;

    if (rc != 0) {
        return rc;
    }
    reply->slot_inodes = calloc(METADATA_SLOTS, sizeof *reply->slot_inodes);
    if (reply->slot_inodes == nullptr) {
        return -ENOMEM;
    }
    reply->n_slot_inodes = METADATA_SLOTS;
    for (unsigned slot = ino_slot(from); rc == 0 && slot <= ino_slot(last);
         slot++) {
        int64_t n = 0;

        rc = meta_sql_fetch(
            &reader->sql,
            "SELECT count(*) FROM inode WHERE ino BETWEEN ?1 AND ?2",
            SQL_VALUES(MAX(from, ino_make(slot, 0)),
                       MIN(last, ino_make(slot + 1, 0) - 1)),
            &n);
        reply->slot_inodes[slot] = (uint64_t)n;
    }
    return rc;
}

int meta_read_slot_stats(struct meta_reader *reader,
                         const Gabion__ShardStatsRequest *request,
                         Gabion__ShardStatsReply *reply)
{
    Gabion__SlotState *state = nullptr;
    int rc = meta_slots_read_state(&reader->sql, &state);

    if (rc != 0) {
        return rc;
    }
    reply->moved = state->moved;
    if (state->phase != GABION__SLOT_PHASE__SLOTS_IDLE) {
        reply->moving = state->move->number;
    }
    gabion__slot_state__free_unpacked(state, nullptr);
    return request->by_slot
               ? count_inodes(reader, MIN(request->count_from, INT64_MAX),
                              reply)
               : 0;
}

/* ------------------------------------------------------------------ leases */

/* All but range leases, under which no op is deferred. */
#define SOLE_LEASES                                                        \
    "SELECT ino, lease FROM inode INDEXED BY inode_lease WHERE lease <> 0" \
    " AND lease <> -1"                                                     \
    " UNION ALL SELECT ino, session FROM file_lock WHERE kind = 2"

static int list_leases(struct meta_reader *reader,
                       const char *query,
                       meta_lease_found *found,
                       void *context)
{
    sqlite3_stmt *rows = nullptr;
    int rc = meta_sql_query(&reader->sql, query, nullptr, 0, &rows);

    SQL_FOR_ROWS (rows, &rc) {
        found(context,
              &(struct meta_lease_conflict){ .ino = meta_sql_u64(rows, 0),
                                             .holder = meta_sql_u64(rows, 1) });
    }
    return rc;
}

int meta_read_leases(struct meta_reader *reader,
                     meta_lease_found *found,
                     void *context)
{
    return list_leases(
        reader,
        SOLE_LEASES " UNION ALL SELECT ino, min(session)"
                    " FROM file_lock WHERE kind = -1 GROUP BY ino LIMIT 4096",
        found, context);
}

int meta_read_lease_holders(struct meta_reader *reader,
                            meta_lease_found *found,
                            void *context)
{
    return list_leases(
        reader, "SELECT min(ino), lease FROM (" SOLE_LEASES ") GROUP BY lease",
        found, context);
}

int meta_read_range_holders(struct meta_reader *reader,
                            meta_lease_found *found,
                            void *context)
{
    return list_leases(reader,
                       "SELECT min(ino), session FROM file_lock"
                       " WHERE kind = -1 GROUP BY session",
                       found, context);
}
