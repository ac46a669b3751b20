/* Makes a volume read-only without losing what its mounts have cached. */
#pragma once

#include "transfer/mirror/site.h"

/* The site has an administrator's identity. With `is_forced`, a mount that
 * does not confirm in time causes only a warning. After an error, the volume
 * may be draining. Errors, described in `msg`: -EBUSY such a mount; -EINTR;
 * those of site.h */
MUST_CHECK int mirror_freeze(const struct site *site,
                             bool is_forced,
                             struct errmsg *msg);

/* A dormant session may have no report, and mirror_freeze() then passes it.
 * Check that `snapshot`, which was taken since, has missed no leases of such a
 * session. `is_forced` and the errors are as for mirror_freeze(). */
MUST_CHECK int mirror_freeze_confirm(const struct site *site,
                                     const Gabion__Snapshot *snapshot,
                                     bool is_forced,
                                     struct errmsg *msg);
