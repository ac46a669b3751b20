#include "fusefs/options/sharing.h"

#include <string.h>

#include "client/api/options_request.h"

static bool is_among(const char *word, const char *const *words)
{
    while (*words != NULL && strcmp(word, *words) != 0) {
        words++;
    }
    return *words != NULL;
}

const char *sharing_describe(const struct options *options, struct arena *arena)
{
    static const char *const of_mount[] = { "suid",    "nosuid", "dev",
                                            "nodev",   "exec",   "noexec",
                                            "noatime", "",       NULL };
    char *rest = arena_strdup(arena, options->mount_flags);
    const char *labels = "";

    while (rest != NULL) {
        const char *flag = strsep(&rest, ",");

        if (!is_among(flag, of_mount)) {
            labels = arena_printf(arena, "%s%s,", labels, flag);
        }
    }
    return arena_printf(arena, "%slabels=%s\n", options->description, labels);
}

bool sharing_ignores(const char *name)
{
    static const char *const names[] = {
        "ro",       "rw",           "remount",  "nonempty",    "conf",
        "pid_file", "nosharecache", "identity", "nosymfollow", "symfollow",
        NULL
    };

    return is_among(name, names);
}

const char *sharing_find_difference(const char *own,
                                    const char *other,
                                    struct arena *arena)
{
    char *rest = arena_strdup(arena, own);

    while (rest != NULL) {
        char *value = strsep(&rest, "\n");
        const char *name = strsep(&value, "=");

        if (value != NULL && !sharing_ignores(name) &&
            options_request_find(other, name) != NULL &&
            !options_request_is(other, name, value)) {
            return strcmp(name, "labels") == 0 ? "context" : name;
        }
    }
    return NULL;
}
