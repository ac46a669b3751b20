/* The key sets that a gateway has fetched from issuers, by OpenID Connect
 * Discovery. It contacts only issuers that an administrator has named, only
 * over HTTPS, and follows no redirect.
 *
 * A set is fetched again after ten minutes, or when it fails to verify a token,
 * but at most every five seconds. While the issuer is unreachable, the last set
 * stays in use for a day. Each fetch has its own thread, so it delays a token
 * of a known key by at most a second, and only if the set is due. Thread-safe.
 */
#pragma once

#include "proto/cluster.pb-c.h"

#include "gateway/sts/web_token.h"

struct issuers;

/* Errors: -ENOMEM */
MUST_CHECK int issuers_new(struct issuers **ret_issuers);
void issuers_free(struct issuers *issuers); /* NULL is allowed */

/* Whether gateways can fetch the keys of this issuer. */
bool issuers_can_fetch(const char *issuer);

/* Verify the signature of a token with the stored or fetched keys of a web
 * identity. A token that needs a fetch blocks for up to ten seconds. The
 * failure of a fetch is logged.
 *
 * Errors: -EKEYREJECTED none of the keys has signed it; -EHOSTUNREACH no keys
 * are known */
MUST_CHECK int issuers_verify(struct issuers *issuers,
                              const Gabion__S3WebIdentity *web,
                              struct web_token *token);
