/* The directory that sysfs has for each FUSE filesystem. Once a filesystem has
 * ended, the next one gets its device number, but a new directory. Nothing here
 * accesses a mount. */
#pragma once

#include <sys/types.h>

/* Returns a descriptor, or -1. */
int bdi_open(dev_t device);

/* Whether the filesystem is still mounted or in use anywhere. False for -1. */
bool bdi_exists(int bdi);

/* FUSE itself cannot request more than the default read-ahead. Has no effect
 * without the required privilege. */
void bdi_set_readahead(int bdi, unsigned kib);
