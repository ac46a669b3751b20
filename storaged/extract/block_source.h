/* Read-only access to the blocks of one data directory that no daemon is using,
 * through a copy of its index. Where the index is out of date or lost, the
 * segments are scanned.
 *
 * Deletions are ignored: object ids are never reused and blocks are immutable,
 * so any block that is found is correct. For one thread at a time. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/object_id.h"

struct block_source;

/* Open the data directory `dir`. The index is copied to the path `index`, which
 * block_source_close() removes.
 * Errors, described in `msg`: -ENOENT there are no segments; -EIO, -ENOSPC,
 * -ENOMEM and others of the filesystems */
MUST_CHECK int block_source_open(const char *dir,
                                 const char *index,
                                 struct block_source **ret_source,
                                 struct errmsg *msg);
void block_source_close(struct block_source *source); /* NULL is allowed */

struct block_read {
    uint32_t length; /* of the bytes that were read */
    uint32_t block_size;
};

/* Read and verify up to `length` bytes of a block from `offset`, a multiple of
 * CHECKSUM_UNIT. The read is short at the block's end.
 * Errors: -ENOENT the block is not in this directory; -EBADMSG it is damaged,
 *         or `offset` is past its end; -EIO; -ENOMEM */
MUST_CHECK int block_source_get(struct block_source *source,
                                const struct block_key *key,
                                uint32_t offset,
                                uint32_t length,
                                uint8_t *target,
                                struct block_read *ret_read);

/* Start readahead for a block_source_get() with the same arguments, so that
 * several disks can read in parallel. */
void block_source_prefetch(struct block_source *source,
                           const struct block_key *key,
                           uint32_t offset,
                           uint32_t length);

/* Return the number of blocks known in this directory. */
uint64_t block_source_count(const struct block_source *source);
