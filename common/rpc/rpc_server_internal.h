/* What the parts of an rpc_server share: requests and streams. For them only.
 */
#pragma once

#include <stdbool.h>

#include <grpc/grpc.h>

#include "common/rpc/rpc_server.h"

/* Count something whose events must be waited for; false when the server has
 * stopped waiting, so that nothing may be started any more. */
bool rpc_server_enter(struct rpc_server *server);
void rpc_server_leave(struct rpc_server *server);

/* Whether the server's guard lets the caller call `method`, a path.
 * Errors: -EACCES, with the reason in `why` */
MUST_CHECK int rpc_server_admit(const struct rpc_server *server,
                                grpc_call *call,
                                const char *method,
                                struct errmsg *why);
