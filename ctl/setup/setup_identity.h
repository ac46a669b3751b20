/* A client's identity file, on its way from `gabion client add` to /etc/gabion.
 * After its PEM blocks, a line names the hosts to which the client can connect.
 */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/memory/arena.h"
#include "common/tls/identity.h"

/* Append that line to a new file. Errors, described in `msg`: those of write(2)
 */
MUST_CHECK int setup_identity_add_hosts(const char *path,
                                        const struct cluster_map *map,
                                        struct errmsg *msg);

/* The hosts of that line; NULL if the file has none. */
const char *setup_identity_read_hosts(const char *path, struct arena *arena);

/* Copying may have made the file accessible to all users, which identity_load()
 * refuses. If it is an identity, take those rights away, with a note on stderr.
 */
void setup_identity_protect(const char *path);

/* Choose the path at which to install the identity.
 * Errors, described in `msg`: -EEXIST another file has it */
MUST_CHECK int setup_identity_choose_path(const struct identity *identity,
                                          struct arena *arena,
                                          const char **ret_path,
                                          struct errmsg *msg);

/* Copy the file `from` to that path, unless a later issue is installed, and
 * make it the default identity unless there is one. `*ret_is_default` is
 * whether it is the default afterwards.
 * Errors, described in `msg`: those of reading and writing */
MUST_CHECK int setup_identity_install(const struct identity *identity,
                                      const char *from,
                                      const char *path,
                                      bool *ret_is_default,
                                      struct errmsg *msg);
