#include "client/version/entry_walk.h"

#include <assert.h>
#include <stdio.h>

int entry_walk(struct client *client,
               struct fs_list_query query,
               entry_walk_cb *visit,
               void *context)
{
    char from[NAME_MAX + 2] = "";
    bool is_end = false;
    int rc = 0;

    assert(query.from == nullptr);
    query.from = from;
    query.limit = query.limit != 0 ? query.limit : FS_LIST_LIMIT_MAX;
    while (rc == 0 && !is_end) {
        struct fs_listing page;

        rc = fs_whole_list(client, &query, &page);
        for (size_t i = 0; rc == 0 && i < page.n_entries; i++) {
            (void)snprintf(from, sizeof from, "%s\x01", page.entries[i].name);
            rc = visit(context, &page.entries[i]);
        }
        is_end = page.is_end;
        query.limit = FS_LIST_LIMIT_MAX;
        fs_listing_clear(&page);
    }
    return rc == ENTRY_WALK_STOP ? 0 : rc;
}
