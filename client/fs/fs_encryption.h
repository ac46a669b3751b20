/* Nothing enters an encrypted directory as plaintext. As with fscrypt, such a
 * rename or link fails, and mv(1) then copies.
 *
 * The client checks this before it defers the op. Shards do not, because it is
 * the client that encrypts. Gateways and restores use other calls, and set the
 * policy of what they create. A file that a rollback moves keeps its policy. */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct client;

/* Errors of both: -EXDEV the inode is plaintext, and `directory` is encrypted;
 * those of fs_attr_get() and fs_lookup() */
MUST_CHECK int fs_encryption_check_link(struct client *client,
                                        uint64_t ino,
                                        uint64_t directory);
MUST_CHECK int fs_encryption_check_rename(struct client *client,
                                          uint64_t parent,
                                          const char *name,
                                          uint64_t directory);
