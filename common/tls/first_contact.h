/* Meeting a cluster of which one knows no more than the fingerprint of its
 * authority. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/tls/authority.h"

struct identity;

/* Ask the server at `address` ("host:port") for the certificates it goes by,
 * and take that with the fingerprint for the cluster's authority.
 * `*ret_identity` (identity_new_nameless()) believes in it: whoever else has
 * answered here is found out by the first call. Blocks for some seconds at
 * most.
 *
 * Errors, told in `msg`: -EHOSTUNREACH no such server answers; -EACCES it is of
 * another cluster; -ENOMEM */
MUST_CHECK int first_contact(
    const char *address,
    const uint8_t fingerprint[AUTHORITY_FINGERPRINT_SIZE],
    struct identity **ret_identity,
    struct errmsg *msg);
