/* The option `remount`. It changes the kernel's flags of a mount, and the
 * options of fusefs/options/changes.h. Any other option must be as the running
 * client has it. */
#pragma once

#include "fusefs/options/options.h"

/* With `is_complete`, as in the reload of a unit, an option that is not named
 * returns to its default. Otherwise it stays.
 *
 * For root, this replaces the process by mount(8), which changes the flags
 * without a helper. Other users must leave the flags as they are.
 * Errors: described in `msg` */
MUST_CHECK int remount_run(const struct options *options,
                           bool is_complete,
                           struct errmsg *msg);
