/* `gabion trash`. */
#pragma once

#include "ctl/tree/tree_command.h"

extern const struct tree_group trash_group;

/* The tree_command.run of `set` and of `restore`. */
MUST_CHECK int trash_set(const struct tree_call *call, struct errmsg *msg);
MUST_CHECK int trash_restore(const struct tree_call *call, struct errmsg *msg);
