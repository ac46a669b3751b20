/* Prefetched file layouts.
 *
 * An application that reads one file of a directory often reads the others next
 * (cp, tar, grep, a compiler). Their layouts, which include the data of small
 * files, are fetched with the first one. The more of them are used, the more
 * are fetched. A layout is valid while its file has the same data version.
 * Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "proto/validate.h"

#include "client/inode/inode.h"

struct layout_cache;

/* Callback that lists up to `max` files which may be read after `ino`: in its
 * directory, or with `is_tree` also in others. Returns their number. */
typedef size_t layout_cache_near(void *context,
                                 uint64_t ino,
                                 bool is_tree,
                                 size_t max,
                                 uint64_t *ret_inos);

/* `inodes` and `context` are borrowed. The layouts take about `size_max`
 * bytes at most. Errors: -ENOMEM */
MUST_CHECK int layout_cache_new(struct inode_table *inodes,
                                layout_cache_near *near,
                                void *context,
                                size_t size_max,
                                struct layout_cache **ret_ahead);
void layout_cache_free(struct layout_cache *ahead); /* NULL is allowed */

/* Take the file's complete, current layout from the cache, or return NULL. The
 * caller frees it. */
Gabion__GetLayoutReply *layout_cache_take(struct layout_cache *ahead,
                                          uint64_t ino);

/* Choose the files whose layouts to prefetch with a request for the layout of
 * `ino`. Returns their number. */
size_t layout_cache_choose(struct layout_cache *ahead,
                           uint64_t ino,
                           uint64_t ret_inos[LAYOUTS_ALSO_MAX]);

/* Callback for a file that is very likely to be read soon. */
typedef void layout_cache_expected(void *context,
                                   const Gabion__GetLayoutReply *layout);

/* Cache the prefetched layouts in the reply. Invalid ones are skipped. Calls
 * `expected` for each, if programs have been reading in the predicted order. */
void layout_cache_put(struct layout_cache *ahead,
                      const Gabion__GetLayoutReply *reply,
                      layout_cache_expected *expected,
                      void *context);
