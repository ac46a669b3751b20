/* Access times: when files and directories were last read.
 *
 * The kernel leaves them to us. As with relatime and lazytime of mount(8) a
 * read counts when the last one was before the inode's last change or more than
 * a day ago, and its time is known on this mount at once, while the shards
 * learn of many together, a minute later. Of reads that the kernel serves from
 * its own pages nobody hears: opening a file whose pages it has counts as one.
 * Thread-safe. */
#pragma once

#include <stdbool.h>

#include "common/err.h"

#include "client/inode/inode.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"

struct read_times;

struct read_times_config {
    struct meta_client *meta; /* borrowed, as are all */
    struct session *session;
    struct inode_table *inodes;
    bool is_strict;      /* all reads count */
    bool no_directories; /* their times stay */
};

/* Errors: -ENOMEM, -EAGAIN no thread */
MUST_CHECK int read_times_new(const struct read_times_config *config,
                              struct read_times **ret_times);

/* Tell the shards of what they do not know yet, once, and end. No inode may be
 * read any more. NULL is allowed. */
void read_times_free(struct read_times *times);

/* A program reads the inode. Returns whether its access time is another by
 * that. NULL is allowed: no read counts. */
bool read_times_note(struct read_times *times, struct inode *inode);
