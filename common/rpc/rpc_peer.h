/* A client's view of one server: its channels, and whether it is reachable.
 *
 * For the rpc_* modules only. */
#pragma once

#include <pthread.h>

#include <grpc/grpc.h>

#include "common/rpc/rpc_client.h"

struct identity;

/* The channels created with one identity. Each call holds a reference, so it
 * finishes on its original channel when the identity is replaced. */
struct rpc_channels {
    unsigned n_refs;        /* atomic */
    grpc_channel *lanes[2]; /* owned, by enum rpc_lane */
};

struct rpc_peer {
    struct rpc_peer *next;         /* in the client's list; owned by the list */
    uint32_t node;                 /* or RPC_ANY_NODE */
    char *address;                 /* owned: as given */
    int64_t down_since_ms;         /* atomic, clock_mono_ms(); 0: up */
    pthread_mutex_t lock;          /* protects the fields below */
    struct rpc_channels *channels; /* holds a reference */
    /* Replaces `channels` once connected. Holds a reference; may be NULL. */
    struct rpc_channels *next_channels;
};

/* Errors: those of rpc_client_peer() */
MUST_CHECK int rpc_peer_new(const struct identity *identity,
                            uint32_t node,
                            const char *address,
                            struct rpc_peer **ret_peer);

void rpc_peer_free(struct rpc_peer *peer);

/* Use `identity` for new calls as soon as its connections are established, so
 * that no call waits or fails because of the switch. Errors: those of
 * rpc_peer_new() */
MUST_CHECK int rpc_peer_set_identity(struct rpc_peer *peer,
                                     const struct identity *identity);

/* Return the channels for a new call, with a reference for the caller.
 * Thread-safe. */
struct rpc_channels *rpc_peer_take_channels(struct rpc_peer *peer);

/* Drop the reference after the call has ended. NULL is allowed. */
void rpc_channels_unref(struct rpc_channels *channels);

/* Update the peer's up/down state from the status of a finished call. */
void rpc_peer_record_status(struct rpc_peer *peer, grpc_status_code status);
