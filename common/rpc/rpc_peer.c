#include "common/rpc/rpc_peer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_credentials.h"
#include "common/rpc/rpc_distance.h"
#include "common/rpc/rpc_prepare.h"
#include "common/rpc_address.h"

/* How long a peer counts as down after a failure to reach it. */
constexpr int DOWN_MS = 1000;

/* How long a rejected certificate is taken for the cause of failures. */
constexpr int UNTRUSTED_MS = 60000;

/* One damaged message fails all calls of its gRPC connection. */
constexpr int SAME_DAMAGE_MS = 10;

constexpr int LOG_PERIOD_MS = 10000;

int rpc_peer_new(struct rpc_timers *timers,
                 struct rpc_dialers *dialers,
                 const struct identity *identity,
                 uint32_t node,
                 const char *address,
                 struct rpc_peer **ret_peer)
{
    struct rpc_route route = { .timers = timers, .dialers = dialers };
    struct rpc_peer *peer;
    int rc = rpc_address_target(address, route.target);

    if (rc == 0) {
        rc = rpc_credentials_check(identity, address);
    }
    if (rc != 0) {
        return rc;
    }
    peer = calloc(1, sizeof *peer);
    if (peer == nullptr) {
        return -ENOMEM;
    }
    peer->node = node;
    peer->address = strdup(address);
    if (peer->address == nullptr) {
        free(peer);
        return -ENOMEM;
    }
    if (strncmp(route.target, "dns:", 4) == 0) {
        route.target[0] = '\0'; /* the links resolve names, not gRPC */
    }
    for (size_t i = 0; i < RPC_N_LANES; i++) {
        route.args = i == RPC_DATA || i > RPC_RELAY_LANE ? &rpc_args_data
                                                         : &rpc_args_control;
        route.credentials = rpc_credentials_channel(identity, node);
        rpc_link_init(&peer->links[i], &route, peer->address,
                      node == RPC_ANY_NODE || i == RPC_RELAY_LANE);
    }
    *ret_peer = peer;
    return 0;
}

void rpc_peer_free(struct rpc_peer *peer)
{
    for (size_t i = 0; i < RPC_N_LANES; i++) {
        rpc_link_close(&peer->links[i]);
    }
    free(peer->address);
    free(peer);
}

int rpc_peer_set_identity(struct rpc_peer *peer,
                          const struct identity *identity)
{
    int rc = rpc_credentials_check(identity, peer->address);

    for (size_t i = 0; rc == 0 && i < RPC_N_LANES; i++) {
        rpc_link_set_credentials(&peer->links[i],
                                 rpc_credentials_channel(identity, peer->node));
    }
    return rc;
}

bool rpc_peer_is_up(const struct rpc_peer *peer)
{
    int64_t since = __atomic_load_n(&peer->down_since_ms, __ATOMIC_RELAXED);

    return !__atomic_load_n(&peer->is_avoided, __ATOMIC_RELAXED) &&
           (since == 0 || clock_mono_ms() - since >= DOWN_MS);
}

bool rpc_peer_is_untrusted(const struct rpc_peer *peer)
{
    int64_t since_ms = peer->untrusted_ms;

    return since_ms != 0 && clock_mono_ms() - since_ms < UNTRUSTED_MS;
}

void rpc_peer_note_untrusted(struct rpc_peer *peer)
{
    peer->untrusted_ms = clock_mono_ms();
}

int64_t rpc_peer_allowance_ms(const struct rpc_peer *peer)
{
    return peer->allowance_ms;
}

const char *rpc_peer_address(const struct rpc_peer *peer)
{
    return peer->address;
}

/* A missed deadline does not mean that the peer is down: probes detect that. */
void rpc_peer_record_status(struct rpc_peer *peer, grpc_status_code status)
{
    if (status == GRPC_STATUS_UNAVAILABLE) {
        __atomic_store_n(&peer->down_since_ms, clock_mono_ms(),
                         __ATOMIC_RELAXED);
    } else if (rpc_status_is_reply(status) &&
               __atomic_load_n(&peer->down_since_ms, __ATOMIC_RELAXED) != 0) {
        peer->untrusted_ms = 0;
        __atomic_store_n(&peer->down_since_ms, 0, __ATOMIC_RELAXED);
    }
}

void rpc_peer_note_damage(struct rpc_peer *peer)
{
    static struct log_limit limit;
    uint64_t n_more;
    int64_t now_ms = clock_mono_ms();
    int64_t last_ms = atomic_exchange(&peer->damaged_ms, now_ms);

    if (last_ms != 0 && now_ms < last_ms + SAME_DAMAGE_MS) {
        return;
    }
    peer->n_damaged++;
    if (log_limit_allow(&limit, LOG_PERIOD_MS, &n_more) != 0) {
        log_warn("the network has damaged a message, which was discarded "
                 "node=%" PRIu32 " peer=%s more=%" PRIu64,
                 peer->node, peer->address, n_more);
    }
}

void rpc_peer_watch(struct rpc_peer *peer, struct rpc_timer *watch)
{
    __atomic_store_n(&peer->watch, watch, __ATOMIC_SEQ_CST);
}

void rpc_peer_suspect(struct rpc_peer *peer, unsigned symptoms)
{
    unsigned old =
        __atomic_fetch_or(&peer->symptoms, symptoms, __ATOMIC_SEQ_CST);
    struct rpc_timer *watch = __atomic_load_n(&peer->watch, __ATOMIC_SEQ_CST);

    if (watch != nullptr && (symptoms & ~old) != 0) {
        rpc_timer_advance(watch, 0);
    }
}

unsigned rpc_peer_symptoms(const struct rpc_peer *peer)
{
    return __atomic_load_n(&peer->symptoms, __ATOMIC_SEQ_CST);
}

unsigned rpc_peer_take_symptoms(struct rpc_peer *peer)
{
    return __atomic_exchange_n(&peer->symptoms, 0, __ATOMIC_SEQ_CST);
}

void rpc_peer_route(struct rpc_peer *peer,
                    bool is_avoided,
                    struct rpc_peer *relay)
{
    __atomic_store_n(&peer->is_avoided, is_avoided, __ATOMIC_RELAXED);
    __atomic_store_n(&peer->relay, relay, __ATOMIC_RELEASE);
}

void rpc_peer_prepare(struct rpc_peer *peer)
{
    rpc_link_prepare(&peer->links[RPC_CONTROL]);
    rpc_link_prepare(&peer->links[RPC_DATA]);
}
