/* The interface between object I/O and the network: start block transfers to
 * nodes and wait for them. cluster/calls/block_client.h implements it over
 * gRPC; tests substitute fakes that inject faults. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/err.h"
#include "common/object_id.h"

/* Limits on the gets that travel with another: their number and length. */
constexpr unsigned BLOCK_MORE_MAX = 15;
constexpr unsigned BLOCK_MORE_LENGTH_MAX = 16u << 10;

/* A get lends its bytes in at most this many slices. */
constexpr unsigned BLOCK_SLICES_MAX = 40;

struct slices;

enum block_op_type {
    BLOCK_PUT,  /* store a block */
    BLOCK_GET,  /* read a range of a block */
    BLOCK_SYNC, /* make all earlier puts of the node durable */
    BLOCK_ROOM, /* store nothing, but fail with -ENOSPC if the node is full */
};

/* One transfer. The caller allocates and zeroes it, sets the fields up to
 * `context`, and keeps it valid until `done` has run. */
struct block_op {
    enum block_op_type type;
    uint32_t node;             /* id of the target node */
    struct block_key key;      /* PUT, GET */
    struct buf *buf;           /* PUT: borrowed, referenced while in flight */
    size_t buf_offset;         /* PUT: where in buf the block starts */
    const uint32_t *checksums; /* PUT: borrowed until done: one per 4 KiB */
    bool makes_room;           /* PUT: see object_writer_use_reserve() */
    bool is_reserved;          /* PUT: see object_writer_use_set_aside() */
    uint64_t stream;           /* PUT: see object_writer_join_stream() */
    uint32_t offset;     /* GET: first byte wanted in the block, a multiple
                            of CHECKSUM_UNIT */
    uint32_t length;     /* PUT: of the block; GET: bytes wanted */
    uint8_t *target;     /* GET: `length` bytes of the caller's, written
                            only before done */
    int64_t deadline_ms; /* in clock_mono_ms() */
    /* GET: borrowed and empty, or NULL. A get that yields all `length` bytes
     * may leave them here instead of writing to `target`. */
    struct slices *slices;
    /* GET: further gets for the same node, borrowed until done. They are sent
     * in the same RPC and have their results when this op's `done` runs; their
     * own `done` does not run. */
    struct block_op *const *more;
    size_t n_more;

    /* Called exactly once, from `wait` on the same queue, never from inside
     * `start`. */
    void (*done)(struct block_op *op);
    void *context; /* borrowed, for done */

    /* Result. GET: the bytes have passed their checksums.
     * 0, -ENOENT, -EBADMSG, -EIO, -ENOSPC, -EEXIST, -ETIMEDOUT, -EHOSTUNREACH,
     * -ESTALE, -EPROTO, -ENOMEM. */
    int rc;
    /* GET: bytes written to target; fewer than requested at the end of the
     * block. */
    uint32_t result_length;
    uint32_t result_block_size; /* GET: of the whole block */
    /* PUT, SYNC: instance id of the node's process, which changes when the node
     * restarts. */
    uint64_t result_instance;
    void *impl; /* owned by the implementation */
};

/* Where completions arrive; used by one thread at a time. Opaque here. */
struct block_queue;

struct block_io {
    /* Start a transfer. This call cannot fail: errors are reported through
     * `done`. */
    void (*start)(struct block_io *io,
                  struct block_queue *queue,
                  struct block_op *op);

    /* Run the `done` of at least one finished transfer of the queue, waiting
     * until `deadline_ms`. Errors: -ETIMEDOUT nothing finished. */
    int (*wait)(struct block_io *io,
                struct block_queue *queue,
                int64_t deadline_ms);

    /* Request cancellation. `done` still runs, with any rc. */
    void (*cancel)(struct block_io *io, struct block_op *op);

    /* Whether the node has replied recently; sends no request. If false, a
     * reader can start with other blocks and a writer with spare nodes. */
    bool (*is_up)(struct block_io *io, uint32_t node);

    /* Optional: see block_io_is_slow(). */
    bool (*is_slow)(struct block_io *io, uint32_t node);

    /* Optional: whether the node can be reached, but counts as down because the
     * path to it loses packets or needs a relay. Sends no request. */
    bool (*is_hampered)(struct block_io *io, uint32_t node);

    /* The queue of the calling thread, made on first use, released when the
     * thread or the io ends. NULL when out of memory. */
    struct block_queue *(*queue)(struct block_io *io);
};

/* Whether the node replies, but counts as down because it is much slower than
 * the others. The call also prompts a check of that, so a caller repeats it
 * while it waits for a straggler. */
static inline bool block_io_is_slow(struct block_io *io, uint32_t node)
{
    return io->is_slow != nullptr && io->is_slow(io, node);
}
