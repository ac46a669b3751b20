#include "common/local_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int is_entry(const struct dirent *entry)
{
    return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
}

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
        if (is_entry(entry)) {
            return true;
        }
    }
    return false;
}

struct local_names local_names_read(const char *path,
                                    const char *pattern,
                                    local_names_order *order)
{
    struct dirent **entries = nullptr;
    int n = scandir(path, &entries, is_entry, order);
    struct local_names names = { entries, 0, n < 0 ? -errno : 0 };

    for (int i = 0; i < n; i++) {
        if (fnmatch(pattern, entries[i]->d_name, FNM_EXTMATCH) == 0) {
            entries[names.n++] = entries[i];
        } else {
            free(entries[i]);
        }
    }
    return names;
}

void local_names_close(struct local_names *names)
{
    for (size_t i = 0; i < names->n; i++) {
        free(names->entries[i]);
    }
    free(names->entries);
}
