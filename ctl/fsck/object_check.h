/* Checks that all blocks of an object exist, match their checksums, and are
 * consistent with each other. Compressed data must also decompress, unless it
 * is encrypted.
 *
 * A block is read from its assigned node or, failing that, from the other nodes
 * of its partition. A struct object_check is used by one thread at a time. It
 * reads one stripe at a time, all blocks in parallel. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object/block_io.h"
#include "common/object/compression.h"
#include "common/object/ec.h"
#include "common/object/objio.h"
#include "common/object/placement.h"

/* The health of data, from best to worst. */
enum data_state {
    DATA_INTACT,
    DATA_UNCHECKED,       /* readable; some blocks are on unreachable nodes */
    DATA_DEGRADED,        /* readable; some blocks are damaged or missing */
    DATA_PARITY_MISMATCH, /* readable; blocks with good checksums disagree */
    DATA_ABANDONED,       /* readable; its owner may free it (loan_check.h) */
    DATA_UNAVAILABLE,     /* unreadable until unreachable nodes return */
    DATA_LOST,            /* too few blocks are left, or no valid frames */
    DATA_STATES
};

/* A byte range of an object, in whole stripes, whose state is not
 * DATA_INTACT. */
struct data_damage {
    uint64_t from, end;
    enum data_state state;
};

/* A copy of a block that fails its checksums. */
struct bad_block {
    struct block_key key;
    uint32_t node;
};

struct object_check {
    struct block_io *io;               /* borrowed */
    const struct placement *placement; /* borrowed */

    /* Results for the last object checked. */
    enum data_state state; /* the worst */
    /* Owned, ascending. Adjacent ranges with the same state are merged. */
    struct data_damage *damages;
    size_t n_damages;
    struct bad_block *bad; /* owned */
    size_t n_bad;
    uint32_t n_missing; /* most blocks of a stripe without an intact copy */

    struct ec *codec; /* owned: of the last coding */
    uint8_t *buf;     /* owned: blocks as read, then as computed */
    size_t buf_size;
    struct decompressor_pool decompressors;
};

/* Check the object and store the results in `check`. Before its first use the
 * caller zeroes `check` and sets `io` and `placement`. Errors: -EINVAL the
 * coding is out of range; -ENOMEM */
MUST_CHECK int object_check_run(struct object_check *check,
                                const struct object_info *object);
void object_check_close(struct object_check *check);

/* Classify a stripe of `n` blocks, any `k` of which suffice to read it. Bit i
 * of `good`: block i is intact. Bit i of `unreachable`: block i may be on an
 * unreachable node. */
enum data_state object_check_classify(uint32_t k,
                                      uint32_t n,
                                      uint32_t good,
                                      uint32_t unreachable);
