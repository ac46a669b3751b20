/* Tests whether the filesystem of a directory still works: writes a page to an
 * unlinked file, syncs it and reads it back from the disk. Each probe is for
 * one thread. */
#pragma once

#include "common/err.h"

/* The name that the file has for a moment. */
#define DISK_PROBE_NAME "probe.tmp"

struct disk_probe {
    int fd;         /* owned: the file; -1: not created yet */
    unsigned place; /* which page of it is used */
    bool is_large;  /* the caller may set it: also write 2 MiB */
};

void disk_probe_init(struct disk_probe *probe);
void disk_probe_close(struct disk_probe *probe);

/* Probe the filesystem of `dir`, always the same directory. Blocks for as long
 * as the disk does. A failed attempt is repeated on other pages, so one bad
 * sector is no error; neither is a lack of space, memory or descriptors.
 * Errors: -EIO, -EROFS and others of the filesystem */
MUST_CHECK int disk_probe_run(struct disk_probe *probe, const char *dir);
