#include "common/local_inode.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/acl.h"
#include "common/file_flags.h"
#include "common/timespec.h"

void local_inode_note_failure(struct local_inode *inode,
                              const char *what,
                              int rc)
{
    inode->is_incomplete = true;
    if (strcmp(what, ACL_XATTR_ACCESS) == 0) {
        inode->mode &= ~(mode_t)S_IRWXG; /* the mask, not the group's rights */
    }
    if (inode->rc == 0 && (rc != -EPERM || geteuid() == 0)) {
        inode->rc = rc;
        errmsg_set(&inode->why, "cannot set %s: %s", what,
                   strerrordesc_np(-rc));
    }
}

/* The owner is first, because chown(2) clears set-user-ID and capabilities. */
void local_inode_begin(struct local_inode *inode)
{
    if (fchownat(inode->fd, inode->name, inode->uid, inode->gid,
                 AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW) != 0) {
        local_inode_note_failure(inode, "the owner", -errno);
        inode->is_incomplete = geteuid() == 0;
        inode->mode &= ~(mode_t)(S_ISUID | S_ISGID);
    }
}

static void set_xattr(struct local_inode *inode,
                      const char *name,
                      const void *value,
                      size_t size)
{
    char path[NAME_MAX + 32];

    (void)snprintf(path, sizeof path, "/proc/self/fd/%d/%s", inode->fd,
                   inode->name);
    if ((*inode->name == '\0' ? fsetxattr(inode->fd, name, value, size, 0)
                              : lsetxattr(path, name, value, size, 0)) != 0) {
        local_inode_note_failure(inode, name, -errno);
    }
}

/* The access ACL is last, because it may remove the right to set the others. */
void local_inode_set_xattr(struct local_inode *inode,
                           const char *name,
                           const void *value,
                           size_t size)
{
    if (strcmp(name, ACL_XATTR_ACCESS) != 0 || size == 0) {
        set_xattr(inode, name, value, size);
        return;
    }
    free(inode->acl);
    inode->acl = malloc(size);
    inode->acl_size = size;
    if (inode->acl != nullptr) {
        memcpy(inode->acl, value, size);
    } else {
        local_inode_note_failure(inode, name, -ENOMEM);
    }
}

int local_inode_finish(struct local_inode *inode, struct errmsg *msg)
{
    const struct timespec times[] = { timespec_of_ns(inode->atime_ns),
                                      timespec_of_ns(inode->mtime_ns) };
    bool is_open = *inode->name == '\0';

    if (inode->acl != nullptr) {
        set_xattr(inode, ACL_XATTR_ACCESS, inode->acl, inode->acl_size);
        free(inode->acl);
        inode->acl = nullptr;
    }
    if (!S_ISLNK(inode->mode) &&
        (is_open ? fchmod(inode->fd, inode->mode & ALLPERMS)
                 : fchmodat(inode->fd, inode->name, inode->mode & ALLPERMS,
                            AT_SYMLINK_NOFOLLOW)) != 0) {
        local_inode_note_failure(inode, "the mode", -errno);
    }
    if ((is_open ? futimens(inode->fd, times)
                 : utimensat(inode->fd, inode->name, times,
                             AT_SYMLINK_NOFOLLOW)) != 0) {
        local_inode_note_failure(inode, "the time", -errno);
    }
    if (inode->rc != 0) {
        errmsg_set(msg, "%s", inode->why.text);
    }
    return inode->rc;
}

int local_inode_add_flags(int fd, uint32_t flags)
{
    unsigned present = 0;

    flags &= geteuid() == 0 ? FILE_FLAGS_ALL : ~FILE_FLAGS_PROTECTING;
    if (flags == 0) {
        return 0;
    }
    if (ioctl(fd, FS_IOC_GETFLAGS, &present) != 0) {
        return errno == ENOTTY ? -EOPNOTSUPP : -errno;
    }
    flags |= present;
    return ioctl(fd, FS_IOC_SETFLAGS, &flags) == 0 ? 0 : -errno;
}
