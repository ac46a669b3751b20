/* Replaces accept4(2) in the programs that call a function of this module.
 *
 * gRPC has no connection limit and no way to refuse a connection, and after a
 * single EMFILE version 1.51 never accepts again (its issue 20418). Nor can it
 * share its port, or take over a connection that needs TLS. */
#pragma once

#include <stdint.h>
#include <sys/socket.h>

/* Like accept4(2), but returns a negative errno. */
typedef int rpc_accept_function(int listener,
                                struct sockaddr *ret_address,
                                socklen_t *address_size,
                                int flags);

/* Have all libraries of the process accept with `function`. NULL: the default.
 */
void rpc_accept_replace(rpc_accept_function *function);

/* The system call itself. */
rpc_accept_function rpc_accept_raw;

/* How many connections the libraries have accepted. */
uint64_t rpc_accept_count(void);
