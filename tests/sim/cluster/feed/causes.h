/* Compares a listener's notices with the calls of the programs. */
#pragma once

#include "tests/sim/cluster/feed/replay.h"

/* End the run unless each notice has a call of its client as its cause, and
 * each certain change after `since_ns` has a notice. `tree` is the final one.
 */
void causes_check(const struct notices *notices,
                  int64_t since_ns,
                  const struct replay *tree);
