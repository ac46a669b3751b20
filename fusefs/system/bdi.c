#include "fusefs/system/bdi.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define READAHEAD_FILE "read_ahead_kb"

int bdi_open(dev_t device)
{
    char name[64];

    (void)snprintf(name, sizeof name, "/sys/class/bdi/%u:%u%s", major(device),
                   minor(device), major(device) != 0 ? "-fuseblk" : "");
    return open(name, O_PATH | O_DIRECTORY | O_CLOEXEC);
}

bool bdi_exists(int bdi)
{
    return faccessat(bdi, READAHEAD_FILE, F_OK, 0) == 0;
}

void bdi_set_readahead(int bdi, unsigned kib)
{
    int fd = openat(bdi, READAHEAD_FILE, O_WRONLY | O_CLOEXEC);

    if (fd >= 0) {
        (void)dprintf(fd, "%u", kib);
        (void)close(fd);
    }
}
