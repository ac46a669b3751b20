#include "csi/access.h"

#include <linux/mount.h>
#include <string.h>

/* A bind mount cannot have options of the filesystem. */
static const struct {
    const char *name;
    uint64_t attribute;
} flags[] = {
    { "rw", 0 },
    { "ro", MOUNT_ATTR_RDONLY },
    { "noexec", MOUNT_ATTR_NOEXEC },
    { "nosuid", MOUNT_ATTR_NOSUID },
    { "nodev", MOUNT_ATTR_NODEV },
};

/* The flag may be a secret, so the message does not repeat it. */
static int add_flag(struct call *call, const char *flag, struct access *access)
{
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
        if (strcmp(flag, flags[i].name) == 0) {
            access->attributes |= flags[i].attribute;
            return 0;
        }
    }
    return CALL_FAIL(call, -EOPNOTSUPP,
                     "a volume takes only the mount options ro, rw, noexec, "
                     "nosuid and nodev: give others to the machine's mount");
}

int access_parse(struct call *call,
                 const Csi__Access *wanted,
                 struct access *ret_access)
{
    Csi__Mode mode;
    int rc = 0;

    if (wanted == nullptr || wanted->access_mode == nullptr ||
        wanted->access_mode->mode == CSI__MODE__UNKNOWN ||
        (wanted->mount == nullptr && wanted->block == nullptr)) {
        return CALL_FAIL(
            call, -EINVAL,
            "a volume capability with an access type and an access "
            "mode is required");
    }
    mode = wanted->access_mode->mode;
    if (wanted->block != nullptr) {
        return CALL_FAIL(call, -EOPNOTSUPP,
                         "block volumes are not supported: use volumeMode "
                         "Filesystem");
    }
    if ((unsigned)mode > CSI__MODE__SINGLE_NODE_MULTI_WRITER) {
        return CALL_FAIL(call, -EOPNOTSUPP, "unknown access mode %d",
                         (int)mode);
    }
    if (wanted->mount->fs_type[0] != '\0' &&
        strcmp(wanted->mount->fs_type, "gabion") != 0) {
        return CALL_FAIL(call, -EOPNOTSUPP,
                         "the filesystem type is gabion, not '%.64s'",
                         wanted->mount->fs_type);
    }
    /* Otherwise root in one pod could pass its privileges to another. */
    ret_access->attributes = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV;
    if (mode == CSI__MODE__SINGLE_NODE_READER_ONLY ||
        mode == CSI__MODE__MULTI_NODE_READER_ONLY) {
        ret_access->attributes |= MOUNT_ATTR_RDONLY;
    }
    ret_access->is_exclusive = mode == CSI__MODE__SINGLE_NODE_WRITER ||
                               mode == CSI__MODE__SINGLE_NODE_READER_ONLY ||
                               mode == CSI__MODE__SINGLE_NODE_SINGLE_WRITER;
    for (size_t i = 0; rc == 0 && i < wanted->mount->n_mount_flags; i++) {
        rc = add_flag(call, wanted->mount->mount_flags[i], ret_access);
    }
    return rc;
}

int access_check_all(struct call *call, Csi__Access *const *wanted, size_t n)
{
    struct access access;
    int rc = access_parse(call, n > 0 ? wanted[0] : nullptr, &access);

    for (size_t i = 1; rc == 0 && i < n; i++) {
        rc = access_parse(call, wanted[i], &access);
    }
    return rc;
}
