/* Reads for transactions over several shards. Errors of all: -EIO, -EBADMSG the
 * database failed; -ENOMEM. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"

/* Answer what another shard (or this one) asks: a peek or a status. What must
 * be linearizable, like every read. The caller frees `*ret_reply`. */
MUST_CHECK int meta_read_txn(struct meta_reader *reader,
                             const Gabion__TxnRequest *request,
                             Gabion__TxnReply **ret_reply);

/* A transaction that this shard coordinates. */
struct txn_record {
    uint64_t number;
    uint32_t state; /* as in TxnReply */
    uint64_t session;
    uint64_t sequence;
    Gabion__TxnBegin *parts; /* owned: its shards and `last` */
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
};

/* All there are: when the shard's leader is new, and now and then. The caller
 * closes `*ret_records`. */
MUST_CHECK int meta_read_txns(struct meta_reader *reader,
                              struct txn_records *ret_records);
void txn_records_close(struct txn_records *records);
