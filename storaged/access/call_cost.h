/* The cost of a mount's call against its client's rate limits. Pure. */
#pragma once

#include <stdint.h>

#include "common/rpc/rpc_method.h"

/* Each kind has its own token buckets, so that a client that writes at its
 * limit can still read. */
enum call_kind {
    CALL_METADATA, /* names, attributes, locks, small files */
    CALL_READ,     /* blocks */
    CALL_WRITE,
    N_CALL_KINDS
};

struct call_cost {
    enum call_kind kind;
    uint64_t ops; /* 0: the call is free, and `kind` is unused */
    uint64_t bytes;
};

/* Return the cost of a request with `payload_size` bytes of payload. In a
 * batch, each change counts, as does each file that is written. Heartbeats and
 * other calls that keep a session alive or release leases are free.
 *
 * `k` is the number of data blocks per stripe. A node sees one block of each
 * stripe, so a block is charged as k times its size. */
struct call_cost call_cost_of(const struct rpc_method *method,
                              const ProtobufCMessage *request,
                              uint64_t payload_size,
                              uint32_t k);
