/* The ZIP archives of `mc admin cluster iam export` and `mc admin cluster
 * bucket export`. Nothing is written to disk, so the names in them are only
 * labels. */
#pragma once

#include <jansson.h>

#include "common/err.h"

/* Of one archive, unpacked. */
constexpr unsigned EXPORT_FILES_MAX = 100000;
constexpr unsigned EXPORT_SIZE_MAX = 16u << 20;

/* Add the files of an archive to the object `files`, as strings under their
 * names, without any folder but the last. Neither need be UTF-8.
 * Errors, described in `msg`: those of open(2); -EINVAL it is no archive, is
 * damaged, exceeds a limit, lacks the folders, or has a name that `files` has
 * already; -ENOMEM */
MUST_CHECK int export_read(const char *path, json_t *files, struct errmsg *msg);
