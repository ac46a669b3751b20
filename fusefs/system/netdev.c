#include "fusefs/system/netdev.h"

#include <errno.h>
#include <libmount.h>

#include "common/config/mountpoint_line.h"
#include "fusefs/system/manager.h"

/* A line without the option precedes the network, and cannot follow it too. */
static bool is_in_fstab(const char *path)
{
    struct libmnt_table *fstab = mnt_new_table_from_file(mnt_get_fstab_path());
    bool is = fstab != NULL &&
              mnt_table_find_target(fstab, path, MNT_ITER_FORWARD) != NULL;

    mnt_unref_table(fstab);
    return is;
}

/* It applies only to a mount whose source is spelled the same. */
static int add_entry(struct libmnt_fs *mount)
{
    struct libmnt_update *update = mnt_new_update();
    struct libmnt_fs *entry = mnt_new_fs();
    int rc = update != NULL && entry != NULL ? 0 : -ENOMEM;

    rc = rc != 0 ? rc : mnt_fs_set_source(entry, mnt_fs_get_source(mount));
    rc = rc != 0 ? rc : mnt_fs_set_target(entry, mnt_fs_get_target(mount));
    rc = rc != 0 ? rc : mnt_fs_set_options(entry, "_netdev");
    rc = rc != 0 ? rc : mnt_update_set_fs(update, 0, NULL, entry);
    rc = rc != 0 ? rc : mnt_update_table(update, NULL);
    mnt_unref_fs(entry);
    mnt_free_update(update);
    return rc > 0 ? -EINVAL : rc;
}

int netdev_mark(const char *mountpoint)
{
    struct libmnt_table *mounts;
    struct libmnt_fs *mount;
    int rc;

    if (!manager_is_available() || manager_is_in_mount_unit() ||
        is_in_fstab(mountpoint)) {
        return 0;
    }
    mounts = mnt_new_table_from_file(MOUNTPOINT_TABLE);
    mount = mounts != NULL
                ? mnt_table_find_target(mounts, mountpoint, MNT_ITER_BACKWARD)
                : NULL;
    rc = mount != NULL ? add_entry(mount) : -ENOENT;
    mnt_unref_table(mounts);
    return rc;
}
