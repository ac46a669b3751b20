/* gabion send and gabion receive, which gabion-transfer runs. */
#pragma once

#include "ctl/tree/tree_command.h"

extern const struct tree_group send_group;
extern const struct tree_group receive_group;

/* Check how a call of these two groups combines its options.
 * Errors: -EINVAL, described in `msg` */
MUST_CHECK int send_check_options(const struct tree_call *call,
                                  struct errmsg *msg);
