/* Reserves space for fallocate(2) (docs/design/usage.md).
 *
 *     fs_reserve_begin() ─► the preallocation ─► fs_reserve_end()
 *
 * Calls may block, and fail with the errors of meta_client.h. */
#pragma once

#include "client/fs/fs_impl.h"
#include "client/quota/quotas.h"

/* Initialize with zeros. */
struct fs_reservation {
    struct quota_charge charge;
    bool is_claimed; /* at the file's shard */
};

/* Find room for the holes in a range that are not reserved yet.
 * Additional errors: -ENOSPC, -EDQUOT */
MUST_CHECK int fs_reserve_begin(struct fs_file *handle,
                                uint64_t offset,
                                uint64_t length,
                                struct fs_reservation *reservation);

/* Call for any reservation, whether or not it has begun or was made. */
void fs_reserve_end(struct fs_file *handle, struct fs_reservation *reservation);

/* Call these around a change of the inode's policy. They find the room that its
 * reservation then needs in addition. Additional errors: -ENOSPC */
MUST_CHECK int fs_reserve_begin_policy(struct client *client,
                                       struct inode *inode,
                                       uint32_t policy,
                                       struct fs_reservation *reservation);
void fs_reserve_end_policy(struct client *client,
                           struct inode *inode,
                           const struct fs_reservation *reservation);

/* The bytes of the file's reservation that its present space does not cover
 * under `policy`. `usual` is the default policy. Pure function. */
uint64_t fs_reserve_count_uncovered(const Gabion__Attr *attr,
                                    uint32_t policy,
                                    uint32_t usual);

/* Replace the session's claim for the file; a `size` of 0 ends it.
 * Additional errors: -ENOSPC; -EAGAIN the shard has too many claims */
int fs_reserve_claim(struct client *client,
                     uint64_t ino,
                     uint32_t policy,
                     uint64_t size);
