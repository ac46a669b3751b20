#include "storaged/meta/usage/usage_read.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/usage/usage_client.h"
#include "common/mix64.h"
#include "proto/wire.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/usage/rows/usage_shares.h"

constexpr unsigned ANCESTORS_MAX = 64;

/* Entries that are scanned for one page of subdirectories. */
constexpr unsigned SCAN_MAX = 32768;

static int run_query(struct meta_reader *reader,
                     const void *query,
                     void *argument)
{
    struct usage_view view = { reader, { .connection = &reader->sql } };
    int rc = (*(usage_query *const *)query)(&view, argument);

    usage_sql_close(&view.sql);
    return rc;
}

int usage_read(struct meta_reader *reader, usage_query *query, void *argument)
{
    return meta_reader_run(reader, run_query, nullptr, &query, argument);
}

int usage_read_shard(struct shard *shard, usage_query *query, void *argument)
{
    return SHARD_QUERY(shard, usage_read, query, argument);
}

int usage_read_position(struct usage_view *view,
                        struct usage_position *ret_position)
{
    Gabion__SlotState *state = nullptr;
    int64_t counters[2];
    int rc =
        usage_sql_get(&view->sql, USAGE_COUNTERS, USAGE_VALUES(0), 2, counters);

    if (rc == 0) {
        rc = meta_slots_read_state(&view->reader->sql, &state);
    }
    if (rc != 0) {
        return rc;
    }
    *ret_position = (struct usage_position){
        .era = usage_era((uint64_t)counters[1], state->moved),
        .applied = (uint64_t)counters[0],
        .moved = state->moved,
        .is_moving = state->phase != GABION__SLOT_PHASE__SLOTS_IDLE,
    };
    gabion__slot_state__free_unpacked(state, nullptr);
    return 0;
}

/* The rows of a frozen slot are still complete. */
static int check_slot(const struct usage_view *view, uint64_t ino)
{
    return meta_reader_owns(view->reader, ino) ||
                   meta_slots_state(&view->reader->slots, ino) ==
                       META_SLOT_FROZEN
               ? 0
               : -ERR_SLOT_MOVED;
}

/* ------------------------------------------------------------------ totals */

static int add_owner(Gabion__DirectoryUsage *usage, sqlite3_stmt *row)
{
    Gabion__OwnerUsage *owner = WIRE_ADD(usage, owner, owner_usage);

    if (owner == nullptr) {
        return -ENOMEM;
    }
    owner->uid = (uint32_t)(meta_sql_u64(row, 0) >> 32);
    owner->gid = (uint32_t)meta_sql_u64(row, 0);
    owner->bytes = meta_sql_u64(row, 1);
    owner->files = meta_sql_u64(row, 2);
    return 0;
}

static int add_total(struct usage_view *view,
                     uint64_t ino,
                     bool by_owner,
                     Gabion__UsageReply *reply)
{
    Gabion__DirectoryUsage *usage = WIRE_ADD(reply, directory, directory_usage);
    sqlite3_stmt *rows = nullptr;
    int rc = usage != nullptr ? check_slot(view, ino) : -ENOMEM;

    if (rc != 0) {
        return rc;
    }
    usage->ino = ino;
    rc = usage_sql_bind(&view->sql, USAGE_TOTALS, USAGE_VALUES((int64_t)ino),
                        &rows);
    SQL_FOR_ROWS (rows, &rc) {
        usage->bytes += meta_sql_u64(rows, 1);
        usage->files += meta_sql_u64(rows, 2);
        rc = by_owner ? add_owner(usage, rows) : 0;
    }
    return rc;
}

static int add_child(Gabion__UsageReply *reply, sqlite3_stmt *entry)
{
    Gabion__DirectoryUsage *child = WIRE_ADD(reply, child, directory_usage);

    if (child == nullptr) {
        return -ENOMEM;
    }
    child->ino = meta_sql_u64(entry, 1);
    return meta_reader_copy_bytes(&child->name, entry, 3);
}

static int add_children(struct usage_view *view,
                        const Gabion__UsageRequest *request,
                        Gabion__UsageReply *reply)
{
    const struct usage_values start = { { (int64_t)request->parent },
                                        &request->after };
    sqlite3_stmt *rows = nullptr;
    size_t n_scanned = 0;
    int rc = check_slot(view, request->parent);

    if (rc == 0) {
        rc = usage_sql_bind(&view->sql, USAGE_ENTRIES, &start, &rows);
    }
    SQL_FOR_ROWS (rows, &rc) {
        if (meta_sql_u64(rows, 0) != request->parent) {
            break;
        }
        rc = S_ISDIR(meta_sql_u64(rows, 2)) ? add_child(reply, rows) : 0;
        if (rc == 0 && (++n_scanned == SCAN_MAX ||
                        reply->n_child == USAGE_DIRECTORIES_MAX)) {
            return meta_reader_copy_bytes(&reply->next, rows, 3);
        }
    }
    return rc;
}

/* Errors: -EINPROGRESS a step changes a name of its inode without stating it */
static int check_intent(sqlite3_stmt *row)
{
    Gabion__TxnPrepare *prepare = gabion__txn_prepare__unpack(
        nullptr, (size_t)sqlite3_column_bytes(row, 0),
        sqlite3_column_blob(row, 0));
    int rc = prepare != nullptr ? 0 : -ENOMEM;

    for (size_t i = 0; rc == 0 && i < prepare->n_step; i++) {
        const Gabion__TxnStep *step = prepare->step[i];

        if ((step->kind == TXN_STEP_LINK || step->kind == TXN_STEP_DROP ||
             step->kind == TXN_STEP_MOVE) &&
            step->gained_parent == 0 && step->lost_parent == 0) {
            rc = -EINPROGRESS;
        }
    }
    gabion__txn_prepare__free_unpacked(prepare, nullptr);
    return rc;
}

static int read_stage(struct usage_view *view, Gabion__UsageStage *ret_stage)
{
    sqlite3_stmt *rows = nullptr;
    int64_t parent = 0;
    int rc =
        usage_sql_get(&view->sql, USAGE_PASS_GET, USAGE_VALUES(0), 1, &parent);

    if (rc != 0 || parent == NAME_PASS_END) {
        *ret_stage = rc != 0 ? GABION__USAGE_STAGE__STAGE_COMPLETE
                             : GABION__USAGE_STAGE__STAGE_PASSED;
        return rc == -ENOENT ? 0 : rc;
    }
    rc = usage_sql_bind(&view->sql, USAGE_INTENTS, USAGE_VALUES(0), &rows);
    SQL_FOR_ROWS (rows, &rc) {
        rc = check_intent(rows);
    }
    *ret_stage = rc == -EINPROGRESS ? GABION__USAGE_STAGE__STAGE_WAITING
                                    : GABION__USAGE_STAGE__STAGE_PASSING;
    return rc == -EINPROGRESS ? 0 : rc;
}

static int audit(struct usage_view *view, Gabion__UsageReply *reply)
{
    struct usage_position position = { 0 };
    sqlite3_stmt *rows = nullptr;
    int64_t is_recovering = 0;
    int rc = usage_sql_get(&view->sql, USAGE_SHARE_DIRTY,
                           USAGE_VALUES(INT64_MAX), 0, nullptr);

    if (rc != -ENOENT) {
        return rc;
    }
    rc = usage_read_position(view, &position);
    if (rc == 0) {
        rc = usage_sql_get(&view->sql, USAGE_RECOVERY_GET, USAGE_VALUES(0), 1,
                           &is_recovering);
    }
    if (rc != 0 || position.is_moving || is_recovering != 0) {
        return rc;
    }
    reply->applied = position.applied;
    rc = usage_sql_bind(&view->sql, USAGE_AUDIT, USAGE_VALUES(0), &rows);
    SQL_FOR_ROWS (rows, &rc) {
        uint64_t hash = 0;

        for (int i = 1; i < sqlite3_column_count(rows); i++) {
            hash = mix64(hash + meta_sql_u64(rows, i));
        }
        reply->balance += meta_sql_u64(rows, 0) * hash;
    }
    return rc;
}

static int read_era(struct usage_view *view,
                    const Gabion__UsageRequest *request,
                    uint64_t *ret_era)
{
    uint8_t is_wanted[METADATA_SLOTS] = { 0 };
    const ProtobufCBinaryData slots = { sizeof is_wanted, is_wanted };
    int64_t era = 0;
    int rc;

    for (size_t i = 0; i < request->n_slot; i++) {
        if (request->slot[i] >= METADATA_SLOTS) {
            return -EINVAL;
        }
        is_wanted[request->slot[i]] = 1;
    }
    rc = usage_sql_get(&view->sql, USAGE_IN_ERA,
                       &(struct usage_values){ .bytes = &slots }, 1, &era);
    *ret_era = (uint64_t)era;
    return rc;
}

int usage_read_totals(struct usage_view *view, void *argument)
{
    const struct usage_exchange *exchange = argument;
    const Gabion__UsageRequest *request = exchange->request;
    Gabion__UsageReply *reply = exchange->reply;
    int rc =
        request->n_directory <= (request->by_owner ? 1 : USAGE_DIRECTORIES_MAX)
            ? read_stage(view, &reply->stage)
            : -EINVAL;

    for (size_t i = 0; rc == 0 && i < request->n_directory; i++) {
        rc = add_total(view, request->directory[i], request->by_owner, reply);
    }
    if (rc == 0 && request->parent != 0) {
        rc = add_children(view, request, reply);
    }
    if (rc == 0 && request->n_slot > 0) {
        rc = read_era(view, request, &reply->era);
    }
    return rc == 0 && request->audits ? audit(view, reply) : rc;
}

/* ------------------------------------------------------------------ quotas */

int usage_read_ancestors(struct usage_view *view, void *argument)
{
    const struct usage_exchange *exchange = argument;
    const Gabion__AncestorsRequest *request = exchange->request;
    Gabion__AncestorsReply *reply = exchange->reply;
    uint64_t ino = request->ino;

    if (!meta_reader_owns(view->reader, ino)) {
        return -ERR_SLOT_MOVED;
    }
    reply->ino = calloc(ANCESTORS_MAX, sizeof *reply->ino);
    if (reply->ino == nullptr) {
        return -ENOMEM;
    }
    while (ino != META_ROOT_INO && meta_reader_owns(view->reader, ino) &&
           reply->n_ino < ANCESTORS_MAX) {
        struct meta_inode inode;
        int rc = meta_reader_inode(view->reader, ino, &inode);

        if (rc != 0 || inode.nlink == 0 ||
            (!meta_inode_is_directory(&inode) &&
             (inode.flags & META_INODE_COUNTED) == 0)) {
            return rc == -ENOENT ? 0 : rc;
        }
        ino = reply->ino[reply->n_ino++] = meta_inode_place(&inode);
    }
    return 0;
}

int usage_read_quotas(struct usage_view *view, void *argument)
{
    const struct usage_exchange *exchange = argument;
    Gabion__ListQuotasReply *reply = exchange->reply;
    sqlite3_stmt *rows = nullptr;
    int rc =
        usage_sql_bind(&view->sql, USAGE_QUOTA_ALL, USAGE_VALUES(0), &rows);

    SQL_FOR_ROWS (rows, &rc) {
        Gabion__Quota *quota = WIRE_ADD(reply, quota, quota);

        if (quota == nullptr) {
            return -ENOMEM;
        }
        quota->kind = (Gabion__QuotaKind)meta_sql_u64(rows, 0);
        quota->id = meta_sql_u64(rows, 1);
        quota->bytes_max = meta_sql_u64(rows, 2);
        quota->files_max = meta_sql_u64(rows, 3);
        rc = meta_reader_copy_bytes(&quota->path, rows, 4);
    }
    return rc;
}
