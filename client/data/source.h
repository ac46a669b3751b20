/* The location of an extent's data: an object, or memory (inline data).
 *
 * A source is reference-counted and shared by extent maps and readers. It is
 * immutable, except that stripe_log.h appends to the object behind it, and
 * pending.h writes to its small buffer. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/err.h"
#include "common/object/objio.h"

#include "client/ledger/handover_marks.h"

struct log_object;

struct source {
    int refs REBUILT; /* atomic; use source_ref() and source_unref() */
    struct object_info info REBUILT; /* of the object; unused if buf is set, and
                                not final while `log` is being written */
    struct buf *buf REBUILT;         /* counted: inline bytes, or NULL */
    struct log_object *log REBUILT;  /* the object written by this mount that
                                contains  this source, or NULL */
    void (*destroy)(struct source *source); /* frees it after the last unref */
};

/* Create a source for an object that the shard returned. Returns NULL when out
 * of memory. */
struct source *source_new_object(const struct object_info *info);

/* Takes over the buffer. NULL when out of memory, or if `buf` is NULL. */
struct source *source_new_buffer(struct buf *buf);

/* A copy of `size` inline bytes. NULL when out of memory. */
struct source *source_new_inline(const uint8_t *data, size_t size);

/* Take and drop a reference; NULL is allowed. */
struct source *source_ref(struct source *source);
void source_unref(struct source *source);
