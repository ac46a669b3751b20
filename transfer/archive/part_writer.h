/* Stores a stream as the parts of a backup. A thread stores one part while the
 * next is filled, and records after each part where the stream can continue.
 *
 * Errors, described in `msg`: those of store.h */
#pragma once

#include "transfer/archive/archive.h"
#include "transfer/send/send.h"

/* A part ends at the first mark after its wanted size, and at the latest at
 * twice that size. */
constexpr unsigned PART_SIZE_MIN = 64u << 10;
constexpr unsigned PART_SIZE_DEFAULT = 16u << 20;
constexpr unsigned PART_SIZE_MAX = 128u << 20;

struct part_writer;

/* Append to a new or unfinished backup. The writer borrows `backup` and the
 * archive's store, which the caller must not use until it has freed the writer.
 */
MUST_CHECK int part_writer_new(const struct archive *archive,
                               struct backup *backup,
                               size_t part_size,
                               struct part_writer **ret_writer);
void part_writer_free(struct part_writer *writer); /* NULL is allowed */

struct stream_sink part_writer_sink(struct part_writer *writer);

/* Make the writer the sink of a sender. The manifest then lists the unreadable
 * files, and those of the backup's base are sent again. */
void part_writer_attach(struct part_writer *writer, struct send_config *send);

/* Store the rest, check that all parts exist, and store the manifest.
 * Errors: also those of archive_check_parts() */
MUST_CHECK int part_writer_finish(struct part_writer *writer,
                                  struct errmsg *msg);
