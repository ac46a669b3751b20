#include "client/annotation/scratch_name.h"

#include <fnmatch.h>
#include <string.h>

#include "common/text/path.h"

#define SIX(class) class class class class class class
#define TEMPLATE   SIX("[0-9A-Za-z]") /* of mkstemp(3) */

/* The directory of rsync --delay-updates. */
#define DELAYED ".~tmp~/"

static const char *const patterns[] = {
    ".goutputstream-*", "*~",                   /* editors */
    ".*.sw[a-z]",       "*.tmp",      "*.part", /* browsers, rclone and SFTP
                                                   clients */
    "*.partial",        "*.filepart", "*.crdownload", "*-journal", /* SQLite */
};

static bool matches(const char *pattern, const char *name)
{
    return fnmatch(pattern, name, 0) == 0;
}

enum scratch_kind scratch_name_kind(const char *path)
{
    const char *name = path_last_name(path);
    bool is_likely = strstr(path, DELAYED) != nullptr;

    for (size_t i = 0; !is_likely && i < sizeof patterns / sizeof *patterns;
         i++) {
        is_likely = matches(patterns[i], name);
    }
    if (is_likely) {
        return SCRATCH_LIKELY;
    }
    /* rsync, and sed -i */
    if (!matches(".*." TEMPLATE, name) && !matches("sed" TEMPLATE, name)) {
        return SCRATCH_NONE;
    }
    return matches("*" SIX("[[:lower:]]"), name) ||
                   matches("*" SIX("[0-9]"), name)
               ? SCRATCH_UNLIKELY
               : SCRATCH_LIKELY;
}
