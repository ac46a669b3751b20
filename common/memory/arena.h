/* Memory that is released all at once, typically when a request ends.
 *
 * Allocation does not fail: the process aborts if the system has no memory
 * left, as it does in gRPC. Callers must check a size that comes from a client
 * against a limit first.
 *
 * An arena is used by one thread at a time. */
#pragma once

#include <stdarg.h>
#include <stddef.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"

/* Zero-initialise it. All members are private. */
struct arena {
    struct arena_chunk *chunks;     /* owned, newest first */
    struct arena_cleanup *cleanups; /* in the chunks, newest first */
    char *next;                     /* the free part of a chunk */
    size_t n_free;
};

/* Run the cleanups and free all memory. The arena is then empty and usable. */
void arena_close(struct arena *arena);

/* Return `size` zeroed bytes, aligned for any type. */
void *arena_alloc(struct arena *arena, size_t size);

/* Like arena_alloc(), but the bytes are not initialised. */
void *arena_reserve(struct arena *arena, size_t size);

/* Return `n` zeroed objects of a type. */
#define ARENA_NEW(arena, type, n) ((type *)arena_array(arena, n, sizeof(type)))
void *arena_array(struct arena *arena, size_t n, size_t size);

/* Return a NUL-terminated copy of `size` bytes, or of a string. */
char *arena_copy(struct arena *arena, const void *data, size_t size);
char *arena_strdup(struct arena *arena, const char *text);

char *arena_printf(struct arena *arena, const char *format, ...)
    PRINTF_LIKE(2, 3);
char *arena_vprintf(struct arena *arena, const char *format, va_list args)
    PRINTF_LIKE(2, 0);

/* Return the message that the bytes encode, or NULL if they are invalid. */
void *arena_unpack(struct arena *arena,
                   const ProtobufCMessageDescriptor *type,
                   const void *data,
                   size_t size);

/* Have arena_close() call `release(object)`. The last one added runs first, and
 * all run before any of the arena's memory is freed. */
void arena_defer(struct arena *arena, void (*release)(void *), void *object);
