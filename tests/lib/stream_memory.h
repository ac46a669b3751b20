/* Replication streams in memory, and an example of one. The functions assert
 * that writing succeeds. */
#pragma once

#include "transfer/stream/stream_plan.h"
#include "transfer/stream/stream_reader.h"
#include "transfer/stream/stream_writer.h"

/* Zeroed at first. */
struct stream_memory {
    uint8_t bytes[256u << 10];
    size_t size;
    size_t offset;   /* of the reader */
    size_t ends[16]; /* of the prefix, and of each frame */
    struct stream_mark marks[16];
    size_t n_ends;
};

struct stream_sink stream_memory_sink(struct stream_memory *memory);

/* Reads from the start, in short pieces. */
struct stream_source stream_memory_source(struct stream_memory *memory);

/* The nodes of the example. Node N has the name N - 1. */
enum {
    EXAMPLE_ROOT,
    EXAMPLE_MOVED,     /* the directory "a" becomes "d/b" */
    EXAMPLE_DIRECTORY, /* "d" is new */
    EXAMPLE_SYMLINK,   /* "s" is new */
    EXAMPLE_REMOVED,   /* the directory "r" */
    EXAMPLE_FILE,      /* "a/f" gets data, a hole, and the name "g" */
};

/* An incremental stream. The caller closes the plan. */
struct stream_example {
    struct stream_header header;
    struct stream_plan plan;
    struct stream_record records[6];
    size_t n_records;
};

void stream_example_init(struct stream_example *example);

/* Write the records from `first` on, each in its own frame, and the end. */
void stream_example_finish(const struct stream_example *example,
                           size_t first,
                           struct stream_writer *writer);

/* Replace the memory with the whole stream. `key` may be NULL. */
void stream_example_write(const struct stream_example *example,
                          const struct stream_key *key,
                          struct stream_memory *memory);
