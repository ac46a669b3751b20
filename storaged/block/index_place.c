#include "storaged/block/index_place.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

/* A file that cannot be examined is assumed to exist. */
static bool exists(const char *data, const char *name)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof path, "%s/%s", data, name);
    return access(path, F_OK) == 0 || errno != ENOENT;
}

bool index_place_is_apart(const char *data)
{
    return !exists(data, INDEX_PLACE_LOCAL) && exists(data, INDEX_PLACE_STAMP);
}

const char *index_place_find(const char *data)
{
    return index_place_is_apart(data) ? INDEX_PLACE_APART : INDEX_PLACE_LOCAL;
}
