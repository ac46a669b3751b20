/* `gabion policy` without a mount, for a path from the root of the filesystem.
 * The calls are connected, and all errors are described in `msg`. */
#pragma once

#include "cli/admin/tree_path.h"
#include "cli/tree_command.h"
#include "common/object/policy.h"

struct policy_texts {
    char policy[POLICY_TEXT_SIZE];
    char stored[POLICY_TEXT_SIZE]; /* see stored_coding.h; "": none */
};

/* Errors: those of light_client.h */
MUST_CHECK int cluster_policy_get(const struct tree_call *call,
                                  const struct tree_path *path,
                                  struct policy_texts *ret_texts,
                                  struct errmsg *msg);

/* Set the policy in the second operand, and with -R also below `path` and in
 * its trash. An inode that refuses is reported on standard error, and the
 * others are still changed. Errors: -EPERM some have refused; those of
 * meta_client.h */
MUST_CHECK int cluster_policy_set(const struct tree_call *call,
                                  const struct tree_path *path,
                                  struct errmsg *msg);

/* Call before `policy` becomes the default.
 * Errors: -ENOSPC the reservations that follow the default would not fit */
MUST_CHECK int cluster_policy_check_default(const struct tree_call *call,
                                            uint32_t policy,
                                            struct errmsg *msg);

/* Make two copies the default policy, unless that has redundancy already.
 * Errors: those of map_change.h */
MUST_CHECK int cluster_policy_default_to_mirror(struct rpc_client *rpc,
                                                struct cluster_map *map,
                                                struct errmsg *msg);

/* Convert the files that follow the default policy to its coding. Unless it
 * `spares_own`, so are those whose own policy has no redundancy; they keep
 * their compression and their encryption. Errors: those of meta_client.h */
MUST_CHECK int cluster_policy_protect(const struct tree_call *call,
                                      bool spares_own,
                                      struct errmsg *msg);

/* Say on standard error how many inodes have kept their encryption, if any. */
void cluster_policy_note_kept(uint64_t n);
