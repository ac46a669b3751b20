/* Nothing that a confined client stores gives a privilege on another machine
 * (docs/design/access-control.md).
 *
 * A request does not show whether the inode that it changes is privileged, so
 * the state machine enforces this rule. Both functions have an effect only for
 * the op of a confined client, from feature level 7. */
#pragma once

#include "storaged/meta/apply/apply_internal.h"

/* Call before an inode is created or linked, or its mode, owner or xattrs
 * change. Errors: -EPERM it is a device */
MUST_CHECK int apply_privileges_check(const struct apply *apply,
                                      const struct meta_inode *inode);

/* Call after such a change, a change of the data, or a rename. It removes the
 * capabilities and, except from a directory, the set-ID bits for other ids than
 * Op.given_uid and given_gid. The caller writes the inode. Errors: those of
 * SQLite */
MUST_CHECK int apply_privileges_strip(const struct apply *apply,
                                      struct meta_inode *inode);
