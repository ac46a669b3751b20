#include "tests/lib/slot_mover.h"

#include <check.h>

#include "proto/wire.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/shard/meta_reply.h"

struct meta_fixture shards[N_SHARDS];
struct slot_mover mover;

static void host_call(void *,
                      uint64_t tag,
                      uint32_t,
                      const Gabion__TxnRequest *request)
{
    ck_assert_ptr_null(mover.request);
    mover.request = wire_clone(&request->base);
    mover.tag = tag;
}

static int host_list(void *, struct txn_records *ret_records)
{
    return meta_read_txns(shards[mover.from].reader, ret_records);
}

static bool host_find_move(void *, struct txn_move *ret_move)
{
    *ret_move = mover.move;
    return true;
}

void stop_mover(void)
{
    txn_coordinator_free(mover.coordinator);
    gabion__txn_request__free_unpacked(mover.request, nullptr);
    mover.coordinator = nullptr;
    mover.request = nullptr;
}

void start_mover(void)
{
    static const struct txn_host host = { .call = host_call,
                                          .list = host_list,
                                          .find_move = host_find_move,
                                          .move_rows_max = ROWS_MAX };

    stop_mover();
    ck_assert_int_eq(
        txn_coordinator_new(mover.from, &host, nullptr, &mover.coordinator), 0);
    txn_coordinator_lead(mover.coordinator, mover.now_ms);
}

void begin_move(uint32_t from, uint32_t to)
{
    mover.move = (struct txn_move){ .number = mover.move.number + 1, .to = to };
    slot_set_add(&mover.move.slots, SLOT);
    mover.from = from;
    start_mover();
}

void serve_call(bool replies)
{
    Gabion__TxnReply applied;
    Gabion__TxnReply *read = nullptr;
    Gabion__TxnRequest *request;
    struct meta_fixture *f;

    while (mover.request == nullptr) {
        mover.now_ms = txn_coordinator_due(mover.coordinator);
        txn_coordinator_tick(mover.coordinator, mover.now_ms);
    }
    gabion__txn_reply__init(&applied);
    request = mover.request;
    mover.request = nullptr;
    f = &shards[request->shard];
    if (request->body_case == GABION__TXN_REQUEST__BODY_OP) {
        ck_assert_int_eq(validate_txn_request(request, nullptr), 0);
        (void)meta_fixture_apply(f, request->op);
        applied.result = f->results.results[0];
    } else {
        ck_assert_int_eq(meta_read_txn(f->reader, request, &read), 0);
        /* The locks of a file stay together. */
        ck_assert(read->chunk == nullptr || read->chunk->n_row <= ROWS_MAX + 4);
    }
    if (replies) {
        txn_coordinator_reply(mover.coordinator, mover.now_ms, mover.tag, 0,
                              read != nullptr ? read : &applied);
    } else {
        meta_fixture_reopen(f);
        start_mover();
    }
    gabion__txn_reply__free_unpacked(read, nullptr);
    gabion__txn_request__free_unpacked(request, nullptr);
}

bool is_in(uint32_t shard, Gabion__SlotPhase phase)
{
    const struct meta_db *db = shards[shard].db;

    return db->move_phase == phase &&
           (phase != PHASE(IDLE) || db->moved == mover.move.number);
}

void run_until(uint32_t shard, Gabion__SlotPhase phase)
{
    for (unsigned i = 0; !is_in(shard, phase); i++) {
        ck_assert_uint_lt(i, CALLS_MAX);
        serve_call(true);
    }
}

void move(uint32_t from, uint32_t to)
{
    begin_move(from, to);
    run_until(from, PHASE(IDLE));
}
