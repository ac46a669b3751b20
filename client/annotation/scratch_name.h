/* The names under which common programs write a file that they will rename or
 * remove. Under such a name, a mount's file is not yet an object to protect. */
#pragma once

enum scratch_kind {
    SCRATCH_NONE,
    /* mkstemp(3) can make it, but the random part is a word or a number, as in
     * "sediments". That holds for one in two hundred of its names. */
    SCRATCH_UNLIKELY,
    SCRATCH_LIKELY,
};

/* `path` is relative, and may be a single name. */
enum scratch_kind scratch_name_kind(const char *path);
