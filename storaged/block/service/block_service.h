/* The RPC handlers of a node's block service.
 *
 * Poller threads do not block on the disk. They serve reads of cached data and,
 * while the disk keeps up, puts. The service's own threads do everything else.
 * Syncs have a dedicated thread, and lists and deletions share another, so that
 * neither delays puts and gets.
 *
 * Life cycle: create the service, register its methods with an rpc_server,
 * start and stop the server, free the service. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "proto/block.pb-c.h"
#include "storaged/block/block_store.h"

/* Default number of threads for puts and gets. */
constexpr unsigned BLOCK_SERVICE_THREADS = 4;

struct block_service;

struct block_service_options {
    struct block_store *store; /* borrowed for the life of the service */
    /* id: requests for another cluster are rejected */
    uint64_t cluster;
    uint32_t node; /* id: reported in NodeStats */
    /* of the data directory: reported in NodeStats */
    uint64_t incarnation;
    unsigned n_threads; /* for puts and gets; 0: BLOCK_SERVICE_THREADS */
};

/* Errors: -EAGAIN, -ENOMEM */
MUST_CHECK int block_service_new(const struct block_service_options *options,
                                 struct block_service **ret_service);

/* Add its RPCs, which borrow `service`, to those of a server. */
void block_service_bind(struct block_service *service,
                        struct rpc_bindings *bindings);

/* Have `send` complete and send each full NodeStats reply, on a thread that may
 * block, and each reply to `clock_only`, on one that must not. `context` is
 * borrowed while the server runs; call this before it starts. */
typedef void block_service_stats_cb(void *context,
                                    struct rpc_request *request,
                                    Gabion__NodeStatsReply *reply);
void block_service_on_stats(struct block_service *service,
                            block_service_stats_cb *send,
                            void *context);

/* Have NodeStats report a new instance without a predecessor, so that the
 * shards verify all blocks again. Callable from any thread. */
void block_service_forget_history(struct block_service *service);

/* Set the warning about cluster.conf that NodeStats reports; it is copied.
 * Callable from any thread. */
void block_service_set_conf_warning(struct block_service *service,
                                    const char *warning);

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

/* The RPC server must have stopped. NULL is allowed. */
void block_service_free(struct block_service *service);
