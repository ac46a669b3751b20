/* For LD_PRELOAD: writes and syncs of files below a folder named "meta" fail
 * with EIO as long as the file that GABION_TEST_FAIL_DISK names is there. Every
 * fdatasync() hangs while the file that GABION_TEST_HANG_DISK names exists. */
#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/types.h>
#include <unistd.h>

static bool fails(int fd)
{
    const char *flag = getenv("GABION_TEST_FAIL_DISK");
    char link[64];
    char path[4096];
    ssize_t n;

    if (flag == NULL || access(flag, F_OK) != 0) {
        return false;
    }
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    n = readlink(link, path, sizeof path - 1);
    path[n > 0 ? n : 0] = '\0';
    return strstr(path, "/meta/") != NULL;
}

/* The C library's function of that name, into a pointer to a function. */
static void find(const char *name, void *ret_function)
{
    void *function = dlsym(RTLD_NEXT, name);

    if (function == NULL) {
        abort();
    }
    memcpy(ret_function, &function, sizeof function);
}

int fdatasync(int fd)
{
    const char *hang = getenv("GABION_TEST_HANG_DISK");
    int (*function)(int);

    while (hang != NULL && access(hang, F_OK) == 0) {
        (void)usleep(50000);
    }
    if (fails(fd)) {
        errno = EIO;
        return -1;
    }
    find("fdatasync", &function);
    return function(fd);
}

int fsync(int fd)
{
    int (*function)(int);

    if (fails(fd)) {
        errno = EIO;
        return -1;
    }
    find("fsync", &function);
    return function(fd);
}

ssize_t pwrite64(int fd, const void *data, size_t size, off64_t offset)
{
    ssize_t (*function)(int, const void *, size_t, off64_t);

    if (fails(fd)) {
        errno = EIO;
        return -1;
    }
    find("pwrite64", &function);
    return function(fd, data, size, offset);
}
