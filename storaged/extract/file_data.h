/* Copies the bytes of a file out of shards and blocks, as far as they are
 * there. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/object/objio.h"
#include "proto/metadata.pb-c.h"
#include "storaged/extract/source_io.h"
#include "storaged/meta/db/meta_db.h"

/* What it reads from; borrowed. */
struct file_data {
    struct objio *objio; /* over `io` */
    struct source_io *io;
    struct key_ring *keys; /* of `objio`, or NULL */
    uint8_t *buf;          /* FILE_DATA_STEP bytes */
};

#define FILE_DATA_STEP (4u << 20)

/* What has come of a file. */
struct file_outcome {
    uint64_t n_copied;
    uint64_t n_lost;     /* bytes that cannot be had; holes in their place */
    uint64_t first_lost; /* offset of the first one */
    bool needs_key;      /* they are encrypted, and their key is missing */
};

/* Write the bytes of the inode with `attr` to `fd`, an empty file, at their
 * places; holes stay holes. Those of which the shard cannot tell where they are
 * count as lost. Errors: those of write(2); -ENOMEM */
MUST_CHECK int file_data_copy(const struct file_data *data,
                              struct meta_reader *reader,
                              const Gabion__Attr *attr,
                              int fd,
                              struct file_outcome *ret_outcome);
