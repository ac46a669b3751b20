/* Checks all blocks of an object where they lie: whether they are there, match
 * their checksums, and fit together.
 *
 * A block is looked for at its home, then on the other nodes of its partition.
 * One struct object_check is for one thread at a time; it reads one stripe at a
 * time, all its blocks at once. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/object/block_io.h"
#include "common/object/ec.h"
#include "common/object/objio.h"
#include "common/object/placement.h"

/* How well bytes are kept, from good to bad. */
enum data_state {
    DATA_SOUND,
    DATA_UNCHECKED, /* can be read; some blocks are on nodes that are silent */
    DATA_TO_REPAIR, /* can be read; some blocks are damaged or nowhere */
    DATA_AT_ODDS,   /* can be read; blocks that match their checksums do not
                       fit together */
    DATA_AWAY,      /* cannot be read before silent nodes come back */
    DATA_LOST,      /* too few blocks are left */
    DATA_STATES
};

/* Bytes of an object that are not sound: whole stripes. */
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

    /* Of the last object. */
    enum data_state state;       /* the worst */
    struct data_damage *damages; /* owned: ascending, not adjacent and alike */
    size_t n_damages;
    struct bad_block *bad; /* owned */
    size_t n_bad;
    uint32_t n_lacking; /* most blocks of a stripe that are nowhere sound */

    struct ec *codec; /* owned: of the last coding */
    uint8_t *buf;     /* owned: blocks as read, then as computed */
    size_t buf_size;
};

/* Check the object; the results are in `check`, which was zeroed but for io and
 * placement before its first use. Errors: -EINVAL a coding out of range;
 * -ENOMEM */
MUST_CHECK int object_check_run(struct object_check *check,
                                const struct object_info *object);
void object_check_close(struct object_check *check);

/* What to say of a stripe of `n` blocks, any `k` of which are enough. Bit i:
 * block i is `good`; it may be on a silent node (`away`). */
enum data_state object_check_judge(uint32_t k,
                                   uint32_t n,
                                   uint32_t good,
                                   uint32_t away);
