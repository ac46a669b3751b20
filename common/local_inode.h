/* Restores the attributes of an inode that local_tree.h has created. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "common/err.h"

/* Zero it, and set the second group of members, and `fd` for a regular file.
 * local_tree_find() completes the first group. */
struct local_inode {
    /* An open regular file or directory, with the name "". Any other inode is
     * never opened: it is `name` in the directory `fd`. Both are borrowed. */
    int fd;
    const char *name;

    mode_t mode; /* with the type */
    uid_t uid;
    gid_t gid;
    int64_t atime_ns;
    int64_t mtime_ns;

    /* Result: an attribute was refused, if only for lack of privilege. The
     * owner counts only for root. */
    bool is_incomplete;

    /* Private. */
    int rc;
    struct errmsg why;
    void *acl; /* owned: the access ACL, until it is set */
    size_t acl_size;
};

/* Set all attributes that can be set: call local_inode_begin(), then
 * local_inode_set_xattr() for each xattr, and local_inode_finish().
 *
 * An inode that cannot get its owner loses its set-ID bits. One that cannot get
 * its ACL loses the group's permissions. */
void local_inode_begin(struct local_inode *inode);
void local_inode_set_xattr(struct local_inode *inode,
                           const char *name,
                           const void *value,
                           size_t size);

/* Record that the attribute `what` cannot be set, with the error `rc`. */
void local_inode_note_failure(struct local_inode *inode,
                              const char *what,
                              int rc);

/* As with tar(1), it is no error that a user other than root cannot set owners
 * and privileged xattrs. Errors: the first failure, described in `msg`, which
 * may be NULL */
int local_inode_finish(struct local_inode *inode, struct errmsg *msg);

/* Add flags of common/file_flags.h to an open file or directory. A user other
 * than root sets only those that need no privilege. Errors: those of ioctl(2)
 */
int local_inode_add_flags(int fd, uint32_t flags);
