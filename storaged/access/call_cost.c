#include "storaged/access/call_cost.h"

#include <stddef.h>

#include "cluster/meta/op.h"
#include "proto/block.pb-c.h"
#include "proto/feed.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "proto/reclaim.pb-c.h"
#include "proto/services.pb-c.h"
#include "proto/snapshot.pb-c.h"
#include "proto/space.pb-c.h"
#include "proto/usage.pb-c.h"

/* A request to verify a block has no length, so it costs a typical one. */
constexpr unsigned VERIFY_BYTES = 256u << 10;

/* Count the bytes of inline data, which is stored in the shard. */
static uint64_t count_inline(const Gabion__CommitWrites *writes)
{
    uint64_t n = 0;

    for (size_t i = 0; i < writes->n_file; i++) {
        const Gabion__FileWrite *file = writes->file[i];

        for (size_t j = 0; j < file->n_extent; j++) {
            n += file->extent[j]->data.len;
        }
    }
    return n;
}

static struct call_cost cost_of_submit(const Gabion__SubmitRequest *request)
{
    struct call_cost cost = { .kind = CALL_METADATA };

    for (size_t i = 0; i < request->n_op; i++) {
        const Gabion__Op *op = request->op[i];

        if (op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
            cost.ops += op->commit_writes->n_file;
            cost.bytes += count_inline(op->commit_writes);
        } else if (op->body_case == GABION__OP__BODY_PUBLISH &&
                   op->publish->content != nullptr) {
            cost.ops++;
            cost.bytes += count_inline(op->publish->content);
        } else {
            cost.ops += !op_has(op, OP_UNMETERED);
        }
    }
    return cost;
}

static struct call_cost cost_of_get(const Gabion__GetBlockRequest *request)
{
    uint64_t bytes = request->length;

    for (size_t i = 0; i < request->n_more; i++) {
        bytes += request->more[i]->length;
    }
    return (struct call_cost){ CALL_READ, 1 + request->n_more, bytes };
}

static struct call_cost cost_of_verify(const void *)
{
    return (struct call_cost){ CALL_READ, 1, VERIFY_BYTES };
}

static struct call_cost cost_of_layout(const Gabion__GetLayoutRequest *request)
{
    return (struct call_cost){ CALL_METADATA, 1 + request->n_also, 0 };
}

static struct call_cost cost_of_inspect(const Gabion__InspectRequest *request)
{
    return (struct call_cost){ CALL_METADATA, request->n_query, 0 };
}

static struct call_cost one_write(const void *)
{
    return (struct call_cost){ CALL_WRITE, 1, 0 };
}

static struct call_cost one_query(const void *)
{
    return (struct call_cost){ CALL_METADATA, 1, 0 };
}

static struct call_cost no_cost(const void *)
{
    return (struct call_cost){ .ops = 0 };
}

static struct call_cost cost_of_message(const struct rpc_method *method,
                                        const ProtobufCMessage *request)
{
#define COST(name, confine, cost) \
    case name##_ID:               \
        return cost((const name##_REQUEST *)request);

    switch (method->id) {
        RPCS_FOR_MOUNTS(COST)
    default:
        return one_query(request);
    }
}

struct call_cost call_cost_of(const struct rpc_method *method,
                              const ProtobufCMessage *request,
                              uint64_t payload_size,
                              uint32_t k)
{
    struct call_cost cost = cost_of_message(method, request);

    if (cost.kind != CALL_METADATA) {
        cost.bytes = (cost.bytes + payload_size) * k;
    }
    return cost;
}
