/* Reads only the part of the trash that concerns one path. */
#pragma once

#include "ctl/tree/trash/trash_view.h"

/* Append the entries at, below and above the view's `top` to its pages, and
 * name the live directories on the way.
 *
 * Errors: -E2BIG reading the whole trash is cheaper or necessary; those of
 * trash_view_load() */
MUST_CHECK int trash_walk(struct trash_view *view);
