/* Reads for cross-shard transactions. Errors of all functions: -EIO, -EBADMSG
 * the database failed; -ENOMEM. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

/* Serve a peek or a status query from this or another shard. Unless it is a
 * hint, it must be linearizable. The caller frees `*ret_reply`. */
MUST_CHECK int meta_read_txn(struct meta_reader *reader,
                             const Gabion__TxnRequest *request,
                             Gabion__TxnReply **ret_reply);

/* A transaction that this shard coordinates. */
struct txn_record {
    uint64_t number;
    uint32_t state; /* as in TxnReply */
    uint64_t session;
    uint64_t sequence;
    Gabion__TxnBegin *parts; /* owned: its shards, `last` and `n_ops` */
};

/* A part that has been prepared here for another shard. */
struct txn_intent {
    uint32_t coordinator;
    uint32_t part;
    uint64_t number;
};

struct txn_records {
    struct txn_record *txns; /* owned, ascending */
    size_t n_txns;
    struct txn_intent *intents; /* owned, ascending */
    size_t n_intents;
    bool is_moving; /* the shard is busy with a move of slots */
};

/* List all transactions and intents. A new leader calls this at once, and then
 * periodically. The caller closes `*ret_records`. */
MUST_CHECK int meta_read_txns(struct meta_reader *reader,
                              struct txn_records *ret_records);
void txn_records_close(struct txn_records *records);
