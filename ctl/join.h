/* `gabion node token` and `gabion node join`: how a machine becomes a node
 * without anybody carrying keys. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/tls/join_token.h"

/* How long a token is good by default, in seconds. */
#define JOIN_VALID_S 86400u

/* Make a join token for the node by the authority in a file; nobody is asked.
 * Errors, told in `msg`: those of authority_load() */
MUST_CHECK int join_make_token(const char *authority,
                               uint32_t node,
                               uint32_t valid_s,
                               char text[JOIN_TOKEN_SIZE],
                               struct errmsg *msg);

/* Get the identity that `token` promises from whichever of the hosts, nodes'
 * addresses, has the authority, and write it to the directory `dir`, with what
 * else the node needs (node_files.h). The key is made here and stays here. What
 * to do next is told in `file`.
 *
 * Errors, told in `msg`: -EINVAL no token; -EKEYEXPIRED; -EHOSTUNREACH none of
 * the hosts answers; -EACCES another cluster, or it refuses the token; -EEXIST
 * the token has been used, or `dir` has the files of another cluster; those of
 * writing */
MUST_CHECK int join_cluster(const char *token,
                            char *const *hosts,
                            size_t n_hosts,
                            const char *dir,
                            FILE *file,
                            struct errmsg *msg);
