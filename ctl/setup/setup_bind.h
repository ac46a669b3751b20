/* Whether a new mount should be a bind mount of one that the machine has: see
 * client/api/mount_overlap.h. */
#pragma once

#include "common/memory/arena.h"
#include "common/tls/identity.h"
#include "ctl/setup/setup_units.h"

#include "client/api/mount_overlap.h"

/* Turn `entry`, which has only the user's options, into a bind mount of the
 * other mount. That is not done if the two would differ in their rights, and
 * stderr then gets a warning. New strings are in the arena.
 *
 * Errors, described in `msg`: -EEXIST the other mount is the inner one; -EINVAL
 * a bind mount cannot have these options; those of stat(2) */
MUST_CHECK int setup_bind_consider(const struct mount_overlap *other,
                                   const struct identity *identity,
                                   struct setup_entry *entry,
                                   struct arena *arena,
                                   struct errmsg *msg);
