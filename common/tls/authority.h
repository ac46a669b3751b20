/* The certificate authority of a cluster: whom it gives an identity is believed
 * to be who that says. Its PEM file, certificate and key, is the cluster's most
 * precious secret. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/tls/role.h"

struct authority;

/* Make a new authority and write it to a new file, which its owner alone can
 * read. Errors, told in `msg`: -EEXIST there is such a file; that of another
 * step of writing; -ENOMEM */
MUST_CHECK int authority_create(const char *path, struct errmsg *msg);

/* Errors, told in `msg`: those of pem_file_read() */
MUST_CHECK int authority_load(const char *path,
                              struct authority **ret_authority,
                              struct errmsg *msg);

/* NULL is allowed. */
void authority_free(struct authority *authority);

/* Whether it is one of `authorities`, PEM text. */
bool authority_is_among(const struct authority *authority,
                        const char *authorities);

/* How long identities are valid by default: ten years, in seconds. */
#define AUTHORITY_VALID_S ((int64_t)3650 * 86400)

/* Make a key and a certificate for `role`, valid from now on for `valid_s`
 * seconds, and write them to a new file for identity_load(), which its owner
 * alone can read. Errors: those of authority_create() */
MUST_CHECK int authority_issue(const struct authority *authority,
                               const struct role *role,
                               int64_t valid_s,
                               const char *path,
                               struct errmsg *msg);

/* How long identities are valid that nodes get from each other, and renew: a
 * year, in seconds. */
#define AUTHORITY_ROTATED_S ((int64_t)365 * 86400)

/* Make a certificate for `role` and the key of a request
 * (common/tls/key_request.h), which may be anything. `*ret_pem` has it and the
 * authority's own; the caller frees it. Errors: -EINVAL it is no request, its
 * key is weak, or who sends it does not have the key; -ENOMEM */
MUST_CHECK int authority_certify(const struct authority *authority,
                                 const char *request,
                                 const struct role *role,
                                 int64_t valid_s,
                                 char **ret_pem);

#define AUTHORITY_FINGERPRINT_SIZE 32

/* The SHA-256 of the authority's certificate. Errors: -ENOMEM */
MUST_CHECK int authority_fingerprint(
    const struct authority *authority,
    uint8_t digest[AUTHORITY_FINGERPRINT_SIZE]);

/* A seal over `data`, of 32 bytes at most, that nobody can make who does not
 * have the authority's key. Errors: -ENOMEM */
MUST_CHECK int authority_seal(const struct authority *authority,
                              const uint8_t *data,
                              size_t size,
                              uint8_t *seal,
                              size_t seal_size);
