/* Reading a range of one stripe from any k of its blocks; for object_read.c.
 *
 *            all wanted bytes read, or any k blocks, or failure
 *   FETCHING ------------------------------------------------> ENDING
 *                                                                 | last
 *   DONE <--------------------------------------------------------+ transfer
 *                     rebuild what is still wanted                  finished
 *
 * While FETCHING, the wanted ranges of the data blocks are fetched directly. As
 * soon as one fetch fails or is slow, or a block's assigned node is down, the
 * *hull* (the smallest range that covers the wanted ranges) is fetched from as
 * many other blocks as a rebuild needs. Coding is bytewise, so the same range
 * of any k blocks yields that range of the others. ENDING cancels the remaining
 * transfers and waits for them, so that nothing writes to the caller's memory
 * after DONE. */
#pragma once

#include "common/object/objio_impl.h"
#include "common/object/stripe.h"

/* What the stripes of one objio_read() share. */
struct read_context {
    struct objio *objio;               /* borrowed */
    const struct object_info *object;  /* borrowed */
    const struct ec *codec;            /* borrowed */
    const struct placement *placement; /* borrowed */
    /* See placement_search_order(). Until a block is absent, only the list. */
    uint32_t nodes[PLACEMENT_NODES_MAX];
    uint32_t n_nodes;          /* 0: there is only the list so far */
    uint32_t n_listed;         /* of these, in the partition's list */
    uint32_t n_running;        /* transfers in flight, of all stripes */
    struct block_queue *queue; /* borrowed: the calling thread's */
    int64_t deadline_ms;       /* of the whole read */
    int64_t waited_ms;         /* for an earlier attempt; counts as latency */
    uint32_t block_size_seen;  /* result_block_size of the last good transfer */
    /* Borrowed, or NULL. The read is of one whole block: see block_op. */
    struct slices *slices;
};

enum stripe_read_phase {
    STRIPE_READ_FETCHING,
    STRIPE_READ_ENDING,
    STRIPE_READ_DONE
};

/* Allocated by the caller. In the masks, bit i stands for block i. */
struct stripe_read {
    struct read_context *context; /* borrowed */
    enum stripe_read_phase phase;
    int rc;                  /* outcome, when DONE */
    uint8_t *target;         /* borrowed: of the whole range */
    uint32_t stripe;         /* in the object */
    uint32_t start;          /* of the range, in the stripe */
    uint32_t length;         /* of the range */
    uint32_t block_size;     /* of this stripe */
    struct block_range hull; /* of the widened wanted ranges, in a block */

    uint32_t wanted;      /* data blocks that hold wanted bytes */
    uint32_t delivered;   /* wanted bytes are in target */
    uint32_t have;        /* the hull is at sources[i] */
    uint32_t running;     /* a transfer is in flight */
    uint32_t whole;       /* the last transfer started requests the hull */
    uint32_t slow;        /* the transfer has been running for too long */
    uint32_t unavailable; /* every node failed, some transiently */
    uint32_t lost;        /* every node failed permanently */
    uint32_t transient;   /* some node failed transiently */
    uint32_t absent;      /* the assigned node does not have the block */
    int transient_rc;     /* the last transient error; 0: none yet */
    bool is_retried;      /* the unavailable blocks have been tried again */

    int64_t begin_ms;
    int64_t slow_ms;  /* when running transfers become slow */
    int64_t retry_ms; /* when unavailable blocks are retried */
    int64_t pause_ms; /* backoff before the following retry */

    uint16_t places[EC_BLOCKS_MAX];  /* next to try; 0: the assigned node */
    uint8_t *slots[EC_BLOCKS_MAX];   /* owned: room for the hull, or NULL */
    uint8_t *sources[EC_BLOCKS_MAX]; /* borrowed: slot or part of target */
    struct block_op ops[EC_BLOCKS_MAX];
};

/* Start reading `length` bytes from `start` of the stripe into `target`. The
 * fields stripe, start, length and target are filled in by the caller. */
void stripe_read_begin(struct stripe_read *read,
                       struct read_context *context,
                       int64_t now_ms);

/* When a transfer for a read of `length` bytes that starts at `now_ms` counts
 * as slow; INT64_MAX: never. */
int64_t stripe_read_slow_ms(struct objio *objio, size_t length, int64_t now_ms);

/* Add a read to the average latency, from which that time is derived. Degraded
 * reads must be left out, or a hung node would raise the threshold. */
void stripe_read_learn(struct objio *objio, size_t length, int64_t took_ms);

/* Advance the read as far as finished transfers and timers allow. Returns true
 * when it is DONE. */
bool stripe_read_step(struct stripe_read *read, int64_t now_ms);

/* Abort the read with `rc`. The caller must keep stepping until DONE. */
void stripe_read_abort(struct stripe_read *read, int rc);

/* When to step next even if no transfer finishes. */
int64_t stripe_read_wake_ms(const struct stripe_read *read);

/* Release what a DONE read holds. */
void stripe_read_close(struct stripe_read *read);
