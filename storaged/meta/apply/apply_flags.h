/* What the flags of chattr(1) forbid (common/file_flags.h). Each check passes
 * for an op with Op.ignores_flags. */
#pragma once

#include "storaged/meta/apply/apply_internal.h"

/* Apply a SetAttr that has a `flags_mask`. */
MUST_CHECK int apply_flags_set(struct apply *apply, const Gabion__SetAttr *op);

/* Check that the op may change the inode, or one of its names. Errors: -EPERM
 */
MUST_CHECK int apply_flags_check_op(const Gabion__Op *op,
                                    const struct meta_inode *inode);

/* Check that the op may change an entry of the directory, which refers to
 * `old_ino`, or is new if that is 0. Errors: -EPERM */
MUST_CHECK int apply_flags_check_entry(const Gabion__Op *op,
                                       const struct meta_inode *directory,
                                       uint64_t old_ino);

/* Check a step against its inode as it is before the step. Errors: -EPERM */
MUST_CHECK int apply_flags_check_step(const Gabion__TxnStep *step,
                                      const struct meta_inode *inode);

/* Check a commit, whose extents must be valid. Errors: -ESTALE; -EUCLEAN the
 * data is late, so its mount saves it in a conflict file */
MUST_CHECK int apply_flags_check_write(const Gabion__Op *op,
                                       const Gabion__FileWrite *file,
                                       const struct meta_inode *inode);
