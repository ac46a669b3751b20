/* An exact model of a few inodes, for the episode `calls`. The calls of an
 * episode do not overlap, so it knows all that stat(2) must show. */
#pragma once

#include "tests/sim/cluster/features/episode.h"

#define EXACT_XATTR "user.size"
constexpr int EXACT_XATTR_MAX = 5000;

/* A time of the wall clock, which lies between these two. */
struct exact_time {
    int64_t from_ns;
    int64_t to_ns;
};

/* It lasts until the run ends. */
struct exact_inode {
    ino_t ino; /* 0: not known yet */
    mode_t mode;
    uid_t uid;
    gid_t gid;
    nlink_t n_links;
    off_t size;     /* not of a directory */
    uint32_t flags; /* of chattr(1) */
    int xattr_size; /* 0: it has none */
    bool was_read;  /* its atime may move at any time */
    struct exact_time atime;
    struct exact_time mtime;
    struct exact_time ctime;
    struct exact_time birth;
};

/* The time from `began_ns`, by now_ns(), until now. */
struct exact_time exact_time_since(int64_t began_ns);

/* Whether it can have flags and xattrs. */
bool exact_can_open(const struct exact_inode *inode);

/* Compare what a path shows with `inode`, which is NULL for a missing name. */
void exact_check(struct episode *episode,
                 struct program *program,
                 const char *path,
                 struct exact_inode *inode);
