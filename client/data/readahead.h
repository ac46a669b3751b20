/* Detects sequential reads of a file and decides how far to read ahead.
 *
 * Bookkeeping only, guarded by the file's lock. Several readers of one file are
 * tracked as separate streams. The kernel distributes the pieces of one
 * sequential read over several threads, so they may arrive in any order. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "client/ledger/handover_marks.h"

constexpr unsigned READAHEAD_STREAMS = 4;

/* Reads of this size are usually part of a sequential stream. */
constexpr unsigned READAHEAD_BIG = 64u << 10;

struct readahead_stream {
    uint64_t next HINT;  /* end of the furthest read */
    uint64_t size HINT;  /* of all its reads */
    uint64_t ahead HINT; /* read ahead up to here */
    /* Read-ahead distance in bytes; 0: not yet sequential. */
    uint64_t window HINT;
    /* Bytes of holes in the range that was read ahead last. */
    uint64_t holes HINT;
    unsigned run HINT; /* reads that continued the stream */
};

/* Zero-initialise. */
struct readahead {
    struct readahead_stream streams[READAHEAD_STREAMS] HINT; /* latest first */
};

/* How to serve a read. */
struct readahead_advice {
    bool is_sequential;  /* use the chunk cache */
    bool is_guess;       /* the stream is too short to justify its window */
    uint64_t ahead_from; /* read this range ahead, when not empty */
    uint64_t ahead_to;
};

/* Record a read of `length` bytes at `offset`. The advice reads at most
 * `window_max` bytes ahead. */
void readahead_record(struct readahead *readahead,
                      uint64_t offset,
                      size_t length,
                      uint64_t window_max,
                      struct readahead_advice *ret_advice);

/* The advised range has been extended by `hole_size`, the size of its holes. */
void readahead_extend(struct readahead *readahead,
                      const struct readahead_advice *advice,
                      uint64_t hole_size);

/* Where the latest stream ends, or 0. */
static inline uint64_t readahead_last_end(const struct readahead *readahead)
{
    return readahead->streams[0].next;
}

/* The latest stream goes on at `offset`, after a hole. */
static inline void readahead_seek(struct readahead *readahead, uint64_t offset)
{
    readahead->streams[0].next = offset;
}
