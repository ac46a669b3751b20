/* Serves the driver's RPCs on Unix sockets, until the process ends. */
#pragma once

#include "csi/call/call.h"

/* Values of `services`. */
enum : unsigned {
    SERVICE_IDENTITY = 1,
    SERVICE_CONTROLLER = 2,
    SERVICE_NODE = 4,
    SERVICE_REGISTRATION = 8,
};

/* Listen on the socket `path`, which replaces an existing one. `driver` is
 * borrowed. Call this from one thread, and for each service once.
 *
 * Errors, described in `msg`: those of rpc_server_new() */
MUST_CHECK int server_start(const struct driver *driver,
                            const char *path,
                            unsigned services,
                            struct errmsg *msg);
