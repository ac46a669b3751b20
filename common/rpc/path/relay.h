/* A node's services for callers whose path to another node is faulty.
 *
 *   caller ── Forward ──▶ relay ── Deliver ──▶ target
 *
 * The messages pass unchanged. The relay adds the caller's role and address,
 * and the target authorizes the call as if the caller had made it directly.
 * The server's guard must admit only nodes to Deliver. */
#pragma once

#include <stddef.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"

struct relay;

/* It forwards to the nodes that `client` (borrowed) watches, and to no other
 * address: see path_watch.h. Errors: -ENOMEM */
MUST_CHECK int relay_new(struct rpc_client *client, struct relay **ret_relay);

/* Add its RPCs, which borrow `relay`, to those of a server. */
void relay_bind(struct relay *relay, struct rpc_bindings *bindings);

/* Fail the calls that are being forwarded, and all later ones. Call this before
 * rpc_server_stop(). */
void relay_stop(struct relay *relay);

/* After rpc_server_stop(). NULL is allowed. */
void relay_free(struct relay *relay);
