/* Writes a stream: the plan, then frames of records, then the end. It does not
 * check them. Any threads may fill and pack frames, while one uses the writer.
 *
 * Errors: -ENOMEM; those of the sink, described in the writer's `msg` */
#pragma once

#include "transfer/stream/stream.h"

/* A zeroed frame is empty. The records must fit STREAM_FRAME_MAX, which the
 * largest attributes do together with 4 MiB of others. */
struct stream_frame {
    uint8_t *bytes; /* owned */
    size_t size;
    size_t capacity;
    size_t plain_size; /* not 0: it has been packed */
    uint32_t place;    /* for its head */
    bool has_failed;   /* out of memory, which stream_writer_put() reports */
};

/* Append a record other than STREAM_END. If STREAM_DATA has no `data`, the
 * caller fills in the frame's last `length` bytes. */
void stream_frame_add(struct stream_frame *frame,
                      const struct stream_record *record);

/* Compress a complete frame, so that stream_writer_put() need not. */
void stream_frame_pack(struct stream_frame *frame);
void stream_frame_clear(struct stream_frame *frame);

struct stream_writer;

/* With a `key`, the stream is encrypted. The writer borrows `msg`. */
MUST_CHECK int stream_writer_new(struct stream_sink sink,
                                 const struct stream_key *key,
                                 struct stream_writer **ret_writer,
                                 struct errmsg *msg);
void stream_writer_free(struct stream_writer *writer); /* NULL is allowed */

MUST_CHECK int stream_writer_header(struct stream_writer *writer,
                                    const struct stream_header *header);
MUST_CHECK int stream_writer_plan(struct stream_writer *writer,
                                  const struct stream_plan *plan);

/* Instead of writing a header and a plan, continue after a mark.
 * Errors: -ESTALE it is malformed, of version 1, or of another numbering or key
 */
MUST_CHECK int stream_writer_continue(struct stream_writer *writer,
                                      const struct stream_mark *mark,
                                      uint64_t numbering,
                                      struct stream_position *ret_next);

/* Write and clear a frame. Unless `next` is NULL, the sink gets a mark. */
MUST_CHECK int stream_writer_put(struct stream_writer *writer,
                                 struct stream_frame *frame,
                                 const struct stream_position *next);

/* Write the spare after the contents. */
MUST_CHECK int stream_writer_spare(struct stream_writer *writer,
                                   const struct stream_header *header,
                                   const struct stream_plan *plan);
MUST_CHECK int stream_writer_end(struct stream_writer *writer);

/* The number of bytes passed to the sink. */
uint64_t stream_writer_size(const struct stream_writer *writer);
