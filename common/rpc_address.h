/* Node addresses: parsing, and conversion to gRPC targets. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "common/err.h"

/* Buffer size for any target, including the NUL. */
constexpr int RPC_TARGET_SIZE_MAX = 320;

/* Convert a server's address to a gRPC target. `address` is "unix:/path" or
 * "host:port", where the host is a name, an IPv4 address or an IPv6 address in
 * brackets, and the port is 1..65535. `target` has room for RPC_TARGET_SIZE_MAX
 * bytes.
 *
 * Errors: -EINVAL  `address` has none of these forms. */
MUST_CHECK int rpc_address_target(const char *address, char *target);

/* Whether `text` is local to this machine: "localhost:port", an address in
 * 127/8, [::1], or "unix:/path". Names are not resolved. */
bool rpc_address_is_loopback(const char *text);

/* The same for a socket address, which is loopback only if it is of IP. */
bool rpc_address_is_loopback_socket(const struct sockaddr *address);

/* A 64-bit hash of the host part of "host:port". It ignores the case and a
 * final dot of a name, and the notation of an IPv6 address. Names are not
 * resolved. Equal on all machines; 0 if the address is malformed. */
uint64_t rpc_address_host_key(const char *text);

/* Copy the host part of "host:port" as it is written, with any brackets. */
void rpc_address_host(const char *text, char ret_host[RPC_TARGET_SIZE_MAX]);

/* The port of "host:port"; 0 if the address is malformed. */
uint16_t rpc_address_port(const char *text);

/* The address that a server binds so that other machines reach it as `text`.
 *
 * Debian and others map the machine's own name to a loopback address in
 * /etc/hosts, while other machines resolve it to a network address. For such a
 * name the result is the wildcard address with the same port, written to
 * `buffer`. For numeric addresses, names of the loopback interface itself, and
 * all other names it is `text`. May block to resolve the name. */
const char *rpc_address_reachable(const char *text,
                                  char buffer[RPC_TARGET_SIZE_MAX]);

/* Check that `address` has the form of a listen address: "host:port", where the
 * port may be 0. Errors: -EINVAL */
MUST_CHECK int rpc_address_check_listen(const char *address);

/* Resolve `address` to a socket address for bind(2). A name resolves to its
 * first address.
 *
 * Errors, described in `msg`: -EINVAL not of the form host:port; -EADDRNOTAVAIL
 * no such host */
MUST_CHECK int rpc_address_resolve(const char *address,
                                   struct sockaddr_storage *ret_socket,
                                   struct errmsg *msg);

/* Find out why listening at `address` failed, by trying to bind it, and
 * describe the reason in `msg`.
 *
 * Never returns 0. Returns the errno of the first step that failed
 * (-EADDRINUSE, -EACCES, -EADDRNOTAVAIL, ...), or -EIO if the failure did not
 * recur. */
MUST_CHECK int rpc_address_diagnose(const char *address, struct errmsg *msg);
