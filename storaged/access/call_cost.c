#include "storaged/access/call_cost.h"

#include <stdbool.h>
#include <stddef.h>

#include "cluster/meta/op.h"
#include "proto/block.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "proto/usage.pb-c.h"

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
                   op->publish->content != NULL) {
            cost.ops++;
            cost.bytes += count_inline(op->publish->content);
        } else {
            cost.ops += !op_has(op, OP_UNMETERED);
        }
    }
    return cost;
}

static struct call_cost cost_of_get(const Gabion__GetBlockRequest *request,
                                    uint32_t k)
{
    uint64_t bytes = request->length;

    for (size_t i = 0; i < request->n_more; i++) {
        bytes += request->more[i]->length;
    }
    return (struct call_cost){ CALL_READ, 1 + request->n_more, bytes * k };
}

static bool is_query(const ProtobufCMessageDescriptor *type)
{
    static const struct {
        const ProtobufCMessageDescriptor *type;
    } queries[] = {
        { &gabion__lookup_request__descriptor },
        { &gabion__get_attr_request__descriptor },
        { &gabion__read_dir_request__descriptor },
        { &gabion__ancestors_request__descriptor },
        { &gabion__usage_request__descriptor },
        { &gabion__pack_file_request__descriptor },
        { &gabion__read_link_request__descriptor },
        { &gabion__get_xattr_request__descriptor },
        { &gabion__list_by_name_request__descriptor },
        { &gabion__find_lock_request__descriptor },
    };

    for (size_t i = 0; i < sizeof queries / sizeof *queries; i++) {
        if (queries[i].type == type) {
            return true;
        }
    }
    return false;
}

struct call_cost call_cost_of(const ProtobufCMessage *request,
                              uint64_t payload_size,
                              uint32_t k)
{
    const ProtobufCMessageDescriptor *type = request->descriptor;

    if (type == &gabion__submit_request__descriptor) {
        return cost_of_submit((const Gabion__SubmitRequest *)request);
    }
    if (type == &gabion__put_block_request__descriptor) {
        return (struct call_cost){ CALL_WRITE, 1, payload_size * k };
    }
    if (type == &gabion__sync_blocks_request__descriptor) {
        return (struct call_cost){ CALL_WRITE, 1, 0 };
    }
    if (type == &gabion__get_block_request__descriptor) {
        return cost_of_get((const Gabion__GetBlockRequest *)request, k);
    }
    if (type == &gabion__get_layout_request__descriptor) {
        size_t n_also = ((const Gabion__GetLayoutRequest *)request)->n_also;

        return (struct call_cost){ CALL_METADATA, 1 + n_also, 0 };
    }
    if (type == &gabion__inspect_request__descriptor) {
        size_t n_queries = ((const Gabion__InspectRequest *)request)->n_query;

        return (struct call_cost){ CALL_METADATA, n_queries, 0 };
    }
    return (struct call_cost){ CALL_METADATA, is_query(type), 0 };
}
