/* The role in which an rpc_client makes its calls. */
#pragma once

#include "common/tls/role.h"

struct rpc_client;

/* Returns false if the client has no identity. Thread-safe. */
bool rpc_client_role(struct rpc_client *client, struct role *ret_role);
