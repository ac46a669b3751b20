/* `gabion watch`: a listener that prints the feed of changes (docs/watch.md).
 */
#pragma once

#include "cli/tree_command.h"

struct watch_options {
    const char *cursor_file; /* borrowed; NULL: none */
    uint32_t keep_s;
    unsigned kinds; /* a bit for each enum feed_kind to print */
    bool is_once;
    bool prints_cursors;
};

/* Print the changes of the call's operand. Returns 0 after SIGINT or SIGTERM,
 * when the reader of the output has gone or, with `is_once`, at the present.
 *
 * Errors, described in `msg`: -ENOENT the operand is missing or was removed;
 * -EHOSTUNREACH; -EIO the output has failed; those of tree_path_find_as(),
 * watch_cursor.h and feed_read() */
MUST_CHECK int watch_run(const struct tree_call *call,
                         const struct watch_options *options,
                         struct errmsg *msg);
