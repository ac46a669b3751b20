/* A new private key and its certificate signing request. The key never leaves
 * the machine, and exists only in memory until it is saved. */
#pragma once

#include "common/err.h"
#include "common/tls/identity.h"

struct key_request;

/* Errors: -ENOMEM */
MUST_CHECK int key_request_new(struct key_request **ret_request);

/* NULL is allowed. */
void key_request_free(struct key_request *request);

/* The signing request as PEM text, for authority_sign_request(). Borrowed. */
const char *key_request_text(const struct key_request *request);

/* Combine the key with the certificates in `pem` (the key's own first) into an
 * identity, and durably replace the file `path` with it. Only its owner can
 * read the file. The caller checks it with identity_load().
 *
 * Errors, described in `msg`: -EPROTO the certificates are not for this key;
 * that of a failed write step; -ENOMEM */
MUST_CHECK int key_request_save(const struct key_request *request,
                                const char *pem,
                                const char *path,
                                struct errmsg *msg);

/* Like key_request_save(), but builds the identity in memory only. Errors:
 * -EPROTO; those of identity_parse() */
MUST_CHECK int key_request_to_identity(const struct key_request *request,
                                       const char *pem,
                                       struct identity **ret_identity,
                                       struct errmsg *msg);
