/* The option `remount`. Only the kernel's flags of a mount can change, so any
 * other option must be as the running client has it. */
#pragma once

#include "fusefs/options/options.h"

/* Replace this process by mount(8), which changes the flags without a helper.
 * Returns only after an error, which `msg` describes. */
void remount_run(const struct options *options, struct errmsg *msg);
