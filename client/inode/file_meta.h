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

/* All pointers are borrowed. */
struct file_meta_rpc {
    struct file_meta base REBUILT; /* passed to the file layer */
    struct meta_client *meta REBUILT;
    struct session *session REBUILT;
    struct inode_table *inodes REBUILT;
    struct layout_cache *ahead REBUILT;
    struct key_ring *keys REBUILT; /* for inline data; NULL: no encryption */
    /* file_meta.get_layout for the ids of client/api/snapshot_id.h. */
    int (*get_snapshot_layout)(void *context,
                               uint64_t id,
                               uint64_t offset,
                               uint32_t limit,
                               struct layout *ret_layout);
    /* Fetch a page of such a file's layout, for a clone. The caller frees it.
     * Errors: -EOPNOTSUPP the bytes must be copied */
    int (*get_snapshot_source)(void *context,
                               uint64_t id,
                               uint64_t offset,
                               Gabion__GetLayoutReply **ret_page);
    void *context REBUILT; /* borrowed */
};

/* The value of `base`. */
extern const struct file_meta file_meta_rpc_calls;

/* The ranges of objects to read ahead. Zero-initialise. */
struct file_meta_ahead {
    struct fetch_piece *pieces; /* owned */
    size_t n;
};

/* Add those of the bytes `start` to `end` - 1 of a validated layout, as far as
 * memory allows. */
void file_meta_collect(const Gabion__GetLayoutReply *layout,
                       uint64_t start,
                       uint64_t end,
                       struct file_meta_ahead *ahead);

/* Convert a validated reply to a layout, decrypting its inline data. Takes over
 * the reply, even after an error. Errors: -ENOKEY, -ENOMEM */
MUST_CHECK int file_meta_take_layout(const struct file_meta_rpc *meta,
                                     uint64_t ino,
                                     Gabion__GetLayoutReply *reply,
                                     struct layout *ret_layout);

/* Encode the objects and writes of a commit. `*ret_body` borrows their inline
 * bytes. The caller releases it with free(3), also after an error.
 * Errors: -ENOMEM; those of inline_encrypt() */
MUST_CHECK int file_meta_encode_commit(const struct file_meta_rpc *meta,
                                       const struct file_commit *what,
                                       Gabion__CommitWrites **ret_body);

/* Encode buffered attributes, except the mtime, which travels with the data. */
Gabion__SetAttr file_meta_encode_set(uint64_t ino, const struct file_set *set);

/* The attributes that describe the data. `attr` is NULL if the inode is gone.
 */
struct file_attr fs_data_attr(const Gabion__Attr *attr);

/* file_revalidate() with the attributes of a reply. */
void file_meta_revalidate(struct file *file, const Gabion__Attr *attr);

/* Implements file_meta.commit(). */
MUST_CHECK int file_meta_commit(struct file_meta *base,
                                const struct file_commit *what,
                                struct file_attr *ret_attrs);

/* file_meta.commit_parts */
void file_meta_commit_parts(struct file_meta *base,
                            struct file_commit_part *parts,
                            size_t n,
                            uint64_t op_position);

/* file_meta.give_up */
MUST_CHECK int file_meta_give_up(struct file_meta *base,
                                 const struct object_info *object);
