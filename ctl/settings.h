/* `gabion config`: the settings of the running cluster. */
#pragma once

#include "common/err.h"
#include "ctl/invocation.h"

/* Print the settings that the operands name, or all, as "name = value" lines.
 * Of a single setting only the value is printed. Errors: -EINVAL no such
 * setting, described in `msg` */
MUST_CHECK int settings_get(const struct invocation *invocation,
                            struct errmsg *msg);

/* Change a setting and print it. The operands are "NAME VALUE" or
 * "NAME = VALUE", split into words in any way.
 * Errors, described in `msg`: -EINVAL; those of map_change_administer() */
MUST_CHECK int settings_set(const struct invocation *invocation,
                            struct errmsg *msg);
