#include "client/meta/state_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

/* Owned by the caller; NULL: out of memory, or `base` is no absolute path. */
static char *join(const char *base, const char *middle, const char *name)
{
    char *path = nullptr;

    return base != nullptr && *base == '/' &&
                   asprintf(&path, "%s%s/gabion/%s", base, middle, name) >= 0
               ? path
               : nullptr;
}

/* NOLINTBEGIN(concurrency-mt-unsafe): no thread changes the environment */
char *state_dir_lasting_path(const char *name)
{
    char *path = join(getenv("XDG_STATE_HOME"), "", name);

    if (path != nullptr) {
        return path;
    }
    return geteuid() == 0 ? join("/var/lib", "", name)
                          : join(getenv("HOME"), "/.local/state", name);
}

static char *folder_path(const char *name)
{
    return geteuid() == 0 ? state_dir_lasting_path(name)
                          : join(getenv("XDG_RUNTIME_DIR"), "", name);
}
/* NOLINTEND(concurrency-mt-unsafe) */

int state_dir_make(const char *path)
{
    char above[PATH_MAX];

    for (const char *end = strchr(path + 1, '/'); end != nullptr;
         end = strchr(end + 1, '/')) {
        (void)snprintf(above, sizeof above, "%.*s", (int)(end - path), path);
        (void)mkdir(above, 0755);
    }
    return mkdir(path, 0700) == 0 || errno == EEXIST ? 0 : -errno;
}

int state_dir_open(const char *name, DIR **ret_dir)
{
    char *path = folder_path(name);
    int rc = path != nullptr ? state_dir_make(path) : -ENOENT;

    if (rc == 0) {
        *ret_dir = opendir(path);
        rc = *ret_dir != nullptr ? 0 : -errno;
    }
    free(path);
    return rc;
}

/* overlayfs hides the type of its upper layer, but passes this request on. A
 * filesystem without a disk has no extents to report. */
static bool has_extents(const char *folder)
{
    struct fiemap map = { .fm_length = FIEMAP_MAX_OFFSET };
    char path[PATH_MAX];
    bool has;
    int fd;

    (void)snprintf(path, sizeof path, "%s/.probe-XXXXXX", folder);
    fd = mkostemp(path, O_CLOEXEC);
    if (fd < 0) {
        return true; /* the creation of the journal reports the cause */
    }
    (void)unlink(path);
    has = ioctl(fd, FS_IOC_FIEMAP, &map) == 0;
    (void)close(fd);
    return has;
}

/* A filesystem in memory survives no power failure. One on a network may be
 * unreachable together with the cluster, and would get a copy of each stream.
 */
bool state_dir_is_on_local_disk(const char *folder)
{
    static const unsigned long others[] = {
        TMPFS_MAGIC,      RAMFS_MAGIC,      FUSE_SUPER_MAGIC, NFS_SUPER_MAGIC,
        CIFS_SUPER_MAGIC, SMB2_SUPER_MAGIC, CEPH_SUPER_MAGIC, AFS_FS_MAGIC,
        AFS_SUPER_MAGIC,  V9FS_MAGIC,
    };
    struct statfs status;
    bool is = statfs(folder, &status) == 0;

    for (size_t i = 0; is && i < sizeof others / sizeof *others; i++) {
        is = (uint32_t)status.f_type != others[i];
    }
    return is &&
           (status.f_type != OVERLAYFS_SUPER_MAGIC || has_extents(folder));
}
