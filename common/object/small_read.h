/* Small reads that share their RPCs, which costs the client and the node far
 * less than an RPC each. Such a read has one attempt on its assigned node.
 * Everything that can go wrong is left to an ordinary read. Thread-safe. */
#pragma once

#include "common/object/objio.h"

/* A valid range of a valid object. */
struct small_read {
    const struct object_info *object; /* borrowed */
    uint64_t offset;
    size_t length;
    uint8_t *target; /* borrowed */
    bool is_done;    /* set by small_read_all() */
};

/* Whether the range is small, not compressed, and within one block whose node
 * is up. It needs no target. */
bool small_read_suits(struct objio *objio, const struct small_read *read);

/* Try all reads. Each node gets one RPC at a time, and none after one that has
 * failed or was slow. */
void small_read_all(struct objio *objio, struct small_read *reads, size_t n);

/* Try one read in an RPC that other threads may share (get_merger.h). It is not
 * decrypted. Returns whether it has succeeded by `deadline_ms`. */
bool small_read_merged(struct objio *objio,
                       const struct small_read *read,
                       int64_t deadline_ms);
