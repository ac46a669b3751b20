/* Who this program is to the rest of its cluster, and whom it believes: one PEM
 * file with its own certificate first, the key of that, and the certificates of
 * the cluster's authorities (common/tls/authority.h).
 *
 * A certificate says who somebody is by a URI among its alternative names,
 * "gabion:node/3" (common/tls/role.h). Those of nodes have the name
 * IDENTITY_HOST, too: whoever calls looks for it, and for no address. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/tls/role.h"

#define IDENTITY_HOST       "node.gabion"
#define IDENTITY_URI_PREFIX "gabion:"

struct identity; /* counted; does not change */

/* Read the file and check all that the others will: that the certificate is
 * valid now, that one of the authorities has signed it, that it has a role.
 *
 * Errors, told in `msg`: -EKEYEXPIRED it has expired; -EINVAL it is no good;
 * those of pem_file_read() */
MUST_CHECK int identity_load(const char *path,
                             struct identity **ret_identity,
                             struct errmsg *msg);

/* Likewise from the text of such a file, which `msg` calls `name`. */
MUST_CHECK int identity_parse(const char *text,
                              const char *name,
                              struct identity **ret_identity,
                              struct errmsg *msg);

/* Which content of a file was looked at last; zero: none. */
struct identity_stamp {
    int64_t changed_ns;
    uint64_t inode;
};

/* Load the file if it is another one than at the last look, which `stamp`
 * remembers. Errors: -EALREADY it is the same; -ENOENT; those of
 * identity_load(), once for each content */
MUST_CHECK int identity_load_changed(const char *path,
                                     struct identity_stamp *stamp,
                                     struct identity **ret_identity,
                                     struct errmsg *msg);

/* Somebody who has no name, and knows whom to believe: those whose certificates
 * are by `authorities`, PEM text. It can call servers that want to know nothing
 * (rpc_guard). Its role, certificate and key are NULL. Errors: -ENOMEM */
MUST_CHECK int identity_new_nameless(const char *authorities,
                                     struct identity **ret_identity);

/* NULL is allowed in both. */
struct identity *identity_ref(struct identity *identity);
void identity_unref(struct identity *identity);

/* Whether both show the same certificate. NULL is one of its own. */
bool identity_is_same(const struct identity *a, const struct identity *b);

/* Borrowed. */
const struct role *identity_role(const struct identity *identity);

/* When the certificate was made and when it expires, in seconds since the
 * epoch. */
int64_t identity_made_s(const struct identity *identity);
int64_t identity_expires_s(const struct identity *identity);

/* The parts as PEM text. Borrowed; the key is secret. */
const char *identity_certificate(const struct identity *identity);
const char *identity_key(const struct identity *identity);
const char *identity_authorities(const struct identity *identity);
