/* Passes an RPC request from a poller thread to a thread pool, where serving it
 * may block. */
#pragma once

#include "common/rpc/rpc_server.h"
#include "common/thread/thread_pool.h"

/* Call `serve` on a thread of `pool`; it must reply to `request`. `context` is
 * borrowed until then. Returns false if the request was instead refused for
 * lack of memory. Thread-safe. */
bool request_job_submit(struct thread_pool *pool,
                        struct rpc_request *request,
                        void (*serve)(struct rpc_request *request,
                                      void *context),
                        void *context);
