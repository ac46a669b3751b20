/* The file that is this process's stderr, and so has its log. It is opened
 * again once its name has been given to another file, or removed. */
#pragma once

#include "common/err.h"

/* Open it for appending. Call before another thread logs.
 * Errors: those of open(2) */
MUST_CHECK int log_file_open(const char *path);

/* Follow a rotation, if there is such a file. After an error the old file stays
 * in use. Thread-safe. */
void log_file_follow(void);
