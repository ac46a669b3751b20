/* Express connections arrive at the port of their rpc_server, on which gRPC
 * listens. A program that wants them uses rpc_accept.h, and shows each new
 * connection to this function. Without that, its servers offer none. */
#pragma once

/* Returns true if `fd`, which came from `listener`, is an express connection.
 * It has then been taken over. Thread-safe, and does not block. */
bool express_accept(int listener, int fd);

/* Set whether servers with TLS also take connections without it from this
 * machine (express_local.h). By default they do not. */
void express_accept_locally(bool is_enabled);
