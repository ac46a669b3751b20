/* A limited resource that requests claim until they end.
 *
 * One user gets at most seven eighths of it, and all anonymous requests
 * together a quarter, but a single claim may exceed that. A request whose claim
 * does not fit waits, and meanwhile cuts the stalled requests that are in its
 * way (see gateway/http/connection.h). An anonymous request never cuts a signed
 * one.
 *
 * Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdint.h>
#include <sys/queue.h>

#include "gateway/protocol/request.h"

TAILQ_HEAD(claim_list, claim);

struct quota {
    uint64_t size;
    int64_t wait_ms;
    pthread_mutex_t lock; /* guards the members below */
    uint64_t used;
    struct claim_list granted; /* borrowed, oldest first */
    struct claim_list waiting; /* borrowed, oldest first; none of them fits */
};

void quota_init(struct quota *quota, uint64_t size, int64_t wait_ms);

/* No claims may remain. */
void quota_close(struct quota *quota);

/* Claim `size` units until the arena of an authenticated or anonymous request
 * is closed. Returns false after `wait_ms`, or earlier if another client needs
 * the request's connection. */
MUST_CHECK bool quota_claim(struct quota *quota,
                            struct s3_request *request,
                            uint64_t size);
