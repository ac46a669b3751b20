/* The trial mount, which uses mount(8) as the machine will at boot. */
#pragma once

#include "common/err.h"

/* Mount `source` on a temporary directory, examine its root, and unmount it.
 * `options` may be NULL. `*ret_has_stable_device` is whether the machine
 * supports that option. Errors: described in `msg` */
MUST_CHECK int setup_trial_run(const char *source,
                               const char *identity,
                               const char *options,
                               bool *ret_has_stable_device,
                               struct errmsg *msg);
