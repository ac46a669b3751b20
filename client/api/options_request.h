/* The request with which a command learns the options of a running mount.
 *
 * getxattr(2) of OPTIONS_REQUEST_XATTR on the mount point returns a line
 * NAME=VALUE for each option, in which a flag is 0 or 1. Further lines tell
 * other mounts whether they can share the client. A client of 0.6.0 lacks
 * those, and replies only at the root of its filesystem. */
#pragma once

#include <string.h>

#define OPTIONS_REQUEST_XATTR "system.gabion.options"

/* The value of the option, up to the end of its line; NULL if it has none. */
static inline const char *options_request_find(const char *reply,
                                               const char *name)
{
    size_t length = strlen(name);

    for (const char *line = reply; *line != '\0';) {
        if (strncmp(line, name, length) == 0 && line[length] == '=') {
            return line + length + 1;
        }
        line += strcspn(line, "\n");
        line += *line != '\0';
    }
    return nullptr;
}

static inline bool options_request_is_set(const char *reply, const char *name)
{
    const char *value = options_request_find(reply, name);

    return value != nullptr && *value == '1';
}

/* Whether the reply has the option, with exactly this value. */
static inline bool options_request_is(const char *reply,
                                      const char *name,
                                      const char *expected)
{
    const char *value = options_request_find(reply, name);

    return value != nullptr && strcspn(value, "\n") == strlen(expected) &&
           strncmp(value, expected, strlen(expected)) == 0;
}
