/* The parser of the kernel's list of mounts. */
#pragma once

#include <stdio.h>
#include <sys/types.h>

#include "common/err.h"

/* One line of /proc/self/mountinfo. */
struct mountpoint_line {
    unsigned id;        /* of the mount */
    unsigned parent_id; /* of the mount that it is attached to */
    unsigned device_major;
    unsigned device_minor;
    char path[4096];    /* where it is mounted, unescaped */
    char root[4096];    /* the directory of the filesystem that it shows */
    char source[4096];  /* of a Gabion mount: HOSTS:/[SUBDIR] */
    char type[64];      /* "fuse.gabion" */
    pid_t autofs_group; /* of autofs: the process group that it lets pass */
    uid_t owner;        /* of FUSE: the user who has mounted it */
    bool is_read_only;  /* this mount, whatever its filesystem is */
    bool has_read_only_filesystem;
    bool is_idmapped;
    /* Not in the table. Once this mount is gone, any other of its filesystem
     * stands for it: see mountpoint_update() of fusefs. */
    bool is_shared;
};

/* Parse one mountinfo line. Pure function. Errors: -EINVAL malformed line */
MUST_CHECK int mountpoint_parse_line(const char *line,
                                     struct mountpoint_line *ret_line);

/* Whether the mount has one of the types of a Gabion filesystem. */
bool mountpoint_is_gabion(const struct mountpoint_line *line);

#define MOUNTPOINT_TABLE "/proc/self/mountinfo"

/* Parse the next line of an open table, and skip malformed ones. Returns false
 * at its end. */
bool mountpoint_read_line(FILE *table, struct mountpoint_line *ret_line);
