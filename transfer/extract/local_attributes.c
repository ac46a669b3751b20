#include "transfer/extract/local_attributes.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/acl.h"
#include "common/fd_io.h"
#include "common/object/policy.h"

#include "client/annotation/portable.h"
#include "client/fs_impl.h"

#define NS_PER_S 1000000000

/* All pointers are borrowed. */
struct setting {
    const struct local_inode *local;
    const struct stream_inode *inode;
    mode_t mode; /* that is safe to set */
    int rc;
    struct errmsg *msg;
};

static void note_failure(struct setting *setting, const char *what, int error)
{
    if (setting->rc == 0 && (error != EPERM || geteuid() == 0)) {
        setting->rc = -error;
        errmsg_set(setting->msg, "cannot set %s: %s", what,
                   strerrordesc_np(error));
    }
}

static bool set_xattr(struct setting *setting,
                      const char *name,
                      ProtobufCBinaryData value)
{
    const struct local_inode *local = setting->local;
    char path[NAME_MAX + 32];
    int rc;

    (void)snprintf(path, sizeof path, "/proc/self/fd/%d/%s", local->fd,
                   local->name);
    rc = *local->name == '\0'
             ? fsetxattr(local->fd, name, value.data, value.len, 0)
             : lsetxattr(path, name, value.data, value.len, 0);
    if (rc != 0) {
        note_failure(setting, name, errno);
    }
    return rc == 0;
}

/* The access ACL is last, because it may remove the right to set the others. */
static void set_xattrs(struct setting *setting)
{
    const struct stream_xattr *acl = NULL;

    for (size_t i = 0; i < setting->inode->n_xattrs; i++) {
        const struct stream_xattr *xattr = &setting->inode->xattrs[i];
        char name[XATTR_NAME_MAX + 1];

        (void)snprintf(name, sizeof name, "%.*s", (int)xattr->name.len,
                       (const char *)xattr->name.data);
        if (strcmp(name, ACL_XATTR_ACCESS) == 0) {
            acl = xattr;
        } else {
            (void)set_xattr(setting, name, xattr->value);
        }
    }
    if (acl != NULL && !set_xattr(setting, ACL_XATTR_ACCESS, acl->value)) {
        setting->mode &=
            ~(mode_t)S_IRWXG; /* the mask, not the group's rights */
    }
}

static int read_file(void *context, uint64_t offset, void *data, size_t size)
{
    const struct setting *setting = context;

    return fd_pread_all(setting->local->fd, data, size, offset) == (ssize_t)size
               ? 0
               : -EIO;
}

/* Keep S3 metadata as a copy from a mount does. */
static void set_annotation(struct setting *setting)
{
    const struct portable_inode inode = {
        .bytes.content_version = STREAM_CONTENT_VERSION,
        .size = setting->inode->size,
        .is_directory = S_ISDIR(setting->local->type),
        .is_encrypted = policy_is_encrypted(setting->inode->policy),
        .annotation = setting->inode->annotation,
    };
    ProtobufCBinaryData value;
    int rc = portable_export(&inode, read_file, setting, &value);

    if (rc == 0) {
        (void)set_xattr(setting, FS_XATTR_ANNOTATION, value);
        free(value.data);
    } else if (rc != -ENODATA) {
        note_failure(setting, FS_XATTR_ANNOTATION, -rc);
    }
}

static struct timespec split_time(int64_t ns)
{
    bool borrows = ns % NS_PER_S < 0;

    return (struct timespec){ .tv_sec = ns / NS_PER_S - borrows,
                              .tv_nsec =
                                  ns % NS_PER_S + (borrows ? NS_PER_S : 0) };
}

/* The owner is first, because chown(2) clears set-user-ID and capabilities. */
int local_attributes_set(const struct local_inode *local,
                         const struct stream_inode *inode,
                         struct errmsg *msg)
{
    const struct timespec times[] = { split_time(inode->mtime_ns),
                                      split_time(inode->mtime_ns) };
    struct setting setting = {
        .local = local, .inode = inode, .mode = inode->mode, .msg = msg
    };
    bool is_open = *local->name == '\0';

    if (fchownat(local->fd, local->name, inode->uid, inode->gid,
                 AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW) != 0) {
        note_failure(&setting, "the owner", errno);
        setting.mode &= ~(mode_t)(S_ISUID | S_ISGID);
    }
    if (is_open && inode->annotation.len > 0) {
        set_annotation(&setting);
    }
    set_xattrs(&setting);
    if (!S_ISLNK(local->type) &&
        (is_open ? fchmod(local->fd, setting.mode)
                 : fchmodat(local->fd, local->name, setting.mode,
                            AT_SYMLINK_NOFOLLOW)) != 0) {
        note_failure(&setting, "the mode", errno);
    }
    if ((is_open ? futimens(local->fd, times)
                 : utimensat(local->fd, local->name, times,
                             AT_SYMLINK_NOFOLLOW)) != 0) {
        note_failure(&setting, "the time", errno);
    }
    return setting.rc;
}
