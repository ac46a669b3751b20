/* Layouts of files, fetched ahead. Who reads one file of a directory often
 * reads the others next (cp, tar, grep, a compiler): their layouts, and so the
 * bytes of small ones, come with the first. The more of them are used, the more
 * are fetched. One is good as long as its file has that data version.
 * Thread-safe. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "proto/metadata.pb-c.h"
#include "proto/validate.h"

#include "client/inode/dir_ahead.h"
#include "client/inode/inode.h"

struct layout_ahead;

/* Both are borrowed. Errors: -ENOMEM */
MUST_CHECK int layout_ahead_new(struct inode_table *inodes,
                                struct dir_ahead *directories,
                                struct layout_ahead **ret_ahead);
void layout_ahead_free(struct layout_ahead *ahead); /* NULL is allowed */

/* The file's whole layout as it is now, which the caller frees; or NULL. */
Gabion__GetLayoutReply *layout_ahead_take(struct layout_ahead *ahead,
                                          uint64_t ino);

/* The file's layout must be asked for: which others shall come along. Returns
 * how many. */
size_t layout_ahead_choose(struct layout_ahead *ahead,
                           uint64_t ino,
                           uint64_t ret_inos[LAYOUTS_ALSO_MAX]);

/* Keep those that have. What makes no sense is passed over. */
void layout_ahead_put(struct layout_ahead *ahead,
                      const Gabion__GetLayoutReply *reply);
