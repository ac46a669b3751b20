/* `gabion node maintenance`: no rebuilding during a planned reboot. */
#pragma once

#include "cli/tree_command.h"
#include "common/err.h"

/* Begin or, with --cancel, end the maintenance of the nodes that the operands
 * name by id, by address or by host. A host's dead nodes are left out.
 * Errors, described in `msg`: -ENOENT an operand names no node, or only dead
 * ones; -ENOMEM; those of map_change_administer() */
MUST_CHECK int maintenance_set(const struct tree_call *call,
                               struct errmsg *msg);
