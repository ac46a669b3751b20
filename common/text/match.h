/* Comparing strings with prefixes and lists. */
#pragma once

#include <string.h>

static inline bool text_starts_with(const char *string, const char *prefix)
{
    return strncmp(string, prefix, strlen(prefix)) == 0;
}

/* Whether the string is one of `names`, which end with NULL. */
static inline bool text_is_among(const char *string, const char *const *names)
{
    while (*names != nullptr && strcmp(*names, string) != 0) {
        names++;
    }
    return *names != nullptr;
}
