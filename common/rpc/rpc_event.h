/* What the rpc modules share about completion queues. Private to them.
 *
 * The tag of every event on a queue that pollers serve is a struct rpc_event,
 * so that requests served and calls made can share the queue and its thread. */
#pragma once

#include "common/err.h"

struct grpc_completion_queue;
struct rpc_client;
struct rpc_queue;

struct rpc_event {
    /* Runs on the polling thread; `is_ok` as in grpc_event. */
    void (*run)(struct rpc_event *event, bool is_ok);
};

/* Create a call queue on `cq` (borrowed), which another thread polls; see
 * rpc_server_queue(). If `cq` is NULL, the queue gets its own. Errors:
 * -ENOMEM */
MUST_CHECK int rpc_queue_new_on(struct rpc_client *client,
                                struct grpc_completion_queue *cq,
                                struct rpc_queue **ret_queue);

/* The server's queue on which the client's long polls run; NULL if there is
 * none. */
void rpc_client_set_server_cq(struct rpc_client *client,
                              struct grpc_completion_queue *cq);
struct grpc_completion_queue *rpc_client_server_cq(
    const struct rpc_client *client);
