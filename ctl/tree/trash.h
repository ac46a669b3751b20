/* `gabion trash`. */
#pragma once

#include "ctl/tree/trash_view.h"

extern const struct tree_group trash_group;

/* The tree_command.run of `set` and of `restore`. */
MUST_CHECK int trash_set(const struct tree_call *call, struct errmsg *msg);
MUST_CHECK int trash_restore(const struct tree_call *call, struct errmsg *msg);

/* Store a rule. The directory's ancestors are kept as long, since its paths
 * lead through them. Errors: those of trash_view_change() */
MUST_CHECK int trash_put_rule(struct trash_view *view,
                              uint64_t directory,
                              const Gabion__TrashRule *wanted);
