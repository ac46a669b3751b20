/* Omit the enumerator with which protobuf-c pads each enum, so that a switch
 * can list all others. */
#define PROTOBUF_C__FORCE_ENUM_TO_BE_INT_SIZE(name)

#include "cluster/meta/op.h"

#include <assert.h>
#include <errno.h>
#include <sys/stat.h>

#include "cluster/meta/op_table.h"
#include "common/feature.h"
#include "common/op_flags.h"

static_assert(sizeof(Gabion__Op__BodyCase) == sizeof(int), "needs no padding");

/* This function does not compile if an op of the schema has no row. */
#pragma GCC diagnostic error "-Wswitch"
static unsigned traits_of(const Gabion__Op *op)
{
    switch (op->body_case) {
        OP_ROWS(OP_CASE_TRAITS)
    case GABION__OP__BODY__NOT_SET:
        break;
    }
    return 0;
}

bool op_has(const Gabion__Op *op, unsigned traits)
{
    unsigned implied = op_permission(op) != OP_FOR_NODES ? OP_BY_CLIENT : 0;

    return ((traits_of(op) | implied) & traits) != 0;
}

bool op_is_of_peer(const Gabion__Op *op)
{
    return op_has(op, OP_BY_PEER) && (op->session == 0 || op_has(op, OP_TXN));
}

enum op_permission op_permission(const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_CLIENT_ROWS, PERMISSION, OP_FOR_NODES);
}

uint64_t op_home(const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_CLIENT_ROWS, HOME, 0);
}

size_t op_n_inodes(const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_CLIENT_ROWS, N_INODES, 0);
}

uint64_t op_inode(const Gabion__Op *op, size_t i)
{
    assert(i < op_n_inodes(op));
    OP_RETURN_CELL(OP_CLIENT_ROWS, INODE, 0);
}

const ProtobufCBinaryData *op_entry_name(const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_NAME_ROWS, NAME, nullptr);
}

uint64_t op_other_inode(const Gabion__Op *op)
{
    OP_RETURN_CELL(OP_NAME_ROWS, OTHER, 0);
}

static enum op_repeat harmless_if(bool condition)
{
    return condition ? REPEAT_HARMLESS : REPEAT_HARMS;
}

static enum op_repeat repeat_of_publish(const Gabion__Publish *op)
{
    return op->source == GABION__PUBLISH_SOURCE__PUBLISH_DRAFT
               ? REPEAT_RECOGNIZED
               : harmless_if(op->condition != nullptr &&
                             op->condition->ino != 0);
}

static enum op_repeat repeat_of_remove(const Gabion__Remove *op)
{
    return harmless_if(op->condition != nullptr &&
                       op->condition->kind !=
                           GABION__CONDITION_KIND__CONDITION_ANY);
}

struct op_replay op_replay(const Gabion__Op *op)
{
    const struct op_replay never = { REPEAT_HARMS, EXCUSE_NONE, true, 0 };

    OP_RETURN_CELL(OP_CLIENT_ROWS, REPLAY, never);
}

uint64_t op_required_version(const Gabion__Op *op)
{
    if (op->body_case == GABION__OP__BODY_LINK) {
        return op->link->draft_version;
    }
    return op->body_case == GABION__OP__BODY_RENAME ? op->rename->data_version
                                                    : 0;
}

uint32_t op_cross_shard_level(const Gabion__Op *op)
{
    assert(op->cross_shard != nullptr);
    return op->cross_shard->takes_lease || op_required_version(op) != 0 ||
                   op->body_case == GABION__OP__BODY_CREATE ||
                   op->body_case == GABION__OP__BODY_SET_ATTR
               ? FEATURE_LEVEL_FULL_BATCHES
               : 0;
}
