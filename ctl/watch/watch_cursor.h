/* The cursor file of `gabion watch`. Its one line has "d" for a directory or
 * "f" for a file in it, that directory's inode, a dot, and the feed's cursor.
 */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct watch_cursor {
    const char *path; /* borrowed; NULL: it is not open */
    int lock;         /* owned: of PATH.lock, because the file is replaced */
    char *line;       /* owned: as in the file; NULL: that does not exist */

    /* The parts of `line`. */
    bool is_of_file;
    uint64_t root;
    const char *position; /* borrowed */
};

/* Lock the file, and read it if it exists. Close the cursor also after an
 * error. Errors, described in `msg`: -EBUSY; -EBADMSG it has no cursor; those
 * of open(2) */
MUST_CHECK int watch_cursor_open(const char *path,
                                 struct watch_cursor *ret_cursor,
                                 struct errmsg *msg);
void watch_cursor_close(struct watch_cursor *cursor);

/* A line without its end, which the caller frees. NULL when out of memory. */
MUST_CHECK char *watch_cursor_format(bool is_of_file,
                                     uint64_t root,
                                     const char *position);

/* Replace the file atomically and durably.
 * Errors, described in `msg`: those of fd_replace_file() */
MUST_CHECK int watch_cursor_store(struct watch_cursor *cursor,
                                  const char *line,
                                  struct errmsg *msg);

/* Describe in `msg` that the file is unusable, and return -EBADMSG. */
int watch_cursor_refuse(const struct watch_cursor *cursor,
                        const char *reason,
                        struct errmsg *msg);
