/* The certificate authority of a cluster. The cluster trusts every identity
 * that it issues, so its PEM file (certificate and key) is the cluster's most
 * sensitive secret.
 *
 * Certificates are dated by clock_real_ns(). Callers first make sure that there
 * is an agreed time, which that clock then follows. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/tls/role.h"

struct authority;

/* Create an authority and write it to a new file that only its owner can read.
 *
 * Errors, described in `msg`: -EEXIST the file exists; that of another failed
 * write step; -ENOMEM */
MUST_CHECK int authority_create(const char *path, struct errmsg *msg);

/* Errors, described in `msg`: those of pem_file_read() */
MUST_CHECK int authority_load(const char *path,
                              struct authority **ret_authority,
                              struct errmsg *msg);

/* NULL is allowed. */
void authority_free(struct authority *authority);

/* Whether `authority` is among the certificates in the PEM text
 * `authorities`. */
bool authority_is_in_bundle(const struct authority *authority,
                            const char *authorities);

/* How long identities are valid by default: ten years, in seconds. */
constexpr int64_t AUTHORITY_VALID_S = (int64_t)3650 * 86400;

/* Create a key and a certificate for `role`, valid for `valid_s` seconds from
 * now. They are written, in the format of identity_load(), to a new file that
 * only its owner can read. Errors: those of authority_create() */
MUST_CHECK int authority_issue(const struct authority *authority,
                               const struct role *role,
                               int64_t valid_s,
                               const char *path,
                               struct errmsg *msg);

/* Lifetime of the renewable identities that nodes issue to each other: a year,
 * in seconds. */
constexpr int64_t AUTHORITY_RENEWABLE_VALID_S = (int64_t)365 * 86400;

/* Issue a certificate for `role` and the key in a signing request
 * (common/tls/key_request.h). `request` may be untrusted input. `*ret_pem`
 * holds the new certificate and the authority's; the caller frees it.
 *
 * Errors: -EINVAL  The request is malformed, its key is weak, or it does not
 *                  prove possession of the key.
 *         -ENOMEM  Out of memory. */
MUST_CHECK int authority_sign_request(const struct authority *authority,
                                      const char *request,
                                      const struct role *role,
                                      int64_t valid_s,
                                      char **ret_pem);

constexpr int AUTHORITY_FINGERPRINT_SIZE = 32;

/* The SHA-256 of the authority's certificate. Errors: -ENOMEM */
MUST_CHECK int authority_fingerprint(
    const struct authority *authority,
    uint8_t digest[AUTHORITY_FINGERPRINT_SIZE]);

/* Compute a MAC of at most 32 bytes over `data`: an HMAC-SHA256 keyed with the
 * authority's private key. Errors: -ENOMEM */
MUST_CHECK int authority_mac(const struct authority *authority,
                             const uint8_t *data,
                             size_t size,
                             uint8_t *mac,
                             size_t mac_size);
