#include "transfer/send/send_memo.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/array.h"
#include "common/fd_io.h"

static bool find_path(uint64_t origin, char ret_path[PATH_MAX])
{
    const char *base = secure_getenv("XDG_STATE_HOME");
    const char *below = "";

    if (base == nullptr || *base != '/') {
        base = geteuid() == 0 ? "/var/lib" : secure_getenv("HOME");
        below = geteuid() == 0 ? "" : "/.local/state";
    }
    return base != nullptr &&
           snprintf(ret_path, PATH_MAX, "%s%s/gabion/unreadable/%016" PRIx64,
                    base, below, origin) < PATH_MAX;
}

int send_memo_add(uint64_t origin, uint64_t ino)
{
    char path[PATH_MAX];
    int fd;
    int rc;

    if (!find_path(origin, path)) {
        return -ENOENT;
    }
    for (char *end = strchr(path + 1, '/'); end != nullptr;
         end = strchr(end + 1, '/')) {
        *end = '\0';
        (void)mkdir(path, 0755);
        *end = '/';
    }
    fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC,
              0600);
    if (fd < 0) {
        return -errno;
    }
    rc = dprintf(fd, "%" PRIu64 "\n", ino) > 0 && fsync(fd) == 0 ? 0 : -errno;
    (void)close(fd);
    return rc != 0 ? rc : fd_sync_parent(path);
}

int send_memo_read(uint64_t origin, uint64_t **ret_inos, size_t *ret_n)
{
    char text[PATH_MAX];
    FILE *file = find_path(origin, text) ? fopen(text, "re") : nullptr;
    int rc = 0;

    *ret_inos = nullptr;
    *ret_n = 0;
    if (file == nullptr) {
        return 0;
    }
    while (rc == 0 && fgets(text, sizeof text, file) != nullptr) {
        uint64_t ino = strtoull(text, nullptr, 10);

        if (ino != 0 && (rc = ARRAY_GROW(ret_inos, *ret_n)) == 0) {
            (*ret_inos)[(*ret_n)++] = ino;
        }
    }
    (void)fclose(file);
    return rc;
}
