/* A program's TLS identity and the authorities that it trusts. One PEM file
 * holds the program's certificate (first), its private key, and the
 * certificates of the cluster's authorities (common/tls/authority.h).
 *
 * A certificate states its holder's role as a URI among its subject alternative
 * names, such as "gabion:node/3" (common/tls/role.h). Node certificates also
 * have the name IDENTITY_HOST, which TLS verifies instead of the address. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/tls/role.h"

#define IDENTITY_HOST       "node.gabion"
#define IDENTITY_URI_PREFIX "gabion:"

struct identity; /* reference-counted, immutable */

/* Read the file and make the checks that peers will make: the certificate is
 * currently valid, is signed by one of the authorities, and has a role.
 *
 * Errors, described in `msg`: -EKEYEXPIRED the certificate has expired;
 * -ERR_NOT_YET_VALID it is not valid yet; -EINVAL it is otherwise invalid;
 * those of pem_file_read() */
MUST_CHECK int identity_load(const char *path,
                             struct identity **ret_identity,
                             struct errmsg *msg);

/* Like identity_load(), but from the file's `text`. `msg` refers to it as
 * `name`. */
MUST_CHECK int identity_parse(const char *text,
                              const char *name,
                              struct identity **ret_identity,
                              struct errmsg *msg);

/* The text of a file with this identity, which is secret. The caller frees it.
 * NULL when out of memory. */
char *identity_print(const struct identity *identity);

/* Like identity_parse(), for an identity that is in use already, and so may
 * have expired. */
MUST_CHECK int identity_restore(const char *text,
                                struct identity **ret_identity,
                                struct errmsg *msg);

/* Read the role of a certificate (PEM text), without verifying its signature.
 * Errors: -EINVAL */
MUST_CHECK int identity_certificate_role(const char *certificate,
                                         struct role *ret_role);

/* Identifies the version of a file that was last checked; zero: none. */
struct identity_stamp {
    int64_t changed_ns;
    uint64_t inode;
};

/* Load the file if it has changed since the check recorded in `stamp`.
 *
 * Errors: -EALREADY it is unchanged; -ENOENT; those of identity_load(), once
 * for each version of the file */
MUST_CHECK int identity_load_changed(const char *path,
                                     struct identity_stamp *stamp,
                                     struct identity **ret_identity,
                                     struct errmsg *msg);

/* Create an anonymous identity that trusts certificates signed by `authorities`
 * (PEM text). It can call servers that require no client certificate (see
 * rpc_guard). Its role, certificate and key are NULL. Errors: -ENOMEM */
MUST_CHECK int identity_new_anonymous(const char *authorities,
                                      struct identity **ret_identity);

/* identity_ref() and identity_unref() accept NULL. */
struct identity *identity_ref(struct identity *identity);
void identity_unref(struct identity *identity);

/* Whether `a` and `b` have the same certificate. NULL equals only NULL. */
bool identity_is_same(const struct identity *a, const struct identity *b);

/* Borrowed. */
const struct role *identity_role(const struct identity *identity);

/* When the certificate was made and when it expires, in seconds since the
 * epoch. */
int64_t identity_issued_s(const struct identity *identity);
int64_t identity_expires_s(const struct identity *identity);

/* Whether the certificate has become valid and has not expired. */
bool identity_is_in_date(const struct identity *identity);

/* When the authority that has signed the certificate expires. */
int64_t identity_authority_expires_s(const struct identity *identity);

/* When the first certificate in a PEM text expires; 0 if there is none. */
int64_t identity_pem_expires_s(const char *pem);

/* The parts as PEM text. Borrowed; the key is secret. */
const char *identity_certificate(const struct identity *identity);
const char *identity_key(const struct identity *identity);
const char *identity_authorities(const struct identity *identity);
