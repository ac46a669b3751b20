/* A client's view of one server: its links, and whether it is reachable.
 *
 * For the rpc_* modules only. */
#pragma once

#include <grpc/grpc.h>

#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_link.h"

#define RPC_N_LANES 2

struct identity;

struct rpc_peer {
    struct rpc_peer *next; /* in the client's list; owned by the list */
    uint32_t node;         /* or RPC_ANY_NODE */
    char *address;         /* owned: as given */
    int64_t down_since_ms; /* atomic, clock_mono_ms(); 0: up */
    struct rpc_link links[RPC_N_LANES]; /* by enum rpc_lane */
};

/* Errors: those of rpc_client_node() */
MUST_CHECK int rpc_peer_new(struct rpc_timers *timers,
                            const struct identity *identity,
                            uint32_t node,
                            const char *address,
                            struct rpc_peer **ret_peer);

/* After rpc_timers_stop(). */
void rpc_peer_free(struct rpc_peer *peer);

/* Use `identity` for new calls as soon as its connections are established, so
 * that no call waits or fails because of the switch. Errors: those of
 * rpc_peer_new() */
MUST_CHECK int rpc_peer_set_identity(struct rpc_peer *peer,
                                     const struct identity *identity);

/* Update the peer's up/down state from the status of a finished call. */
void rpc_peer_record_status(struct rpc_peer *peer, grpc_status_code status);
