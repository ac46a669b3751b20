/* gRPC credentials for an identity: mutual TLS 1.3. Without an identity,
 * connections use plain text, on loopback only.
 *
 * For the rpc_* modules only. */
#pragma once

#include <stdint.h>

#include <grpc/grpc_security.h>
#if __has_include(<grpc/credentials.h>)
#include <grpc/credentials.h> /* split off in newer versions */
#endif

#include "common/err.h"

struct identity;

/* Check that `address` may be called with `identity`, which may be NULL.
 * Errors: -EPERM plain text to another machine */
MUST_CHECK int rpc_credentials_check(const struct identity *identity,
                                     const char *address);

/* Create credentials for calling `node` or RPC_ANY_NODE, after
 * rpc_credentials_check(). The caller releases them. */
grpc_channel_credentials *rpc_credentials_channel(
    const struct identity *identity,
    uint32_t node);

/* Holds a server's identity, which can be replaced while the server runs. */
struct rpc_server_identity;

/* With `allows_anonymous`, callers need no certificate. Takes a reference to
 * `identity`; NULL selects plain text. Errors: -ENOMEM */
MUST_CHECK int rpc_server_identity_new(
    struct identity *identity,
    bool allows_anonymous,
    struct rpc_server_identity **ret_server_identity);

/* Free it after its server has been freed. NULL is allowed. */
void rpc_server_identity_free(struct rpc_server_identity *server_identity);

/* Whether the server uses TLS. */
bool rpc_server_identity_is_secure(
    const struct rpc_server_identity *server_identity);

/* Present `identity` on new connections. Thread-safe. */
void rpc_server_identity_change(struct rpc_server_identity *server_identity,
                                struct identity *identity);

/* Create credentials for serving at `listen`. The caller releases
 * `*ret_credentials`, which must not outlive the first argument.
 *
 * Errors, described in `msg`: -EPERM plain text on a non-loopback address */
MUST_CHECK int rpc_credentials_server(
    struct rpc_server_identity *server_identity,
    const char *listen,
    grpc_server_credentials **ret_credentials,
    struct errmsg *msg);
