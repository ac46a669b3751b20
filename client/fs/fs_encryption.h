/* Nothing enters an encrypted directory as plaintext. As with fscrypt, such a
 * rename or link fails, and mv(1) then copies.
 *
 * The client checks this before it defers the op. After a race with a change of
 * the policy, the shard encrypts the file (docs/design/encoding.md). */
#pragma once

#include <stdint.h>

#include "common/err.h"

#include "client/api/fs_whole.h"

/* Both set `*ret_policy` to the op's Op.entered_policy.
 * Errors: -EXDEV `directory` is encrypted, and the inode or one below it is
 * plaintext; those of fs_attr_get(), fs_lookup() and leases_flush() */
MUST_CHECK int fs_encryption_check_link(struct client *client,
                                        uint64_t ino,
                                        uint64_t directory,
                                        uint32_t *ret_policy);
MUST_CHECK int fs_encryption_check_rename(struct client *client,
                                          struct fs_name from,
                                          uint64_t directory,
                                          uint32_t *ret_policy);
