/* What the rpc_* modules share of a client. For them only. */
#pragma once

#include <stdbool.h>

#include <grpc/support/time.h>

#include "common/clock_pause.h"
#include "common/rpc/rpc_client.h"

/* `mono_ms` (clock_mono_ms()) as gRPC has it. */
static inline gpr_timespec rpc_deadline(int64_t mono_ms)
{
    return gpr_time_from_millis(clock_system_ms(mono_ms), GPR_CLOCK_MONOTONIC);
}

/* As rpc_client_new() was told: nobody else in this process can be relied upon
 * to poll. */
bool rpc_client_polls(const struct rpc_client *client);

/* The calling thread polls from here to there, for all. */
void rpc_client_begin_wait(struct rpc_client *client);
void rpc_client_end_wait(struct rpc_client *client);

/* Count the client's queues. */
void rpc_client_add_queue(struct rpc_client *client);
void rpc_client_remove_queue(struct rpc_client *client);

/* A call of that name has ended, after so long; `rc` is 0 or its error. */
void rpc_client_count(struct rpc_client *client,
                      const char *name,
                      int rc,
                      int64_t duration_ns);
