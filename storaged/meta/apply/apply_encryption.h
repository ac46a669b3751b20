/* What enters an encrypted directory is encrypted, from feature level 7
 * (docs/design/encoding.md).
 *
 * A current mount refuses such a rename or link itself. One of 0.6.0 does not,
 * and may have reported success already, so the shard encrypts the file instead
 * of refusing the op. No client defers the move of a directory, whose contents
 * a shard cannot reach, so that move is refused.
 *
 * If the directory is in another shard than the inode, the steps carry its
 * policy. The directory's shard rejects a plan without it, and the coordinator
 * repeats the op with it. `policy` is that of the directory. */
#pragma once

#include "storaged/meta/apply/apply_internal.h"

/* Call before the inode moves to another directory. Errors: -EXDEV */
MUST_CHECK int apply_encryption_check_move(const struct apply *apply,
                                           const struct meta_inode *inode,
                                           uint32_t policy);

/* Call when the inode enters a directory. A retained file keeps its policy. The
 * caller writes the inode. Errors: those of SQLite */
MUST_CHECK int apply_encryption_follow(const struct apply *apply,
                                       struct meta_inode *inode,
                                       uint32_t policy);

/* The policy of a directory that a step's inode enters.
 * Errors: those of SQLite */
MUST_CHECK int apply_encryption_find(const struct apply *apply,
                                     const Gabion__TxnStep *step,
                                     uint64_t directory,
                                     uint32_t *ret_policy);

/* Call in the trial of a name step. Errors: -EAGAIN the steps lack the policy,
 * which the op's result then has */
MUST_CHECK int apply_encryption_check_step(const struct apply *apply,
                                           const Gabion__TxnStep *step,
                                           uint32_t policy);
