#include "gateway/bucket/dir_scan.h"

#include <stdio.h>
#include <string.h>

bool dir_scan_needs_all(void *, const char *, mode_t)
{
    return true;
}

void dir_scan_seek(struct dir_scan *scan, const char *from)
{
    while (scan->index < scan->page.n_entries &&
           strcmp(scan->page.entries[scan->index].name, from) < 0) {
        scan->index++;
    }
    if (strcmp(from, scan->from) > 0) {
        snprintf(scan->from, sizeof scan->from, "%s", from);
    }
}

static void read_page(struct dir_scan *scan)
{
    struct fs_list_query query = {
        .directory = scan->directory,
        .from = scan->from,
        .prefix = scan->prefix,
        .limit = FS_LIST_LIMIT_MAX,
        .needs_info =
            scan->describes_directories ? dir_scan_needs_all : nullptr,
    };

    fs_listing_clear(&scan->page);
    scan->index = 0;
    scan->rc = fs_whole_list(scan->client, &query, &scan->page);
    if (scan->page.n_entries > 0) {
        snprintf(scan->from, sizeof scan->from, "%s\1",
                 scan->page.entries[scan->page.n_entries - 1].name);
    }
}

const struct fs_list_entry *dir_scan_next(struct dir_scan *scan)
{
    if (scan->index == scan->page.n_entries && !scan->page.is_end &&
        scan->rc == 0) {
        read_page(scan);
    }
    if (scan->index == scan->page.n_entries) {
        return nullptr;
    }
    return &scan->page.entries[scan->index++];
}

int dir_scan_close(struct dir_scan *scan, int rc)
{
    fs_listing_clear(&scan->page);
    return rc != 0 ? rc : scan->rc;
}
