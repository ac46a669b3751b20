/* Decides whether a new mount gets a client of its own, uses that of another
 * mount, or is refused (docs/design/sharing.md). */
#pragma once

#include "fusefs/mount/mount_impl.h"

/* The filesystem whose client a new mount can use. */
struct survey_partner {
    bool is_found;
    bool overlaps;  /* so the new mount would share files with it anyway */
    bool is_hidden; /* no path here leads to it, so it is no reason to refuse */
    /* One of its mounts. If it is hidden, that of struct sibling. */
    struct mountpoint_line any;
    char root_directory[PATH_MAX]; /* absolute: where its root is now */
    /* One that shows the new mount's directory; its id is 0 if there is none.
     */
    struct mountpoint_line outer;
    char outer_directory[PATH_MAX];
    pid_t pid;  /* of its client; 0: in another pid namespace */
    int device; /* that process's descriptor of /dev/fuse */
};

/* ops_context.describe, for a struct mount: what other mounts read. */
const char *survey_describe(void *context, struct arena *arena);

/* The clients that a new mount is willing to use. */
enum survey_choice {
    SURVEY_ANY,
    SURVEY_OVERLAPPING, /* only those with which it may share files */
    SURVEY_VISIBLE,     /* only those that overlap, and are not hidden */
};

/* Ask the clients of the other mounts.
 * Errors, described in `msg`: -EEXIST an overlap; those of mountpoint_list() */
MUST_CHECK int survey_run(struct mount *mount,
                          enum survey_choice choice,
                          struct survey_partner *ret_partner,
                          struct errmsg *msg);

/* Describe the refusal of an overlap with the mount at `other`. */
void survey_refuse(const char *other, const char *why, struct errmsg *msg);
