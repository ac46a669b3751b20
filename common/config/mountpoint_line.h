/* The parser of the kernel's list of mounts. */
#pragma once

#include "common/err.h"

#define MOUNTPOINT_TYPE "fuse.gabion"

/* One line of /proc/self/mountinfo. */
struct mountpoint_line {
    unsigned id;        /* of the mount */
    unsigned parent_id; /* of the mount that it is attached to */
    unsigned device_major;
    unsigned device_minor;
    char path[4096]; /* where it is mounted, unescaped */
    char root[4096]; /* the directory of the filesystem that it shows */
    char source[4096];
    char type[64]; /* "fuse.gabion" */
};

/* Parse one mountinfo line. Pure function. Errors: -EINVAL malformed line */
MUST_CHECK int mountpoint_parse_line(const char *line,
                                     struct mountpoint_line *ret_line);
