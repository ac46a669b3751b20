/* Digests of all that a shard's reads return about an inode, to compare a
 * snapshot with the live state from which it was taken. They leave out the
 * atime, and how a file's bytes are divided into extents. */
#pragma once

#include <stdint.h>

#include "common/object_id.h"
#include "storaged/meta/db/meta_db.h"

struct digest_view {
    struct meta_reader *reader; /* borrowed */
    uint64_t snapshot;          /* 0: the live state */
    /* The content of objects. NULL: derived from the id and the offset. */
    uint8_t (*byte)(const struct object_id *id, uint64_t offset);
};

/* 0 if the inode does not exist or has no name. The positive errno if reading
 * its attributes fails otherwise. Live inodes must not be leased. */
uint64_t view_digest(const struct digest_view *view, uint64_t ino);
