/* The data of a new file of at most one stripe, held in memory until the file
 * is complete. It then becomes inline data or a single object, either of which
 * can be committed together with the file's creation. Not thread-safe.
 *
 * Stripe buffers count as write memory of the store. A writer may hold one for
 * any time, so short objects get only a part of that memory, and never wait for
 * it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"

#include "client/file/file.h"

/* The owner zeroes it and sets the first two members. */
struct short_object {
    struct file_store *store; /* borrowed */
    uint32_t policy;          /* see common/object/policy.h */
    struct buf *buf;          /* counted; NULL while there is no data */
    size_t size;              /* bytes of data in `buf` */
    uint32_t resolved;        /* the policy that the stripe buffer is for */
};

/* Append all of the data or none.
 * Errors: -ENOBUFS it exceeds a stripe, or no buffer is available; -ENOMEM */
MUST_CHECK int short_object_append(struct short_object *object,
                                   const uint8_t *data,
                                   size_t size);

/* Store the data, which must exceed FILE_INLINE_MAX, as a new and durable
 * object for the file `ino`. May be repeated.
 * Errors: those of object_writer_new(), _put() and _sync() */
MUST_CHECK int short_object_store(const struct short_object *object,
                                  uint64_t ino,
                                  struct object_info *ret_info);

/* Drop the data. */
void short_object_clear(struct short_object *object);
