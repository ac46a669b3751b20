/* A *dialer* is a gRPC channel that can be freed while it connects.
 *
 * gRPC 1.51 never closes a connection whose handshake completes after its
 * channel was destroyed. With that version, a freed dialer starts no further
 * attempt, and its channel is destroyed when the last one has ended.
 *
 * Thread-safe. For the rpc_* modules only. */
#pragma once

#include <grpc/grpc.h>

#include "common/rpc/rpc_lookup.h"
#include "common/rpc/rpc_timers.h"

/* How long a patient channel may take to connect. Others have a second. */
constexpr int RPC_CHANNEL_PATIENT_MS = 8000;

struct rpc_dialer;

/* The freed dialers of a client whose channels still exist. */
struct rpc_dialers;

/* What is needed to open a channel. */
struct rpc_route {
    struct rpc_timers *timers;             /* borrowed */
    struct rpc_dialers *dialers;           /* borrowed */
    const grpc_channel_args *args;         /* static */
    grpc_channel_credentials *credentials; /* owned */
    char target[RPC_LOOKUP_TARGET_SIZE];   /* numeric; "": not resolved yet */
};

/* `timers` is borrowed. Errors: -ENOMEM */
MUST_CHECK int rpc_dialers_new(struct rpc_timers *timers,
                               struct rpc_dialers **ret_dialers);

/* After rpc_timers_stop(), and after all dialers are freed. NULL is allowed. */
void rpc_dialers_free(struct rpc_dialers *dialers);

/* Create a channel to a numeric `target`. Like gRPC, this aborts when out of
 * memory. */
struct rpc_dialer *rpc_dialer_new(const struct rpc_route *route,
                                  const char *target,
                                  bool is_patient);

/* Borrowed. */
grpc_channel *rpc_dialer_channel(const struct rpc_dialer *dialer);

/* Its calls must have ended or been cancelled. NULL is allowed. */
void rpc_dialer_free(struct rpc_dialer *dialer);
