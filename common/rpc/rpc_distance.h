/* Round trips to the nodes, from which time limits are derived. The constants
 * of the code suit a local network, and grow by these figures on a distant one.
 * common/rpc/path/path_watch.c measures them. Thread-safe. */
#pragma once

#include <stdint.h>

struct rpc_client;
struct rpc_peer;

/* A shorter round trip counts as 0, and a longer one as the maximum. */
constexpr unsigned RPC_DISTANCE_MIN_MS = 50;
constexpr unsigned RPC_DISTANCE_MAX_MS = 1500;

/* The longest round trip to a node in milliseconds. It lives as long as the
 * client, and only the path watch changes it. */
_Atomic uint32_t *rpc_client_round_trip(struct rpc_client *client);

/* How much longer a call to the peer may take. It allows for two round trips to
 * the peer, and two between the nodes. The deadline of each call is extended by
 * that much. */
int64_t rpc_peer_allowance_ms(const struct rpc_peer *peer);
