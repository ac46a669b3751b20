/* Decides which objects get a *run*: a range of a segment that is reserved for
 * their next blocks, so that concurrent writers do not interleave on the disk.
 *
 * The final size of an object is unknown, and the unused rest of a run costs a
 * seek. An object therefore gets a run only if it is probably large and
 * another record has followed its last one.
 *
 * The objects of a stream (PutBlockRequest.stream) count as its first one.
 *
 * Does no I/O. Not thread-safe: the lock of the segment set guards it. */
#pragma once

#include <stdint.h>

#include "common/object_id.h"

constexpr unsigned OBJECT_RUNS_MAX = 256;

/* An object that is being written, and its run. */
struct object_run {
    struct object_id object;
    uint64_t n_bytes;   /* of its records so far; 0: the entry is free */
    uint64_t end_place; /* where its last record ends */
    int64_t used_ms;    /* when that record was reserved */
    uint32_t n_records;
    bool had_run;
    bool is_streamed; /* by a client, not packed, repaired or compacted */
    /* counted by n_users; NULL: no run is open, and what follows is unused */
    struct segment *segment;
    uint32_t next;          /* offset of the next record */
    uint32_t end;           /* offset */
    uint32_t writeback_end; /* writeback was requested below this offset */
    bool is_flushed;        /* its last page may be on the disk already */
    int64_t opened_ms;
};

/* Zero-initialize it. */
struct object_runs {
    struct object_run entries[OBJECT_RUNS_MAX];
    uint64_t last_size; /* `n_bytes` of the last finished object with a run */
    bool is_uniform;    /* the one before had the same size */
};

/* Return the entry of an object that appends a record of `size` bytes. Returns
 * NULL if the object has none, and the record is small or the table is full. */
struct object_run *object_runs_get(struct object_runs *runs,
                                   const struct object_id *object,
                                   uint32_t size);

/* Return the bytes to reserve at `end_place`, the end of the log, for the
 * object's next record of `size` bytes. More than `size` means a new run. */
uint32_t object_runs_plan(const struct object_runs *runs,
                          const struct object_run *run,
                          uint32_t size,
                          uint64_t end_place);

/* Whether an open run is idle or old, and must be closed. */
bool object_run_has_expired(const struct object_run *run, int64_t now_ms);

/* Free the entries of idle objects that have no open run. */
void object_runs_forget_idle(struct object_runs *runs, int64_t now_ms);
