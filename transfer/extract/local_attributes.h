/* Gives a stream's attributes to a local inode. */
#pragma once

#include "transfer/stream/stream.h"

/* All members are borrowed. */
struct local_inode {
    /* A readable regular file or directory, with the name "". Any other inode
     * is never opened: it is `name` in the directory `fd`. */
    int fd;
    const char *name;
    uint32_t type;
};

/* Set all attributes that can be set, except for the size. As with tar(1), it
 * is no error that a user other than root cannot set owners and privileged
 * xattrs. A file without its owner is neither set-user-ID nor set-group-ID.
 * Errors: the first of a system call, described in `msg` */
MUST_CHECK int local_attributes_set(const struct local_inode *local,
                                    const struct stream_inode *inode,
                                    struct errmsg *msg);
