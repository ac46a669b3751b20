/* One page of directory entries from a shard, used for both readdir and lookup.
 * Immutable; any thread may take or drop references. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

#include "client/inode/inode.h"

struct dir_page {
    Gabion__ReadDirReply *reply;       /* owned */
    uint64_t after;                    /* cookie before the first entry */
    inode_stamp request_stamp;         /* stamp taken before the request */
    unsigned refs;                     /* atomic */
    const Gabion__DirEntry *by_name[]; /* borrowed: all, for dir_page_find() */
};

/* Create a page from the reply to `query`. Takes ownership of `reply`, even on
 * failure. Errors: -ENOMEM */
MUST_CHECK int dir_page_new(const Gabion__ReadDirRequest *query,
                            Gabion__ReadDirReply *reply,
                            inode_stamp request_stamp,
                            struct dir_page **ret_page);

struct dir_page *dir_page_ref(struct dir_page *page);
void dir_page_unref(struct dir_page *page); /* NULL is allowed */

/* The entry of that name, borrowed; or NULL. */
const Gabion__DirEntry *dir_page_find(const struct dir_page *page,
                                      const char *name);

/* Whether the entry has attributes that are still valid. */
bool dir_page_has_attr(const struct dir_page *page,
                       const Gabion__DirEntry *entry,
                       struct inode_table *inodes);
