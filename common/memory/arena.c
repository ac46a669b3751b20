#include "common/memory/arena.h"

#include <stdckdint.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"

/* One chunk is enough for most requests. */
constexpr unsigned CHUNK_SIZE = 16384;

/* A larger allocation gets a chunk of its own. With AddressSanitizer every
 * allocation does, so that overflows are detected. */
#ifdef __SANITIZE_ADDRESS__
#define SHARED_SIZE_MAX 1u
#else
#define SHARED_SIZE_MAX (CHUNK_SIZE / 4)
#endif

struct arena_chunk {
    struct arena_chunk *next;
    alignas(max_align_t) char data[];
};

struct arena_cleanup {
    struct arena_cleanup *next;
    void (*release)(void *);
    void *object;
};

[[noreturn]] static void out_of_memory(void)
{
    log_error("out of memory");
    abort();
}

static char *add_chunk(struct arena *arena, size_t size)
{
    struct arena_chunk *chunk =
        ckd_add(&size, size, sizeof *chunk) ? nullptr : malloc(size);

    if (chunk == nullptr) {
        out_of_memory();
    }
    chunk->next = arena->chunks;
    arena->chunks = chunk;
    return chunk->data;
}

void *arena_reserve(struct arena *arena, size_t size)
{
    const size_t alignment = alignof(max_align_t);
    char *data;

    if (size >= SHARED_SIZE_MAX) {
        return add_chunk(arena, size);
    }
    size = (size + alignment - 1) / alignment * alignment;
    if (size >= arena->n_free) {
        arena->next = add_chunk(arena, CHUNK_SIZE);
        arena->n_free = CHUNK_SIZE;
    }
    data = arena->next;
    arena->next += size;
    arena->n_free -= size;
    return data;
}

void *arena_alloc(struct arena *arena, size_t size)
{
    return memset(arena_reserve(arena, size), 0, size);
}

void *arena_array(struct arena *arena, size_t n, size_t size)
{
    size_t total;

    if (ckd_mul(&total, n, size)) {
        out_of_memory();
    }
    return arena_alloc(arena, total);
}

char *arena_copy(struct arena *arena, const void *data, size_t size)
{
    char *copy = arena_reserve(arena, size + 1);

    if (size > 0) {
        memcpy(copy, data, size);
    }
    copy[size] = '\0';
    return copy;
}

char *arena_strdup(struct arena *arena, const char *text)
{
    return arena_copy(arena, text, strlen(text));
}

char *arena_vprintf(struct arena *arena, const char *format, va_list args)
{
    char small[256];
    va_list again;
    char *text;
    int size;

    va_copy(again, args);
    size = vsnprintf(small, sizeof small, format, again);
    va_end(again);
    if (size < 0) {
        out_of_memory();
    }
    if ((size_t)size < sizeof small) {
        return arena_copy(arena, small, (size_t)size);
    }
    text = arena_reserve(arena, (size_t)size + 1);
    (void)vsnprintf(text, (size_t)size + 1, format, args);
    return text;
}

char *arena_printf(struct arena *arena, const char *format, ...)
{
    va_list args;
    char *text;

    va_start(args, format);
    text = arena_vprintf(arena, format, args);
    va_end(args);
    return text;
}

static void *allocate(void *arena, size_t size)
{
    return arena_reserve(arena, size);
}

static void keep(void *, void *)
{
}

void *arena_unpack(struct arena *arena,
                   const ProtobufCMessageDescriptor *type,
                   const void *data,
                   size_t size)
{
    ProtobufCAllocator allocator = { allocate, keep, arena };

    return protobuf_c_message_unpack(type, &allocator, size, data);
}

void arena_defer(struct arena *arena, void (*release)(void *), void *object)
{
    struct arena_cleanup *cleanup = arena_reserve(arena, sizeof *cleanup);

    *cleanup = (struct arena_cleanup){ arena->cleanups, release, object };
    arena->cleanups = cleanup;
}

void arena_close(struct arena *arena)
{
    struct arena_chunk *chunk;

    while (arena->cleanups != nullptr) {
        const struct arena_cleanup *cleanup = arena->cleanups;

        arena->cleanups = cleanup->next;
        cleanup->release(cleanup->object);
    }
    /* The arena itself may be in one of its chunks. */
    chunk = arena->chunks;
    *arena = (struct arena){ 0 };
    while (chunk != nullptr) {
        struct arena_chunk *next = chunk->next;

        free(chunk);
        chunk = next;
    }
}
