#include "common/rpc/rpc_peer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/rpc/rpc_args.h"
#include "common/rpc/rpc_credentials.h"
#include "common/rpc_address.h"

/* How long a peer counts as down after a failure to reach it. */
#define DOWN_MS 1000

/* ---------------------------------------------------------------- channels */

static int open_channels(const struct identity *identity,
                         uint32_t node,
                         const char *address,
                         struct rpc_channels **ret_channels)
{
    char target[RPC_TARGET_SIZE_MAX];
    grpc_channel_credentials *credentials;
    struct rpc_channels *channels;
    int rc = rpc_address_target(address, target);

    if (rc == 0) {
        rc = rpc_credentials_channel(identity, node, address, &credentials);
    }
    if (rc != 0) {
        return rc;
    }
    channels = calloc(1, sizeof *channels);
    if (channels != NULL) {
        channels->n_refs = 1;
        channels->lanes[RPC_CONTROL] =
            grpc_channel_create(target, credentials, &rpc_args_control);
        channels->lanes[RPC_DATA] =
            grpc_channel_create(target, credentials, &rpc_args_data);
    }
    grpc_channel_credentials_release(credentials);
    *ret_channels = channels;
    return channels != NULL ? 0 : -ENOMEM;
}

/* Whether both channels are connected. Those that are not start connecting. */
static bool are_connected(const struct rpc_channels *channels)
{
    bool is_ready = true;

    for (size_t i = 0; i < 2; i++) {
        is_ready &= grpc_channel_check_connectivity_state(
                        channels->lanes[i], 1) == GRPC_CHANNEL_READY;
    }
    return is_ready;
}

struct rpc_channels *rpc_peer_take_channels(struct rpc_peer *peer)
{
    struct rpc_channels *old = NULL;
    struct rpc_channels *channels;

    (void)pthread_mutex_lock(&peer->lock);
    if (peer->next_channels != NULL && are_connected(peer->next_channels)) {
        old = peer->channels;
        peer->channels = peer->next_channels;
        peer->next_channels = NULL;
    }
    channels = peer->channels;
    (void)__atomic_add_fetch(&channels->n_refs, 1, __ATOMIC_RELAXED);
    (void)pthread_mutex_unlock(&peer->lock);
    rpc_channels_unref(old);
    return channels;
}

void rpc_channels_unref(struct rpc_channels *channels)
{
    if (channels == NULL ||
        __atomic_sub_fetch(&channels->n_refs, 1, __ATOMIC_ACQ_REL) > 0) {
        return;
    }
    for (size_t i = 0; i < 2; i++) {
        grpc_channel_destroy(channels->lanes[i]);
    }
    free(channels);
}

/* -------------------------------------------------------------------- peers */

int rpc_peer_new(const struct identity *identity,
                 uint32_t node,
                 const char *address,
                 struct rpc_peer **ret_peer)
{
    struct rpc_peer *peer = calloc(1, sizeof *peer);
    int rc;

    if (peer == NULL) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&peer->lock, NULL);
    peer->node = node;
    peer->address = strdup(address);
    rc = peer->address != NULL
             ? open_channels(identity, node, address, &peer->channels)
             : -ENOMEM;
    if (rc != 0) {
        rpc_peer_free(peer);
        return rc;
    }
    *ret_peer = peer;
    return 0;
}

void rpc_peer_free(struct rpc_peer *peer)
{
    rpc_channels_unref(peer->next_channels);
    rpc_channels_unref(peer->channels);
    (void)pthread_mutex_destroy(&peer->lock);
    free(peer->address);
    free(peer);
}

int rpc_peer_set_identity(struct rpc_peer *peer,
                          const struct identity *identity)
{
    struct rpc_channels *channels;
    struct rpc_channels *old;
    int rc = open_channels(identity, peer->node, peer->address, &channels);

    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&peer->lock);
    old = peer->next_channels;
    peer->next_channels = channels;
    (void)are_connected(channels);
    (void)pthread_mutex_unlock(&peer->lock);
    rpc_channels_unref(old);
    return 0;
}

bool rpc_peer_is_up(const struct rpc_peer *peer)
{
    int64_t since = __atomic_load_n(&peer->down_since_ms, __ATOMIC_RELAXED);

    return since == 0 || clock_mono_ms() - since >= DOWN_MS;
}

const char *rpc_peer_address(const struct rpc_peer *peer)
{
    return peer->address;
}

/* A missed deadline does not mean that the peer is down: keepalive detects
 * that. */
void rpc_peer_record_status(struct rpc_peer *peer, grpc_status_code status)
{
    if (status == GRPC_STATUS_UNAVAILABLE) {
        __atomic_store_n(&peer->down_since_ms, clock_mono_ms(),
                         __ATOMIC_RELAXED);
    } else if (status != GRPC_STATUS_DEADLINE_EXCEEDED &&
               status != GRPC_STATUS_CANCELLED &&
               __atomic_load_n(&peer->down_since_ms, __ATOMIC_RELAXED) != 0) {
        __atomic_store_n(&peer->down_since_ms, 0, __ATOMIC_RELAXED);
    }
}
