/* The beginnings of the names under which commands build or park inodes.
 * Listeners treat these names as outside the tree. */
#pragma once

#include <string.h>

#define TEMPORARY_OF_CONVERT ".gabion-volume-"
#define TEMPORARY_OF_RECEIVE ".gabion-receive-"
#define TEMPORARY_OF_RESTORE ".gabion-restore-"

/* `name` need not be terminated. */
static inline bool temporary_name_is_of(const char *prefix,
                                        const void *name,
                                        size_t length)
{
    return length > strlen(prefix) && memcmp(name, prefix, strlen(prefix)) == 0;
}

/* Whether any part of a relative path is such a name. */
static inline bool temporary_name_is_in(const char *path)
{
    while (*path != '\0') {
        size_t length = strcspn(path, "/");

        if (temporary_name_is_of(TEMPORARY_OF_CONVERT, path, length) ||
            temporary_name_is_of(TEMPORARY_OF_RECEIVE, path, length) ||
            temporary_name_is_of(TEMPORARY_OF_RESTORE, path, length)) {
            return true;
        }
        path += length + (path[length] == '/');
    }
    return false;
}
