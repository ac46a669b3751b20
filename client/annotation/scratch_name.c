#include "client/annotation/scratch_name.h"

#include <fnmatch.h>
#include <string.h>

#define ALNUM    "[0-9A-Za-z]"
#define TEMPLATE ALNUM ALNUM ALNUM ALNUM ALNUM ALNUM /* of mkstemp(3) */

/* The directory of rsync --delay-updates. */
#define DELAYED ".~tmp~/"

static const char *const patterns[] = {
    ".*." TEMPLATE, /* rsync */
    "sed" TEMPLATE, ".goutputstream-*",
    "*~", /* editors */
    ".*.sw[a-z]",   "*.tmp",
    "*.part", /* browsers, rclone and SFTP clients */
    "*.partial",    "*.filepart",
    "*.crdownload", "*-journal", /* SQLite */
};

bool scratch_name_matches(const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *name = slash != NULL ? slash + 1 : path;
    bool matches = strstr(path, DELAYED) != NULL;

    for (size_t i = 0; !matches && i < sizeof patterns / sizeof *patterns;
         i++) {
        matches = fnmatch(patterns[i], name, 0) == 0;
    }
    return matches;
}
