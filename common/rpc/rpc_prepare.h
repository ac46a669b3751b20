/* Connecting to a server before the first call, which saves that call two round
 * trips, or three with TLS. Thread-safe. */
#pragma once

struct rpc_peer;

/* Start connecting on both lanes, without waiting for the result. */
void rpc_peer_prepare(struct rpc_peer *peer);
