/* Addresses of nodes, as people write them and as gRPC wants them. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include "common/err.h"

/* Room for every target, its NUL included. */
#define RPC_TARGET_SIZE_MAX 320

/* The gRPC target of a server to call: "host:port" with a name, an IPv4
 * address, or an IPv6 address in brackets and a port of 1..65535, or
 * "unix:/path". `target` has room for RPC_TARGET_SIZE_MAX bytes.
 * Errors: -EINVAL none of these. */
MUST_CHECK int rpc_address_target(const char *address, char *target);

/* Whether only this machine is there: "localhost:port", an address of 127/8 or
 * [::1], "unix:/path". Names are not looked up. */
bool rpc_address_is_loopback(const char *address);

/* A 64-bit hash of the host part of "host:port". It ignores the case and a
 * final dot of a name, and the notation of an IPv6 address. Names are not
 * resolved. Equal on all machines; 0 if the address is malformed. */
uint64_t rpc_address_host_key(const char *text);

/* The address that a server binds so that other machines reach it as `text`.
 *
 * Debian and others map the machine's own name to a loopback address in
 * /etc/hosts, while other machines resolve it to a network address. For such a
 * name the result is the wildcard address with the same port, written to
 * `buffer`. For numeric addresses, names of the loopback interface itself, and
 * all other names it is `text`. May block to resolve the name. */
const char *rpc_address_reachable(const char *text,
                                  char buffer[RPC_TARGET_SIZE_MAX]);

/* Whether one can listen there: "host:port", port 0 included.
 * Errors: -EINVAL one cannot. */
MUST_CHECK int rpc_address_check_listen(const char *address);

/* The address as bind(2) wants it; of a name the first one that it has.
 * Errors: -EINVAL not like host:port; -EADDRNOTAVAIL no such host; told in
 * `msg` */
MUST_CHECK int rpc_address_resolve(const char *address,
                                   struct sockaddr_storage *ret_socket,
                                   struct errmsg *msg);

/* Find out why one cannot listen at `address`, by trying to bind it. What is
 * wrong, in words, goes to `msg`.
 * Errors: the errno of the first step that failed (-EADDRINUSE, -EACCES,
 * -EADDRNOTAVAIL, ...); -EIO none did, whatever it was has gone. Never 0. */
MUST_CHECK int rpc_address_diagnose(const char *address, struct errmsg *msg);
