/* Building the messages of proto/handover.proto in an arena. */
#pragma once

#include <string.h>

#include "common/memory/arena.h"
#include "proto/handover.pb-c.h"

/* A new, initialized message, as in SAVED_NEW(arena, saved_inode). */
#define SAVED_NEW(arena, type) saved_new(arena, &gabion__##type##__descriptor)

/* Append a new message to a repeated field that only this macro has filled, and
 * return it. */
#define SAVED_ADD(arena, parent, field, type)                     \
    ((parent)->field =                                            \
         saved_grow(arena, (parent)->field, (parent)->n_##field), \
     (parent)->field[(parent)->n_##field++] = SAVED_NEW(arena, type))

static inline void *saved_new(struct arena *arena,
                              const ProtobufCMessageDescriptor *type)
{
    void *message = arena_reserve(arena, type->sizeof_message);

    protobuf_c_message_init(type, message);
    return message;
}

/* An array of `n` pointers is full if that is 0 or a power of two. */
static inline void *saved_grow(struct arena *arena, void *array, size_t n)
{
    if (n == 0) {
        return arena_reserve(arena, sizeof(void *));
    }
    return (n & (n - 1)) != 0
               ? array
               : memcpy(arena_reserve(arena, 2 * n * sizeof(void *)), array,
                        n * sizeof(void *));
}
