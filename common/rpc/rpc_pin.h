/* Fixes the address at which a client reaches a node. */
#pragma once

#include "common/rpc/rpc_client.h"

/* From now on, rpc_client_node() returns the peer at `address` for `node`,
 * whatever address its caller gives. The client must not have used another
 * address of the node yet. Errors: those of rpc_client_node() */
MUST_CHECK int rpc_client_pin(struct rpc_client *client,
                              uint32_t node,
                              const char *address);
