/* Directories as their shards have listed them, kept under shared leases.
 *
 * A program that looks at file after file of a directory (find, rsync, git
 * status, make) would ask for each by an RPC. Instead the directory's first
 * entries are fetched, with all attributes: when several names are looked up in
 * it; or, as long as that pays, with the first question about it. They, and the
 * pages that programs have read, answer lookups and listings until any mount
 * changes the directory. Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

#include "client/inode/dir_page.h"
#include "client/inode/inode.h"

/* Entries of a directory to fetch: what lies behind them is not worth it. */
#define DIR_AHEAD_ENTRIES 512u

/* Pages of one directory that are kept: the latest. */
#define DIR_AHEAD_PAGES 16u

struct dir_ahead;

/* `inodes`: borrowed, knows what has changed. Beyond about `size_max` bytes the
 * directories go that have not been used for longest. Errors: -ENOMEM */
MUST_CHECK int dir_ahead_new(struct inode_table *inodes,
                             size_t size_max,
                             struct dir_ahead **ret_ahead);
void dir_ahead_free(struct dir_ahead *ahead); /* NULL is allowed */

/* The page that has the name, counted. `ino`, unless 0: the name is known to
 * stand for that, and changes of the directory do not matter. Whether the
 * entry's attributes are still true says dir_page_has_attr().
 * Errors: -ENOENT there is no such name; -EREMOTE nothing is known */
MUST_CHECK int dir_ahead_find(struct dir_ahead *ahead,
                              uint64_t parent,
                              const char *name,
                              uint64_t ino,
                              struct dir_page **ret_page);

/* The page that begins behind the cookie, counted, if its names are still true;
 * else NULL. */
struct dir_page *dir_ahead_read(struct dir_ahead *ahead,
                                uint64_t directory,
                                uint64_t after);

/* Regular files with bytes that were listed along with this one, those behind
 * it first. Returns how many, at most `max`. */
size_t dir_ahead_neighbours(struct dir_ahead *ahead,
                            uint64_t directory,
                            uint64_t ino,
                            size_t max,
                            uint64_t *ret_inos);

/* Directories that were listed in this one, whatever has become of them; unless
 * `after` is 0, only those behind that inode. Returns how many, at most `max`.
 */
size_t dir_ahead_directories(struct dir_ahead *ahead,
                             uint64_t directory,
                             uint64_t after,
                             size_t max,
                             uint64_t *ret_inos);

/* What a shard is about to be asked. */
enum dir_ahead_question {
    DIR_AHEAD_NAME, /* what a name in the directory stands for */
    DIR_AHEAD_ATTR, /* what the directory itself is like */
};

/* Whether to fetch the directory instead: its first DIR_AHEAD_ENTRIES entries
 * with attributes. */
bool dir_ahead_is_wanted(struct dir_ahead *ahead,
                         uint64_t directory,
                         enum dir_ahead_question question);

/* Keep a reference of the page, if it has come with a shared lease. */
void dir_ahead_put(struct dir_ahead *ahead,
                   uint64_t directory,
                   struct dir_page *page);
