#include "common/log_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The path may later lead into a filesystem that this process serves. */
static int directory = -1;
static char name[NAME_MAX + 1];

static int open_in(int dir, const char *path, int flags)
{
    int fd = openat(dir, path,
                    O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | flags, 0640);

    if (fd < 0) {
        return -errno;
    }
    (void)dup2(fd, STDERR_FILENO);
    (void)close(fd);
    return 0;
}

/* A name such as /dev/stderr is no file that rotates. */
int log_file_open(const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *last = slash != nullptr ? slash + 1 : path;
    char parent[PATH_MAX];
    struct stat file;
    int rc = open_in(AT_FDCWD, path, 0);

    if (rc == 0 && directory < 0 && lstat(path, &file) == 0 &&
        S_ISREG(file.st_mode)) {
        (void)snprintf(name, sizeof name, "%s", last);
        (void)snprintf(parent, sizeof parent, "%.*s.", (int)(last - path),
                       path);
        directory = open(parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
    }
    return rc;
}

/* A user who can write to the directory must not redirect the log. */
void log_file_follow(void)
{
    struct stat named;
    struct stat used;

    if (directory >= 0 && fstat(STDERR_FILENO, &used) == 0 &&
        (fstatat(directory, name, &named, AT_SYMLINK_NOFOLLOW) != 0 ||
         named.st_ino != used.st_ino || named.st_dev != used.st_dev)) {
        (void)open_in(directory, name, O_NOFOLLOW | O_NONBLOCK);
    }
}
