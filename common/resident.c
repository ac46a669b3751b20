#include "common/resident.h"

#include <fcntl.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

uint64_t resident_size(void)
{
    char text[128] = "";
    int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    ssize_t size;

    if (fd < 0) {
        return 0;
    }
    size = read(fd, text, sizeof text - 1);
    (void)close(fd);
    /* The second field, in pages: see proc(5). */
    return size > 0 ? strtoull(text + strcspn(text, " "), nullptr, 10) *
                          (uint64_t)sysconf(_SC_PAGESIZE)
                    : 0;
}

uint64_t resident_trim(uint64_t threshold)
{
    uint64_t size = resident_size();

    return size > threshold && malloc_trim(0) != 0 ? resident_size() : size;
}
