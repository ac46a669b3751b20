/* Omit the enumerator with which protobuf-c pads each enum, so that a switch
 * can list all others. */
#define PROTOBUF_C__FORCE_ENUM_TO_BE_INT_SIZE(name)

#include "cluster/meta/op.h"

#include <assert.h>

#include "cluster/meta/op_table.h"

_Static_assert(sizeof(Gabion__Op__BodyCase) == sizeof(int), "needs no padding");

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
