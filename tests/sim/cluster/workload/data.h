/* Checked calls on the records of an open file. */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

/* The records from `first` to `end` - 1. */
struct span {
    unsigned first;
    unsigned end;
};

#define WHOLE_FILE ((struct span){ 0, RECORDS_MAX })

/* Mostly a short one near the start. */
struct span data_pick_span(struct actor *actor);

void data_expect_size(struct inode *inode, struct call *call, uint64_t size);

/* This also works on a gateway, with WHOLE_FILE and a handle that is a path. */
void data_read(struct actor *actor, struct handle *handle, struct span span);

/* Check that what SEEK_DATA skips are zeros. */
void data_seek(struct actor *actor, struct handle *handle, unsigned first);

/* Check that SEEK_HOLE finds zeros or the end of the file. */
void data_seek_hole(struct actor *actor, struct handle *handle, unsigned first);

/* For any change of data. `rc` may be a short count of a write of `size`. */
struct call *data_begin(struct actor *actor,
                        const struct handle *handle,
                        const char *verb,
                        struct span span);
bool data_end_write(struct actor *actor,
                    struct call *call,
                    struct handle *handle,
                    int rc,
                    size_t size);

/* Returns the call, which has ended. */
struct call *data_write(struct actor *actor,
                        struct handle *handle,
                        struct span span);

/* Write one record with O_APPEND. The record size must divide that of a page,
 * so that the file never ends within a record. */
void data_append(struct actor *actor, struct handle *handle);

void data_truncate(struct actor *actor,
                   struct handle *handle,
                   unsigned n_records);

/* Open a permanent file with O_TRUNC. */
bool data_open_empty(struct actor *actor,
                     const struct handle *file,
                     struct handle *ret_handle);

/* `mode` is that of fallocate(2). */
void data_allocate(struct actor *actor,
                   struct handle *handle,
                   int mode,
                   struct span span);

/* Copy records from `first` on to `span` of another file with the same record
 * size. */
void data_copy(struct actor *actor,
               const struct handle *from,
               unsigned first,
               struct handle *to,
               struct span span);
