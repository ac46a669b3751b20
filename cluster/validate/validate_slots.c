/* The ops that move slots between shards, and that change their history. */
#include <inttypes.h>
#include <string.h>

#include "cluster/map/slot_set.h"
#include "cluster/validate/validate_internal.h"
#include "common/object_id.h"

constexpr uint64_t EPOCH_MAX = UINT64_C(1) << 48;

/* The number must be between `low` and `high`, which are excluded. */
static int validate_snapshot(const Gabion__ShardSnapshot *snapshot,
                             uint64_t low,
                             uint64_t high,
                             struct errmsg *msg)
{
    int rc = REQUIRE(snapshot->number > low && snapshot->number < high, msg,
                     "snapshot number %" PRIu64 " is out of range",
                     snapshot->number);

    for (size_t i = 0; rc == 0 && i < snapshot->n_realm; i++) {
        rc = REQUIRE(snapshot->realm[i] < OBJECT_REALMS_MAX, msg,
                     "realm %" PRIu32 " is out of range", snapshot->realm[i]);
    }
    return rc;
}

int validate_change_history(const Gabion__ChangeHistory *op, struct errmsg *msg)
{
    if (op->snapshot != nullptr) {
        return validate_snapshot(op->snapshot, 0, EPOCH_MAX, msg);
    }
    return REQUIRE(op->action == GABION__HISTORY_ACTION__HISTORY_PRUNE, msg,
                   "the snapshot is missing");
}

static int validate_transfer(const Gabion__SlotTransfer *move,
                             struct errmsg *msg)
{
    struct slot_set slots;

    if (move == nullptr || move->slots.len != sizeof slots) {
        return INVALID(msg, "a move needs a set of %u slots", METADATA_SLOTS);
    }
    if (move->number == 0 || move->from >= SHARDS_MAX ||
        move->to >= SHARDS_MAX || move->from == move->to) {
        return INVALID(msg,
                       "invalid move %" PRIu64 " from shard %" PRIu32
                       " to shard %" PRIu32,
                       move->number, move->from, move->to);
    }
    memcpy(&slots, move->slots.data, sizeof slots);
    return REQUIRE(!slot_set_has(&slots, 0) &&
                       slot_set_next(&slots, 0) < METADATA_SLOTS,
                   msg, "a move needs slots, and slot 0 cannot move");
}

static size_t count_letter(const char *text, char letter)
{
    size_t n = 0;

    for (; *text != '\0'; text++) {
        n += *text == letter;
    }
    return n;
}

static int validate_row(const Gabion__SlotRow *row, struct errmsg *msg)
{
    return REQUIRE(row->types[0] == 'i' &&
                       count_letter(row->types, 'i') == row->n_integer &&
                       count_letter(row->types, 'b') == row->n_blob &&
                       row->integer[0] > 0,
                   msg, "a row does not have the columns that it specifies");
}

static int validate_chunk(const Gabion__SlotChunk *chunk, struct errmsg *msg)
{
    int rc = REQUIRE(
        chunk->next != nullptr && chunk->n_loan == chunk->n_object &&
            chunk->n_object <= LOAN_OBJECTS_MAX &&
            chunk->next_sequence <= INT64_MAX && chunk->epoch <= EPOCH_MAX,
        msg, "a chunk needs a cursor, and one loan per object");

    if (rc == 0 && chunk->next->after != nullptr) {
        rc = validate_row(chunk->next->after, msg);
    }
    for (size_t i = 0; rc == 0 && i < chunk->n_row; i++) {
        rc = validate_row(chunk->row[i], msg);
    }
    for (size_t i = 0; rc == 0 && i < chunk->n_snapshot; i++) {
        rc = validate_snapshot(chunk->snapshot[i],
                               i > 0 ? chunk->snapshot[i - 1]->number : 0,
                               chunk->epoch, msg);
    }
    for (size_t i = 0; rc == 0 && i < chunk->n_object; i++) {
        rc = validate_object_ids(&chunk->object[i]->id, 1, msg);
    }
    return rc;
}

int validate_move_slots(const Gabion__MoveSlots *op, struct errmsg *msg)
{
    int rc = validate_transfer(op->move, msg);

    if (rc == 0) {
        rc =
            REQUIRE((unsigned)op->action <= GABION__SLOT_ACTION__SLOTS_ACTIVATE,
                    msg, "unknown step %d of a move", (int)op->action);
    }
    if (rc == 0 && op->action == GABION__SLOT_ACTION__SLOTS_PURGE) {
        rc = REQUIRE(op->rows_max >= 1 && op->rows_max <= LOAN_OBJECTS_MAX, msg,
                     "row count %" PRIu32 " is not in 1..%u", op->rows_max,
                     LOAN_OBJECTS_MAX);
    }
    return rc == 0 && op->chunk != nullptr ? validate_chunk(op->chunk, msg)
                                           : rc;
}
