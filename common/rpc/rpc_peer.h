/* A server as a client sees it: its channels, and whether they lead anywhere.
 * For the rpc_* modules only. */
#pragma once

#include <pthread.h>

#include <grpc/grpc.h>

#include "common/rpc/rpc_client.h"

struct identity;

/* The channels that were made with one identity. Whoever has a call on one of
 * them has a reference, so that calls end as they began when another identity
 * takes its place. */
struct rpc_channels {
    unsigned n_refs;        /* atomic */
    grpc_channel *lanes[2]; /* owned, by enum rpc_lane */
};

struct rpc_peer {
    struct rpc_peer *next;         /* in the client's list; owned by the list */
    char *address;                 /* owned: as given */
    int64_t down_since_ms;         /* atomic, clock_mono_ms(); 0: up */
    pthread_mutex_t lock;          /* guards what follows */
    struct rpc_channels *channels; /* counted */
    struct rpc_channels *coming;   /* counted; may be NULL: take their place as
                                      soon as they are connected */
};

/* Errors: those of rpc_client_peer() */
MUST_CHECK int rpc_peer_new(const struct identity *identity,
                            const char *address,
                            struct rpc_peer **ret_peer);

void rpc_peer_free(struct rpc_peer *peer);

/* Show `identity` in new calls, as soon as there are connections for it: none
 * has to wait for one, or fails for want of it. Errors: as above */
MUST_CHECK int rpc_peer_identify(struct rpc_peer *peer,
                                 const struct identity *identity);

/* The channels for a new call: a reference for the caller. Any thread. */
struct rpc_channels *rpc_peer_take_channels(struct rpc_peer *peer);

/* After the end of the call. NULL is allowed. */
void rpc_channels_unref(struct rpc_channels *channels);

/* Learn from how a call ended whether the peer is up. */
void rpc_peer_note(struct rpc_peer *peer, grpc_status_code status);
