/* Promised data that is late, while another client has written to its file or
 * removed it (invariant W3 of docs/design/write-back.md).
 *
 * The data may be the copy of something that the program has removed since, and
 * the mount cannot know of what. So it saves the data in a new file before it
 * sends its later changes. Only if that fails must it cancel them (W2). The
 * bytes are in memory and have granted space (W1), so they go inline. */
#pragma once

#include "client/file/file.h"

/* Save the file's `flushing` beside `origin`. Only flush_lock is held.
 * Errors: those of file_meta.create_conflict() and commit(); -ENOENT; -ENOMEM
 */
MUST_CHECK int file_conflict_save(struct file *file,
                                  const struct file_origin *origin);
