/* Copies the data of a file out of shards and blocks, as far as it is
 * available. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/object/objio.h"
#include "proto/metadata.pb-c.h"
#include "storaged/extract/source_io.h"
#include "storaged/meta/db/meta_db.h"

/* The sources to read from; all are borrowed. */
struct file_data {
    struct objio *objio; /* over `io` */
    struct source_io *io;
    struct key_ring *keys; /* of `objio`, or NULL */
    uint8_t *buf;          /* FILE_DATA_STEP bytes */
    uint64_t snapshot;     /* to read; 0: the live files */
};

constexpr unsigned FILE_DATA_STEP = 4u << 20;

/* The result of copying one file. */
struct file_outcome {
    uint64_t n_copied;
    uint64_t n_lost;     /* unrecoverable bytes, which are left as holes */
    uint64_t first_lost; /* offset of the first lost byte */
    bool needs_key;      /* the lost bytes are encrypted with a missing key */
};

/* Write the data of the inode with `attr` to `fd`, an empty file, at the
 * original offsets. Holes are preserved. Ranges whose extents cannot be read
 * from the shard count as lost.
 * Errors: those of write(2); -ENOMEM */
MUST_CHECK int file_data_copy(const struct file_data *data,
                              struct meta_reader *reader,
                              const Gabion__Attr *attr,
                              int fd,
                              struct file_outcome *ret_outcome);
