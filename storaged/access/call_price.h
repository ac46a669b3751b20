/* What a call of a mount takes from its client's limits. Pure. */
#pragma once

#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

/* Each kind has an allowance of its own: who writes as fast as he may can read
 * all the same. */
enum call_kind {
    CALL_NAMES, /* and attributes, locks, small files */
    CALL_READ,  /* blocks */
    CALL_WRITE,
    N_CALL_KINDS
};

struct call_price {
    enum call_kind kind;
    uint64_t ops; /* 0: it is free, and has no kind */
    uint64_t bytes;
};

/* The price of a request, whose payload has `payload_size` bytes. Of a message
 * with many changes each counts, and each file that gets bytes. Heartbeats
 * are free, and whatever else keeps a session alive or gives leases back. `k`:
 * data blocks of a stripe. A node sees one block of each stripe, which stands
 * for k times as many bytes of the file. */
struct call_price call_price_of(const ProtobufCMessage *request,
                                uint64_t payload_size,
                                uint32_t k);
