#include "fusefs/system/netdev.h"

#include <errno.h>
#include <libmount.h>
#include <string.h>

#include "common/config/mountpoint_line.h"
#include "fusefs/system/manager.h"

/* It applies only to a mount with the same source and root. For a bind mount,
 * libmount takes both from the mount at the given source. */
static int add_entry(struct libmnt_fs *mount)
{
    struct libmnt_update *update = mnt_new_update();
    struct libmnt_fs *entry = mnt_new_fs();
    bool is_bind = strcmp(mnt_fs_get_root(mount), "/") != 0;
    const char *source =
        is_bind ? mnt_fs_get_target(mount) : mnt_fs_get_source(mount);
    int rc = update != nullptr && entry != nullptr ? 0 : -ENOMEM;

    rc = rc != 0 ? rc : mnt_fs_set_source(entry, source);
    rc = rc != 0 ? rc : mnt_fs_set_target(entry, mnt_fs_get_target(mount));
    rc = rc != 0 ? rc : mnt_fs_set_options(entry, "_netdev");
    rc = rc != 0
             ? rc
             : mnt_update_set_fs(update, is_bind ? MS_BIND : 0, nullptr, entry);
    rc = rc != 0 ? rc : mnt_update_table(update, nullptr);
    mnt_unref_fs(entry);
    mnt_free_update(update);
    return rc > 0 ? -EINVAL : rc;
}

int netdev_mark(const char *mountpoint)
{
    struct libmnt_table *mounts;
    struct libmnt_fs *mount;
    int rc;

    if (!manager_is_available()) {
        return 0;
    }
    mounts = mnt_new_table_from_file(MOUNTPOINT_TABLE);
    mount = mounts != nullptr
                ? mnt_table_find_target(mounts, mountpoint, MNT_ITER_BACKWARD)
                : nullptr;
    rc = mount != nullptr ? add_entry(mount) : -ENOENT;
    mnt_unref_table(mounts);
    return rc;
}
