#include "ctl/host/host_container.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/local_path.h"
#include "ctl/host/host_mounts.h"

/* Only the machine's initial network namespace has this setting. */
#define HOST_NETWORK_FILE "/proc/sys/net/core/netdev_max_backlog"

static bool is_image(void)
{
    /* NOLINTNEXTLINE: no thread sets any */
    return getenv("GABION_CONTAINER") != nullptr;
}

const char *host_container_listen(bool has_tls)
{
    return is_image() && (has_tls || access(HOST_NETWORK_FILE, F_OK) != 0)
               ? "0.0.0.0"
               : "127.0.0.1";
}

int host_container_check(const char *const *dirs,
                         size_t n,
                         FILE *file,
                         struct errmsg *msg)
{
    struct arena arena = { 0 };
    const char *inside = nullptr;
    bool has_volume = false;

    if (!is_image()) {
        return 0;
    }
    /* A volume may be on the same device as the root, but is another mount. */
    for (size_t i = 0; i < n; i++) {
        const char *dir = local_path_canonical(dirs[i], &arena);

        if (strcmp(host_mounts_find(dir, &arena).point, "/") == 0) {
            inside = dirs[i];
        } else {
            has_volume = true;
        }
    }
    arena_close(&arena);
    if (inside != nullptr && has_volume) {
        errmsg_set(msg,
                   "the directory '%s' is inside the container, and would be "
                   "lost with it: mount a volume there, or leave it out",
                   inside);
        return -EXDEV;
    }
    if (inside != nullptr) {
        (void)fprintf(file,
                      "warning: the directory '%s' is not on a volume: all "
                      "data will be lost with the container\n",
                      inside);
    }
    return 0;
}
