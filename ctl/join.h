/* `gabion node token` and `gabion node join`: making a machine a node without
 * copying keys manually. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/tls/join_token.h"

/* Default lifetime of a token, in seconds. */
#define JOIN_VALID_S 86400u

/* Create a join token for `node` with the authority in the file `authority`. No
 * node is contacted.
 *
 * Errors, described in `msg`: those of authority_load() */
MUST_CHECK int join_make_token(const char *authority,
                               uint32_t node,
                               uint32_t valid_s,
                               char text[JOIN_TOKEN_SIZE],
                               struct errmsg *msg);

/* Exchange `token` for a node identity at whichever of `hosts` (node addresses)
 * holds the authority. Writes the identity and the node's other files
 * (node_files.h) to the directory `dir`, and prints the next steps to `file`.
 * The private key is generated locally and never sent.
 *
 * Errors, described in `msg`: -EINVAL not a token; -EKEYEXPIRED; -EHOSTUNREACH
 * no host replies; -EACCES another cluster, or the token is rejected; -EEXIST
 * the token has been used, or `dir` has the files of another cluster; write
 * errors */
MUST_CHECK int join_cluster(const char *token,
                            char *const *hosts,
                            size_t n_hosts,
                            const char *dir,
                            FILE *file,
                            struct errmsg *msg);
