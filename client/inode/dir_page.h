/* One page of directory entries from a shard, used for both readdir and lookup.
 * The entries are immutable. Those whose inodes are in other shards have no
 * attributes, which can be added later, one shard at a time. Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"

#include "client/inode/inode.h"
#include "client/meta/meta_client.h"

/* The attributes that another shard has returned for the inodes of a page. */
struct dir_page_attrs {
    struct dir_page_attrs *next; /* owned */
    uint32_t shard;
    inode_stamp request_stamp;
    Gabion__AttrReply *reply; /* owned */
};

struct dir_page {
    Gabion__ReadDirReply *reply;   /* owned */
    uint64_t after;                /* cookie before the first entry */
    inode_stamp request_stamp;     /* stamp taken before the request */
    struct dir_page_attrs *others; /* owned, atomic */
    uint64_t *inos;                /* owned: of the entries, for searching */
    unsigned refs;                 /* atomic */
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

/* The attributes that have been added for the shard, borrowed; or NULL. */
const struct dir_page_attrs *dir_page_attrs_of(const struct dir_page *page,
                                               uint32_t shard);

/* Fetch the attributes of `ino`, and with one RPC those of the page's other
 * inodes in its shard, and add them to the page. `*ret_attrs` is borrowed from
 * the page. Errors: those of meta_client_get_attrs() */
MUST_CHECK int dir_page_fetch_attrs(struct dir_page *page,
                                    struct meta_client *meta,
                                    struct inode_table *inodes,
                                    uint64_t ino,
                                    const struct dir_page_attrs **ret_attrs);

/* The inode's attributes if they are still valid, borrowed; or NULL. */
const Gabion__Attr *dir_page_attrs_find(const struct dir_page_attrs *attrs,
                                        uint64_t ino,
                                        struct inode_table *inodes);
