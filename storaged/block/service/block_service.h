/* The block service of a node, "/gabion.Block/...": its RPC handlers.
 *
 * Pollers do not wait for the disk: reads whose bytes are in memory and, while
 * the disk keeps up, puts are served by them; everything else is done by
 * threads of the service. Syncs have one of their own, lists and deletions
 * another, so that puts and gets wait for neither.
 *
 * Order of life: new, the methods into an rpc_server, the server's start and
 * stop, free. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/block/block_store.h"

/* Threads for puts and gets when nothing else is said. */
#define BLOCK_SERVICE_THREADS 4u

struct block_service;

struct block_service_options {
    struct block_store *store; /* borrowed for the life of the service */
    uint64_t cluster;          /* id: requests for another one are refused */
    uint32_t node;             /* id: told in NodeStats */
    uint64_t incarnation;      /* of the data directory: likewise */
    unsigned n_threads;        /* for puts and gets; 0: BLOCK_SERVICE_THREADS */
};

/* Errors: -EAGAIN, -ENOMEM */
MUST_CHECK int block_service_new(const struct block_service_options *options,
                                 struct block_service **ret_service);

/* The methods, for rpc_server_new(); borrowed. */
const struct rpc_method *block_service_methods(struct block_service *service,
                                               size_t *ret_n);

/* Puts, syncs and gets that programs wait for, since the start: a keeper that
 * sees it grow gives way. Any thread. */
uint64_t block_service_load(const struct block_service *service);

/* Tell in NodeStats when the node's certificate expires, in seconds since the
 * epoch. Any thread. */
void block_service_set_certificate(struct block_service *service,
                                   int64_t ends_s);

/* Report this counter in NodeStats: the blocks that the mass-deletion alarm
 * holds back. It is borrowed while the server runs; call this before it starts.
 */
void block_service_report_alarm(struct block_service *service,
                                const _Atomic uint64_t *n_held_orphans);

/* Call `damaged`, from any thread, when a request has found a damaged block.
 * `context` is borrowed while the server runs; call this before it starts. */
void block_service_on_damage(struct block_service *service,
                             void (*damaged)(void *context),
                             void *context);

/* The server has stopped. NULL is allowed. */
void block_service_free(struct block_service *service);
