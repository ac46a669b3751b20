/* How the gateway stays within its `memory` setting.
 *
 * A fixed amount is set aside for code, gRPC and cached directories. The rest
 * has three parts, each with its own limit:
 *
 *   file data    The client library's cache. Uploads wait for it.
 *   connections  The server accepts only as many as fit.
 *   documents    Listings and XML bodies, which a request holds whole. Such a
 *                request first reserves an estimate of its needs, and waits if
 *                too little is free. Bodies may arrive slowly, so they always
 *                leave room for listings.
 *
 * The heap also keeps freed memory, which fragmentation can make several times
 * as large as all that is in use. A background thread returns it to the system
 * when the process nears the total. */
#pragma once

#include <stdint.h>

#include "common/thread/worker.h"

#include "gateway/protocol/request.h"
#include "gateway/quota.h"

constexpr uint64_t MEMORY_MIN = UINT64_C(128) << 20;
constexpr uint64_t MEMORY_MAX = UINT64_C(64) << 30;

struct memory_shares {
    uint64_t file_data_size;
    unsigned connections_max;
    uint64_t documents_size;
};

/* Divide a total from MEMORY_MIN to MEMORY_MAX. */
struct memory_shares memory_divide(uint64_t total);

/* The memory for documents. Thread-safe. */
struct memory_pool {
    struct quota documents;
    struct quota bodies; /* a part of `documents`; claimed first */
};

void memory_pool_init(struct memory_pool *pool, uint64_t size, int64_t wait_ms);
void memory_pool_close(struct memory_pool *pool);

/* Reserve what a routed request needs, until its arena is closed. Most requests
 * need nothing. Errors: S3_SLOW_DOWN, see quota_claim() */
MUST_CHECK enum s3_error memory_reserve(struct memory_pool *pool,
                                        struct s3_request *request);

/* Call memory_reserve() now for a listing, and otherwise once more than a small
 * body has been read. Announcing a body thus reserves nothing. */
MUST_CHECK enum s3_error memory_reserve_on_demand(struct memory_pool *pool,
                                                  struct s3_request *request);

/* The thread that returns freed memory. */
struct memory_trimmer {
    uint64_t total;
    struct worker worker;
};

/* Errors: -EAGAIN */
MUST_CHECK int memory_trimmer_start(struct memory_trimmer *trimmer,
                                    uint64_t total);

/* A zeroed trimmer, or one that has failed to start, is allowed. */
void memory_trimmer_stop(struct memory_trimmer *trimmer);
