/* Warns before a command does something that is valid but dangerous. */
#pragma once

#include "common/err.h"

/* Print `warning` to standard error. Then ask whether to continue, unless
 * `is_given` or a standard stream is not a terminal, as in a script.
 *
 * Errors: -ECANCELED the answer is not yes; described in `msg` */
MUST_CHECK int consent_ask(const char *warning,
                           bool is_given,
                           struct errmsg *msg);
