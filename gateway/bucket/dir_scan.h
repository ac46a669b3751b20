/* A loop over the entries of one directory, in the byte order of their names:
 *
 *     struct dir_scan scan = { .client = client, .directory = ino };
 *     const struct fs_list_entry *entry;
 *
 *     while ((entry = dir_scan_next(&scan)) != NULL) {
 *         ...
 *     }
 *     rc = dir_scan_close(&scan, 0);
 *
 * Entries may be added and removed meanwhile. */
#pragma once

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#include "client/api/fs_whole.h"

struct dir_scan {
    struct client *client; /* borrowed */
    uint64_t directory;
    const char *prefix; /* borrowed: only names that start with this; or NULL */
    bool describes_directories; /* their `info` is complete too */

    /* Private, and zero at first. */
    struct fs_listing page;
    size_t index;
    char from[NAME_MAX + 2];
    int rc;
};

/* An fs_list_query.needs_info that chooses all entries. */
bool dir_scan_needs_all(void *context, const char *name, mode_t type);

/* Skip the names below `from`. The scan never moves backwards. */
void dir_scan_seek(struct dir_scan *scan, const char *from);

/* Return the next entry, which is valid until the next call, or NULL at the end
 * or after an error. */
const struct fs_list_entry *dir_scan_next(struct dir_scan *scan);

/* Free the scan's memory. Returns `rc` if that is an error, or else the error
 * of fs_whole_list() that has ended the scan, or 0. */
MUST_CHECK int dir_scan_close(struct dir_scan *scan, int rc);
