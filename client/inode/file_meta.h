/* Implements the file layer's metadata interface (struct file_meta, see
 * client/file/file.h) over the session. Layouts are fetched from the shard,
 * commits are submitted as ops, and replies update the inode table. */
#pragma once

#include "common/crypto/key_ring.h"

#include "client/file/file.h"
#include "client/inode/inode.h"
#include "client/inode/layout_cache.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"

struct file_meta_rpc {
    struct file_meta base; /* passed to the file layer */
    struct meta_client *meta;
    struct session *session;
    struct inode_table *inodes; /* NULL: nothing is cached */
    struct layout_cache *ahead;
    struct key_ring *keys; /* for inline data; NULL: no encryption */
};

/* All borrowed, for as long as the file layer lives. */
void file_meta_rpc_init(struct file_meta_rpc *meta,
                        struct meta_client *client,
                        struct session *session,
                        struct inode_table *inodes,
                        struct layout_cache *ahead,
                        struct key_ring *keys);
