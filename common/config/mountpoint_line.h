/* The kernel's table of mounts. Reading it accesses none of them, so a client
 * may do that. Thread-safe. */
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

/* Whether the mount has one of the types of a Gabion filesystem. */
bool mountpoint_is_gabion(const struct mountpoint_line *line);

#define MOUNTPOINT_TABLE "/proc/self/mountinfo"

/* The type of the mount that lies below that of a unit: fusefs/unit/cover.h. */
#define MOUNTPOINT_COVER_TYPE "fuse.gabion-cover"

struct mountpoint_table {
    struct libmnt_table *rows; /* owned */
    struct libmnt_iter *next;  /* owned */
    int rc; /* -ENOMEM, or an error of the file: the table then has no lines */
};

/* Declare `table`, which lasts until the end of the block: that of this
 * process, or that in `file`. It closes the file. If that is NULL, errno has
 * the reason. */
#define MOUNTPOINT_READ(table) \
    MOUNTPOINT_READ_FILE(table, fopen(MOUNTPOINT_TABLE, "re"))
#define MOUNTPOINT_READ_FILE(table, file)                  \
    struct mountpoint_table table                          \
        __attribute__((cleanup(mountpoint_table_close))) = \
            mountpoint_table_read(file)

struct mountpoint_table mountpoint_table_read(FILE *file);
void mountpoint_table_close(struct mountpoint_table *table);

/* Get the next line. After the last one it returns false, and rewinds. */
bool mountpoint_next(struct mountpoint_table *table,
                     struct mountpoint_line *ret_line);

/* The topmost mount at the canonical `path`.
 * Errors: -ENOENT there is none; those of the table */
MUST_CHECK int mountpoint_find(const char *path,
                               struct mountpoint_line *ret_line);

/* As mountpoint_find(), but else the nearest mount above `path`. */
MUST_CHECK int mountpoint_find_around(const char *path,
                                      struct mountpoint_line *ret_line);

/* Find the mount of the file that `at` and `path` name as in statx(2). Returns
 * whether it is in the table. It looks the path up, unless that is empty. */
bool mountpoint_find_of(int at,
                        const char *path,
                        struct mountpoint_line *ret_line);

/* Whether any of the mounts at the canonical `path` is one of Gabion. */
bool mountpoint_has_gabion(const char *path);

/* The number of mounts of the filesystem with this st_dev. */
unsigned mountpoint_count(dev_t device);
