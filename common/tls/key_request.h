/* A new key, and the request for a certificate for it: the key never leaves the
 * machine, and until it is saved it is in memory only. */
#pragma once

#include "common/err.h"
#include "common/tls/identity.h"

struct key_request;

/* Errors: -ENOMEM */
MUST_CHECK int key_request_new(struct key_request **ret_request);

/* NULL is allowed. */
void key_request_free(struct key_request *request);

/* What to send to whoever has the authority (authority_certify()): PEM text.
 * Borrowed. */
const char *key_request_text(const struct key_request *request);

/* Write the identity that the certificates `pem` make of the key, its own
 * first, in the place of the file `path`, durably; its owner alone can read it.
 * Check it by identity_load(). Errors, told in `msg`: -EPROTO they are not for
 * this key; that of a step of writing; -ENOMEM */
MUST_CHECK int key_request_save(const struct key_request *request,
                                const char *pem,
                                const char *path,
                                struct errmsg *msg);

/* Likewise in memory only. Errors: -EPROTO; those of identity_parse() */
MUST_CHECK int key_request_identify(const struct key_request *request,
                                    const char *pem,
                                    struct identity **ret_identity,
                                    struct errmsg *msg);
