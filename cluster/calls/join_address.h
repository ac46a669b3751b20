/* The address at which a node that holds the cluster's certificate authority
 * serves join requests. */
#pragma once

#include "common/err.h"

/* Derive the join address from a node's `address` ("host:port"). Its port is
 * 20000 higher, or 20000 lower if the higher port is out of range. The caller
 * frees `*ret_address`.
 *
 * Errors: -EINVAL  `address` is invalid.
 *         -ENOMEM  Out of memory. */
MUST_CHECK int join_address(const char *address, char **ret_address);
