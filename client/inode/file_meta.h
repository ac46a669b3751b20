/* The metadata side of the file data layer (struct file_meta of
 * client/file/file.h) over the session: layouts from the shard, commits as ops,
 * and what the shard answers goes into the inode table. */
#pragma once

#include "common/crypto/key_ring.h"

#include "client/file/file.h"
#include "client/inode/inode.h"
#include "client/inode/layout_ahead.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"

struct file_meta_rpc {
    struct file_meta base; /* what the file layer is given */
    struct meta_client *meta;
    struct session *session;
    struct inode_table *inodes; /* NULL: nothing is cached */
    struct layout_ahead *ahead;
    struct key_ring *keys; /* of inline bytes; NULL: none is encrypted */
};

/* All borrowed, for as long as the file layer lives. */
void file_meta_rpc_init(struct file_meta_rpc *meta,
                        struct meta_client *client,
                        struct session *session,
                        struct inode_table *inodes,
                        struct layout_ahead *ahead,
                        struct key_ring *keys);
