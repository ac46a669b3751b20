/* The express side of an rpc_server: its tickets, and the threads that serve
 * its connections. Those start with the first connections.
 *
 * Thread-safe. For the rpc_* modules only. */
#pragma once

#include "common/rpc/express/express_wire.h"
#include "common/rpc/rpc_caller.h"

struct express_server;
struct rpc_server;

/* `rpc` is borrowed, and has bound its port. Errors: -ENOMEM */
MUST_CHECK int express_server_new(struct rpc_server *rpc,
                                  unsigned n_threads,
                                  bool is_secure,
                                  struct express_server **ret_server);

/* Issue a ticket for a connection whose calls count as those of `caller`.
 *
 * Errors: -ENOSYS  The program does not call express_accept(), express
 *                  connections are disabled, or the server uses TLS and the
 *                  caller has no certificate.
 *         -EAGAIN  The server or the caller has enough connections, or the
 *                  server is stopping. */
MUST_CHECK int express_server_issue(struct express_server *server,
                                    const struct rpc_caller_record *caller,
                                    struct express_ticket *ret_ticket);

/* Accept no more connections, and close each as soon as it has no call. This
 * and the following functions do nothing if `server` is NULL. */
void express_server_drain(struct express_server *server);

/* After draining: close the connections that are left at `deadline_ms`, and
 * wait until the owner of every request has replied. */
void express_server_stop(struct express_server *server, int64_t deadline_ms);

/* After stopping. */
void express_server_free(struct express_server *server);
