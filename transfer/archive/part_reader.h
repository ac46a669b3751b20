/* Reads the stream of a stored backup, one part ahead. */
#pragma once

#include "transfer/archive/archive.h"
#include "transfer/archive/part_job.h"
#include "transfer/stream/meter.h"
#include "transfer/stream/stream_reader.h"

/* Zero it, and set the members up to `is_interrupted`. It reads any number of
 * backups in turn, and uses the store while one is open. */
struct part_reader {
    struct store *store;          /* borrowed */
    const struct stream_key *key; /* borrowed; may be NULL */
    struct meter *meter;          /* borrowed: counts bytes; may be NULL */
    bool (*is_interrupted)(void); /* may be NULL */

    struct stream_reader *stream; /* owned; NULL: none is open */

    /* Private. */
    const struct manifest *manifest; /* borrowed */
    struct store_buffer current;
    size_t offset;    /* in `current` */
    uint32_t n_taken; /* parts, including `current` */
    struct part_job job;
    struct store_buffer next; /* the job's */
    bool is_fetching;
};

/* Open the stream of a backup whose chain is complete, and compare its header
 * with the manifest. The caller closes the reader also after an error.
 * Errors, described in `msg`: those of store.h and stream_reader.h */
MUST_CHECK int part_reader_open(struct part_reader *reader,
                                const struct backup *backup,
                                struct errmsg *msg);

/* Close the stream, and return `rc`, the result of reading it. If that is
 * -EBADMSG, add the part at which reading stopped to `msg`. */
MUST_CHECK int part_reader_close(struct part_reader *reader,
                                 int rc,
                                 struct errmsg *msg);
