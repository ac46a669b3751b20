/* Establishing trust in a cluster when only the fingerprint of its certificate
 * authority is known. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/tls/authority.h"

struct identity;

/* Fetch the certificates of the server at `address` ("host:port") and take the
 * one that matches `fingerprint` as the cluster's authority. `*ret_identity`
 * (see identity_new_anonymous()) trusts that authority, so the first RPC
 * detects an impostor at this address. Blocks for a few seconds at most.
 *
 * Errors, described in `msg`: -EHOSTUNREACH no such server responds; -EACCES
 * the server belongs to another cluster; -ENOMEM */
MUST_CHECK int trust_bootstrap(
    const char *address,
    const uint8_t fingerprint[AUTHORITY_FINGERPRINT_SIZE],
    struct identity **ret_identity,
    struct errmsg *msg);
