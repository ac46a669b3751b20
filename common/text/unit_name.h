/* The names that systemd gives to the units of paths: see systemd.unit(5). */
#pragma once

#include "common/err.h"

constexpr int UNIT_NAME_SIZE = 256;

/* The name for the normalized absolute `path`, such as "mnt-a\x2db.mount" for
 * "/mnt/a-b" and the type "mount". Errors: -ENAMETOOLONG */
MUST_CHECK int unit_name_of_path(const char *path,
                                 const char *type,
                                 char ret_name[UNIT_NAME_SIZE]);
