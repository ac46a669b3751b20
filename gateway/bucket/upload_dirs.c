#include "gateway/bucket/upload_dirs.h"

#include <errno.h>

#include "gateway/store/store.h"

/* Remove the first page of a directory's entries. */
static int remove_page(struct client *client, uint64_t ino, bool *ret_is_end)
{
    struct fs_list_query query = {
        .directory = ino,
        .limit = FS_LIST_LIMIT_MAX,
        .annotation_max = 1,
    };
    const char *names[FS_LIST_LIMIT_MAX];
    struct fs_listing page;
    int rc = fs_whole_list(client, &query, &page);

    for (size_t i = 0; i < page.n_entries; i++) {
        names[i] = page.entries[i].name;
    }
    if (page.n_entries > 0) {
        rc = fs_whole_remove_all(client, ino, names, page.n_entries);
    }
    *ret_is_end = page.is_end;
    fs_listing_clear(&page);
    return rc == -EISDIR ? -ENOTEMPTY : rc;
}

int upload_dirs_remove(struct client *client, struct fs_name name, uint64_t ino)
{
    for (unsigned n_attempts = 0; n_attempts < STORE_ATTEMPTS_MAX;) {
        bool is_end;
        int rc = remove_page(client, ino, &is_end);

        if (rc != 0) {
            return rc == -ENOENT ? 0 : rc;
        }
        if (is_end) {
            rc = fs_whole_rmdir(client, name, nullptr);
            if (rc != -ENOTEMPTY) {
                return rc == -ENOENT ? 0 : rc;
            }
            n_attempts++;
        }
    }
    return -ENOTEMPTY;
}
