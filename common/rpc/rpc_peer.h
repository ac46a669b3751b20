/* A client's view of one server: its links, and whether it is reachable.
 *
 * For the rpc_* modules only. */
#pragma once

#include <grpc/grpc.h>

#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_link.h"
#include "common/rpc/rpc_spread.h"

/* After those of enum rpc_lane comes one for calls that a node forwards, and
 * then the further ones of rpc_spread.h. */
constexpr int RPC_RELAY_LANE = 2;
constexpr unsigned RPC_N_LANES = RPC_RELAY_LANE + RPC_SPREAD_LINKS;

/* Reasons to examine the network path to a peer; bits. */
enum : unsigned {
    RPC_SYMPTOM_SLOW = 1,       /* a call took as long as a retransmission */
    RPC_SYMPTOM_UNANSWERED = 2, /* a call was ended without its reply */
    RPC_SYMPTOM_FAILED = 4,     /* a call or a stream has failed */
    RPC_SYMPTOM_REPORTED = 8,   /* another caller has one of these */
};

struct identity;

struct rpc_peer {
    struct rpc_peer *next; /* in the client's list; owned by the list */
    struct rpc_peer
        *next_in_bucket;   /* borrowed; guarded by the client's lock */
    uint32_t node;         /* or RPC_ANY_NODE */
    bool is_pinned;        /* see rpc_pin.h; guarded by the client's lock */
    char *address;         /* owned: as given */
    int64_t down_since_ms; /* atomic, clock_mono_ms(); 0: up */

    /* Atomic, and shared with common/rpc/path/path_watch.c. */
    struct rpc_peer *relay;  /* borrowed: takes the calls; NULL: none */
    struct rpc_timer *watch; /* borrowed; NULL: the path is not watched */
    unsigned symptoms;
    bool is_avoided;
    _Atomic uint32_t allowance_ms; /* see rpc_distance.h */

    /* Failed integrity checks: their number, and when the last one was. */
    _Atomic uint64_t n_damaged;
    _Atomic int64_t damaged_ms;

    /* When its certificate was last rejected; 0: it has replied since. */
    _Atomic int64_t untrusted_ms;

    _Atomic size_t n_spread;            /* calls so far */
    struct rpc_link links[RPC_N_LANES]; /* by enum rpc_lane */
};

/* Errors: those of rpc_client_node() */
MUST_CHECK int rpc_peer_new(struct rpc_timers *timers,
                            struct rpc_dialers *dialers,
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

/* Count and log a message to or from the peer that has failed its integrity
 * check. */
void rpc_peer_note_damage(struct rpc_peer *peer);

/* Record that a call has failed because of the peer's certificate. */
void rpc_peer_note_untrusted(struct rpc_peer *peer);

/* Have `watch` (borrowed) run whenever the peer gets a new symptom. */
void rpc_peer_watch(struct rpc_peer *peer, struct rpc_timer *watch);

/* Add symptoms. The caller may hold any lock. */
void rpc_peer_suspect(struct rpc_peer *peer, unsigned symptoms);

/* Return the symptoms. Taking also clears them. */
unsigned rpc_peer_symptoms(const struct rpc_peer *peer);
unsigned rpc_peer_take_symptoms(struct rpc_peer *peer);

/* Set whether the peer counts as down, and the node that forwards new unary
 * calls to it, or NULL. */
void rpc_peer_route(struct rpc_peer *peer,
                    bool is_avoided,
                    struct rpc_peer *relay);
