/* Prefetched file layouts.
 *
 * An application that reads one file of a directory often reads the others next
 * (cp, tar, grep, a compiler). Their layouts, which include the data of small
 * files, are fetched with the first one. The more of them are used, the more
 * are fetched. While files are read in the predicted order, the next layouts
 * and their data are fetched in the background. A layout is valid while its
 * file has the same data version. Thread-safe. */
#pragma once

#include "client/inode/inode.h"
#include "client/meta/meta_client.h"

struct layout_cache;

/* All borrowed. */
struct layout_cache_config {
    struct inode_table *inodes;
    struct meta_client *meta;
    struct file_store *files; /* reads the data of the expected files ahead */
    size_t size_max;          /* bytes of layouts, approximately */
    /* List up to `max` files that may be read after `ino`, and count them. */
    size_t (*near)(void *names, uint64_t ino, size_t max, uint64_t *ret_inos);
    /* A program begins to read the file. Returns whether near() would now use
     * another order. */
    bool (*note_read)(void *names, uint64_t ino);
    void *names;
};

/* Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int layout_cache_new(const struct layout_cache_config *config,
                                struct layout_cache **ret_ahead);

/* End the prefetching in the background, and wait for it. NULL is allowed. */
void layout_cache_stop(struct layout_cache *ahead);
void layout_cache_free(struct layout_cache *ahead); /* stop first; or NULL */

/* Get a page of the file's current layout, from the cache or from its shard.
 * The caller frees it. Errors: those of meta_client_get_layout() */
MUST_CHECK int layout_cache_get(struct layout_cache *ahead,
                                uint64_t ino,
                                uint64_t offset,
                                uint32_t limit,
                                Gabion__GetLayoutReply **ret_reply);

/* Call before the file is renamed or linked. If programs read the files that
 * they rename, as the consumers of a queue do, this fetches its layout and
 * those of its siblings. A later request would have to flush the rename, and
 * would find other siblings. Errors are left to the read. */
void layout_cache_prepare_rename(struct layout_cache *ahead, uint64_t ino);
