/* `gabion node maintenance`: no rebuilding during a planned reboot. */
#pragma once

#include "common/err.h"
#include "ctl/invocation.h"

/* Begin or, with --cancel, end the maintenance of the nodes that the operands
 * name by id, by address or by host. A host's dead nodes are left out.
 * Errors, described in `msg`: -ENOENT an operand names no node, or only dead
 * ones; -ENOMEM; those of map_change_administer() */
MUST_CHECK int maintenance_set(const struct invocation *invocation,
                               struct errmsg *msg);
