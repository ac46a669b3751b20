#include "ctl/host/host_container.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* Only the machine's initial network namespace has this setting. */
#define HOST_NETWORK_FILE "/proc/sys/net/core/netdev_max_backlog"

static bool is_image(void)
{
    return getenv("GABION_CONTAINER") != NULL; /* NOLINT: no thread sets any */
}

const char *host_container_listen(bool has_tls)
{
    return is_image() && (has_tls || access(HOST_NETWORK_FILE, F_OK) != 0)
               ? "0.0.0.0"
               : "127.0.0.1";
}

/* A volume may be on the same device as the root, so this compares the mounts.
 * Before Linux 5.8 their ids are 0, and only the devices can differ. */
static bool is_on_root_mount(const char *dir)
{
    struct statx root = { 0 };
    struct statx own = { 0 };
    char copy[PATH_MAX];

    if (access(dir, F_OK) != 0 && errno == ENOENT) {
        (void)snprintf(copy, sizeof copy, "%s", dir);
        dir = dirname(copy); /* NOLINT: safe in glibc */
    }
    return statx(AT_FDCWD, dir, 0, STATX_MNT_ID, &own) == 0 &&
           statx(AT_FDCWD, "/", 0, STATX_MNT_ID, &root) == 0 &&
           own.stx_mnt_id == root.stx_mnt_id &&
           own.stx_dev_major == root.stx_dev_major &&
           own.stx_dev_minor == root.stx_dev_minor;
}

int host_container_check(const char *const *dirs,
                         size_t n,
                         FILE *file,
                         struct errmsg *msg)
{
    const char *inside = NULL;
    bool has_volume = false;

    if (!is_image()) {
        return 0;
    }
    for (size_t i = 0; i < n; i++) {
        if (is_on_root_mount(dirs[i])) {
            inside = dirs[i];
        } else {
            has_volume = true;
        }
    }
    if (inside != NULL && has_volume) {
        errmsg_set(msg,
                   "the directory '%s' is inside the container, and would be "
                   "lost with it: mount a volume there, or leave it out",
                   inside);
        return -EXDEV;
    }
    if (inside != NULL) {
        (void)fprintf(file,
                      "warning: the directory '%s' is not on a volume: all "
                      "data will be lost with the container\n",
                      inside);
    }
    return 0;
}
