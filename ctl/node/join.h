/* `gabion node token` and `gabion node join`: making a machine a node without
 * copying keys manually. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/tls/join_token.h"
#include "ctl/node/host_setup.h"

/* Default lifetime of a token, in seconds. */
constexpr unsigned JOIN_VALID_S = 86400;

/* Create a join token for the `n_nodes` from `node` on, with the authority in
 * the file `authority`. No node is contacted.
 *
 * Errors, described in `msg`: those of authority_load() */
MUST_CHECK int join_make_token(const char *authority,
                               uint32_t node,
                               uint32_t n_nodes,
                               uint32_t valid_s,
                               char text[JOIN_TOKEN_SIZE],
                               struct errmsg *msg);

/* Print the command with which a machine that has `n_nodes` disks uses a token,
 * as an indented line. `address` is that of the node with the authority.
 * `metadata` is the value for --metadata, or NULL. */
void join_print_command(const char *token,
                        const char *address,
                        uint32_t n_nodes,
                        bool has_data,
                        const char *metadata,
                        FILE *file);

/* Exchange `token` for the identities of its nodes at whichever of `hosts`
 * (node addresses) holds the authority. Writes them and the nodes' other files,
 * and starts the nodes, as `setup` specifies. The private keys are generated
 * locally and never sent. After a failure, the token still joins its remaining
 * nodes.
 *
 * Errors, described in `msg`: -EINVAL not a token; -EKEYEXPIRED; -EHOSTUNREACH
 * no host replies; -EACCES another cluster, or the token is rejected; -EEXIST
 * the token has been used, or the directory has the files of another cluster;
 * those of host_setup.h; write errors */
MUST_CHECK int join_cluster(const char *token,
                            char *const *hosts,
                            size_t n_hosts,
                            const struct host_setup *setup,
                            struct errmsg *msg);
