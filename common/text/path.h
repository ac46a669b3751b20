/* Parts of paths. */
#pragma once

#include <string.h>

/* Whether `path` is `top` or below it. Both are normalized and absolute. */
static inline bool path_is_within(const char *path, const char *top)
{
    size_t n = strcmp(top, "/") == 0 ? 0 : strlen(top);

    return strncmp(path, top, n) == 0 && (path[n] == '\0' || path[n] == '/');
}

/* What follows the last slash of `path`, or all of it. */
static inline const char *path_last_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash != nullptr ? slash + 1 : path;
}
