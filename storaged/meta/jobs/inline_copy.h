/* Inline bytes of a file whose policy has changed: a copy that is encrypted, or
 * not any more, as the policy asks for. */
#pragma once

#include <stdint.h>

#include "common/crypto/key_ring.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/query/meta_read_rewrite.h"

/* Copy what is inline and not as it should be, from `*offset` of the noted file
 * on, a portion at a time; `*offset` is moved behind it. `*ret_commit` puts the
 * copy into the place of the bytes, if the file is still the same; it is to be
 * freed by gabion__commit_writes__free_unpacked().
 *
 * Errors: -ENOENT there is nothing more; -ENOKEY; those of meta_read_layout()
 */
MUST_CHECK int inline_copy_make(struct meta_reader *reader,
                                const struct meta_note *note,
                                struct key_ring *keys,
                                uint64_t *offset,
                                Gabion__CommitWrites **ret_commit);
