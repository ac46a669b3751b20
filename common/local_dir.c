#include "common/local_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

struct local_dir local_dir_open(int at, const char *path)
{
    int fd = path != nullptr
                 ? openat(at, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                 : fcntl(at, F_DUPFD_CLOEXEC, 0);
    DIR *stream = fd >= 0 ? fdopendir(fd) : nullptr;
    int rc = stream != nullptr ? 0 : -errno;

    if (stream == nullptr && fd >= 0) {
        (void)close(fd);
    }
    return (struct local_dir){ stream, stream != nullptr ? fd : -1, .rc = rc };
}

void local_dir_close(struct local_dir *dir)
{
    if (dir->stream != nullptr) {
        (void)closedir(dir->stream);
    }
}

bool local_dir_next(struct local_dir *dir)
{
    while (dir->stream != nullptr) {
        const struct dirent *entry;

        errno = 0;
        entry = readdir(dir->stream); /* NOLINT: the stream is not shared */
        if (entry == nullptr) {
            dir->rc = -errno;
            break;
        }
        dir->name = entry->d_name;
        dir->type = entry->d_type;
        if (strcmp(dir->name, ".") != 0 && strcmp(dir->name, "..") != 0) {
            return true;
        }
    }
    return false;
}
