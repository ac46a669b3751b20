#include "fusefs/options/sharing.h"

#include <string.h>

#include "common/text/match.h"

#include "client/api/options_request.h"

const char *sharing_describe(const struct options *options, struct arena *arena)
{
    static const char *const of_mount[] = { "suid",    "nosuid", "dev",
                                            "nodev",   "exec",   "noexec",
                                            "noatime", "",       nullptr };
    char *rest = arena_strdup(arena, options->mount_flags);
    const char *labels = "";

    while (rest != nullptr) {
        const char *flag = strsep(&rest, ",");

        if (!text_is_among(flag, of_mount)) {
            labels = arena_printf(arena, "%s%s,", labels, flag);
        }
    }
    return arena_printf(arena, "%slabels=%s\n", options->description, labels);
}

bool sharing_ignores(const char *name)
{
    static const char *const names[] = {
        "ro",          "rw",        "remount",      "nonempty",
        "conf",        "pid_file",  "nosharecache", "identity",
        "nosymfollow", "symfollow", nullptr
    };

    return text_is_among(name, names);
}

/* A client of 0.6.0 describes its default cache_size as a number. */
static bool has_value(const char *other, const char *name, const char *value)
{
    return options_request_is(other, name, value) ||
           (strcmp(name, "cache_size") == 0 && strcmp(value, "0") == 0 &&
            options_request_is(other, name, "268435456"));
}

const char *sharing_find_difference(const char *own,
                                    const char *other,
                                    struct arena *arena)
{
    char *rest = arena_strdup(arena, own);

    while (rest != nullptr) {
        char *value = strsep(&rest, "\n");
        const char *name = strsep(&value, "=");

        if (value != nullptr && !sharing_ignores(name) &&
            options_request_find(other, name) != nullptr &&
            !has_value(other, name, value)) {
            return strcmp(name, "labels") == 0 ? "context" : name;
        }
    }
    return nullptr;
}
