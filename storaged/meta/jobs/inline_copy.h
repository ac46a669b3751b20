/* Encrypts or decrypts the inline bytes of a file whose policy has changed, as
 * the new policy requires. */
#pragma once

#include <stdint.h>

#include "common/crypto/key_ring.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/query/meta_read_rewrite.h"

/* Convert the next batch of inline bytes that do not match the policy of the
 * file in `note`, starting at `*offset`, and advance `*offset` past them.
 * `*ret_commit` replaces the bytes with the converted copy, provided that the
 * file has not changed. The caller frees it with
 * gabion__commit_writes__free_unpacked().
 *
 * Errors: -ENOENT nothing is left to convert; -ENOKEY; those of
 *                 meta_read_layout() */
MUST_CHECK int inline_copy_make(struct meta_reader *reader,
                                const struct meta_rewrite_item *note,
                                struct key_ring *keys,
                                uint64_t *offset,
                                Gabion__CommitWrites **ret_commit);
