/* Normalized absolute paths. */
#pragma once

#include <string.h>

/* Whether `path` is `top` or below it. */
static inline bool path_is_within(const char *path, const char *top)
{
    size_t n = strcmp(top, "/") == 0 ? 0 : strlen(top);

    return strncmp(path, top, n) == 0 && (path[n] == '\0' || path[n] == '/');
}
