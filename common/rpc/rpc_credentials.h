/* gRPC's credentials of an identity: TLS 1.3, in which both sides show a
 * certificate; without an identity plain text, on loopback only.
 *
 * For the rpc_* modules only. */
#pragma once

#include <stdbool.h>

#include <grpc/grpc_security.h>

#include "common/err.h"

struct identity;

/* To call `address`. The caller releases `*ret_credentials`.
 * Errors: -EPERM plain text to another machine */
MUST_CHECK int rpc_credentials_channel(
    const struct identity *identity,
    const char *address,
    grpc_channel_credentials **ret_credentials);

/* What a server shows of itself, which may change while it runs. */
struct rpc_badge;

/* `is_for_anybody`: callers need no certificate. A reference to `identity` is
 * taken; NULL: plain text. Errors: -ENOMEM */
MUST_CHECK int rpc_badge_new(struct identity *identity,
                             bool is_for_anybody,
                             struct rpc_badge **ret_badge);

/* After the server. NULL is allowed. */
void rpc_badge_free(struct rpc_badge *badge);

/* Whether there is an identity. */
bool rpc_badge_is_secure(const struct rpc_badge *badge);

/* Show another identity to those who connect from now on. Any thread. */
void rpc_badge_change(struct rpc_badge *badge, struct identity *identity);

/* To serve at `listen`. The caller releases `*ret_credentials`; they need the
 * badge. Errors: as above, told in `msg` */
MUST_CHECK int rpc_credentials_server(struct rpc_badge *badge,
                                      const char *listen,
                                      grpc_server_credentials **ret_credentials,
                                      struct errmsg *msg);
