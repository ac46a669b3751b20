#include "storaged/meta/query/meta_read_txn.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/array.h"
#include "storaged/meta/query/meta_read_internal.h"
#include "storaged/meta/query/meta_read_slots.h"

/* ----------------------------------------------------------------- replies */

static int see_entry(struct meta_reader *reader,
                     const Gabion__TxnPeek *peek,
                     Gabion__TxnSeen *seen)
{
    struct meta_inode entry;
    int rc = meta_reader_entry(reader, peek->ino, &peek->name, &entry);

    if (rc == 0) {
        seen->entry_ino = entry.ino;
        seen->entry_type = entry.mode;
    }
    return rc == -ENOENT ? 0 : rc;
}

static int fill_seen(struct meta_reader *reader,
                     const void *request_ptr,
                     void *reply_ptr)
{
    const Gabion__TxnPeek *peek = request_ptr;
    Gabion__TxnReply *reply = reply_ptr;
    struct meta_inode inode;
    int rc;

    reply->seen = malloc(sizeof *reply->seen);
    if (reply->seen == nullptr) {
        return -ENOMEM;
    }
    gabion__txn_seen__init(reply->seen);
    rc = meta_reader_inode(reader, peek->ino, &inode);
    if (rc == -ENOENT) {
        return 0;
    }
    if (rc == 0 && peek->name.len > 0) {
        rc = meta_reader_check_lease(reader, &inode, peek->session);
    }
    if (rc == 0) {
        reply->seen->attr = meta_inode_attr(&inode);
        rc = reply->seen->attr != nullptr ? 0 : -ENOMEM;
    }
    return rc == 0 && peek->name.len > 0 ? see_entry(reader, peek, reply->seen)
                                         : rc;
}

static int check_seen(struct meta_reader *reader,
                      const void *request_ptr,
                      void *)
{
    const Gabion__TxnPeek *peek = request_ptr;

    int rc;

    rc = meta_reader_check(reader, READ_LOCK_INODE, peek->ino, nullptr);
    return rc == 0 && peek->name.len > 0
               ? meta_reader_check(reader, READ_LOCK_NAME, peek->ino,
                                   &peek->name)
               : rc;
}

static int read_state(struct meta_reader *reader,
                      uint64_t number,
                      Gabion__TxnReply *reply)
{
    struct txn_records records;
    int rc = meta_read_txns(reader, &records);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < records.n_txns; i++) {
        if (records.txns[i].number == number) {
            reply->state = records.txns[i].state;
            reply->n_ops = records.txns[i].parts->n_ops;
        }
    }
    txn_records_close(&records);
    return 0;
}

int meta_read_txn(struct meta_reader *reader,
                  const Gabion__TxnRequest *request,
                  Gabion__TxnReply **ret_reply)
{
    Gabion__TxnReply *reply = malloc(sizeof *reply);
    int rc;

    if (reply == nullptr) {
        return -ENOMEM;
    }
    gabion__txn_reply__init(reply);
    switch (request->body_case) {
    case GABION__TXN_REQUEST__BODY_PEEK:
        rc = meta_reader_run(reader, fill_seen, check_seen, request->peek,
                             reply);
        break;
    case GABION__TXN_REQUEST__BODY_STATUS:
        rc = read_state(reader, request->status->number, reply);
        break;
    case GABION__TXN_REQUEST__BODY_SLOT_EXPORT:
        rc = meta_read_slot_export(reader, request->slot_export, reply);
        break;
    default:
        rc = -EINVAL;
    }
    if (rc == -ERR_SLOT_MOVED) {
        rc = -EINPROGRESS; /* until the coordinator has a newer map */
    }
    if (rc == -EINPROGRESS || rc == -EINVAL) {
        reply->error = -rc;
        rc = 0;
    }
    if (rc != 0) {
        gabion__txn_reply__free_unpacked(reply, nullptr);
        return rc;
    }
    *ret_reply = reply;
    return 0;
}

/* ------------------------------------------------------------------ records */

static int add_txn(struct txn_records *records, sqlite3_stmt *row)
{
    struct txn_record *txn;

    if (ARRAY_GROW(&records->txns, records->n_txns) != 0) {
        return -ENOMEM;
    }
    txn = &records->txns[records->n_txns++];
    *txn = (struct txn_record){
        .number = meta_sql_u64(row, 0),
        .state = (uint32_t)sqlite3_column_int64(row, 1),
        .session = meta_sql_u64(row, 2),
        .sequence = meta_sql_u64(row, 3),
        .parts = gabion__txn_begin__unpack(nullptr,
                                           (size_t)sqlite3_column_bytes(row, 4),
                                           sqlite3_column_blob(row, 4)),
    };
    return txn->parts != nullptr ? 0 : -EBADMSG;
}

static int add_intent(struct txn_records *records, sqlite3_stmt *row)
{
    if (ARRAY_GROW(&records->intents, records->n_intents) != 0) {
        return -ENOMEM;
    }
    records->intents[records->n_intents++] = (struct txn_intent){
        .coordinator = (uint32_t)sqlite3_column_int64(row, 0),
        .part = (uint32_t)sqlite3_column_int64(row, 2),
        .number = meta_sql_u64(row, 1),
    };
    return 0;
}

static int read_rows(sqlite3_stmt *rows,
                     int (*add)(struct txn_records *records, sqlite3_stmt *row),
                     struct txn_records *records)
{
    int rc = 0;

    SQL_FOR_ROWS (rows, &rc) {
        rc = add(records, rows);
    }
    return rc;
}

int meta_read_txns(struct meta_reader *reader, struct txn_records *ret_records)
{
    sqlite3_stmt *intents = meta_reader_statement(
        reader, READ_INTENTS, SQL_VALUES(reader->db->id.shard));
    int rc;

    *ret_records =
        (struct txn_records){ .is_moving = meta_slots_is_moving(reader->db) };
    rc = read_rows(meta_reader_statement(reader, READ_TXNS, nullptr, 0),
                   add_txn, ret_records);
    if (rc == 0) {
        rc = read_rows(intents, add_intent, ret_records);
    }
    if (rc != 0) {
        txn_records_close(ret_records);
    }
    return rc;
}

void txn_records_close(struct txn_records *records)
{
    for (size_t i = 0; i < records->n_txns; i++) {
        gabion__txn_begin__free_unpacked(records->txns[i].parts, nullptr);
    }
    free(records->txns);
    free(records->intents);
    *records = (struct txn_records){ 0 };
}
