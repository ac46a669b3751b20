/* Slices and byte buffers. All zeros is an empty slice. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <grpc/byte_buffer.h>
#include <grpc/byte_buffer_reader.h>

#include "tests/sim/cluster/net/transport.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned PIECES_MAX = 4;

/* Shorter messages seldom arrive in pieces. */
constexpr unsigned LONG_MESSAGE = 8192;

struct grpc_slice_refcount {
    size_t n;
    void (*destroy)(void *context); /* may be NULL */
    void *context;
    uint8_t bytes[];
};

grpc_slice grpc_empty_slice(void)
{
    return (grpc_slice){ .refcount = nullptr };
}

grpc_slice grpc_slice_malloc(size_t length)
{
    struct grpc_slice_refcount *count = malloc(sizeof *count + length);

    assert(count != nullptr);
    count->n = 1;
    count->destroy = nullptr;
    return (grpc_slice){ .refcount = count,
                         .data.refcounted = { length, count->bytes } };
}

grpc_slice grpc_slice_new_with_user_data(void *p,
                                         size_t len,
                                         void (*destroy)(void *),
                                         void *user_data)
{
    grpc_slice slice = grpc_slice_malloc(0);

    slice.refcount->destroy = destroy;
    slice.refcount->context = user_data;
    slice.data.refcounted.bytes = p;
    slice.data.refcounted.length = len;
    return slice;
}

grpc_slice grpc_slice_from_static_buffer(const void *source, size_t len)
{
    static struct grpc_slice_refcount endless = { .n = SIZE_MAX / 2 };

    return (
        grpc_slice){ .refcount = &endless,
                     .data.refcounted = { len, (uint8_t *)(uintptr_t)source } };
}

grpc_slice grpc_slice_from_static_string(const char *source)
{
    return grpc_slice_from_static_buffer(source, strlen(source));
}

grpc_slice grpc_slice_sub_no_ref(grpc_slice s, size_t begin, size_t end)
{
    assert(s.refcount != nullptr && begin <= end &&
           end <= GRPC_SLICE_LENGTH(s));
    s.data.refcounted.bytes += begin;
    s.data.refcounted.length = end - begin;
    return s;
}

grpc_slice slice_copy(grpc_slice slice)
{
    size_t length = GRPC_SLICE_LENGTH(slice);
    grpc_slice copy =
        length > 0 ? grpc_slice_malloc(length) : grpc_empty_slice();

    memcpy(GRPC_SLICE_START_PTR(copy), GRPC_SLICE_START_PTR(slice), length);
    return copy;
}

grpc_slice grpc_slice_from_copied_string(const char *source)
{
    return slice_copy(grpc_slice_from_static_string(source));
}

grpc_slice grpc_slice_from_copied_buffer(const char *source, size_t len)
{
    return slice_copy(grpc_slice_from_static_buffer(source, len));
}

int grpc_slice_str_cmp(grpc_slice a, const char *b)
{
    int longer = (int)GRPC_SLICE_LENGTH(a) - (int)strlen(b);

    return longer != 0 ? longer : memcmp(GRPC_SLICE_START_PTR(a), b, strlen(b));
}

void grpc_slice_unref(grpc_slice s)
{
    if (s.refcount != nullptr && --s.refcount->n == 0) {
        if (s.refcount->destroy != nullptr) {
            s.refcount->destroy(s.refcount->context);
        }
        free(s.refcount);
    }
}

grpc_byte_buffer *grpc_raw_byte_buffer_create(grpc_slice *slices,
                                              size_t nslices)
{
    grpc_byte_buffer *bytes = malloc(sizeof *bytes);
    grpc_slice_buffer *list;

    assert(bytes != nullptr && nslices <= GRPC_SLICE_BUFFER_INLINE_ELEMENTS);
    bytes->type = GRPC_BB_RAW;
    bytes->data.raw.compression = GRPC_COMPRESS_NONE;
    list = &bytes->data.raw.slice_buffer;
    list->slices = list->inlined;
    list->count = nslices;
    list->length = 0;
    for (size_t i = 0; i < nslices; i++) {
        list->slices[i] = slices[i];
        list->length += GRPC_SLICE_LENGTH(slices[i]);
        if (slices[i].refcount != nullptr) {
            slices[i].refcount->n++;
        }
    }
    return bytes;
}

grpc_byte_buffer *grpc_byte_buffer_copy(grpc_byte_buffer *bb)
{
    return grpc_raw_byte_buffer_create(bb->data.raw.slice_buffer.slices,
                                       bb->data.raw.slice_buffer.count);
}

size_t grpc_byte_buffer_length(grpc_byte_buffer *bb)
{
    return bb->data.raw.slice_buffer.length;
}

void grpc_byte_buffer_destroy(grpc_byte_buffer *bb)
{
    for (size_t i = 0; bb != nullptr && i < bb->data.raw.slice_buffer.count;
         i++) {
        grpc_slice_unref(bb->data.raw.slice_buffer.slices[i]);
    }
    free(bb);
}

grpc_slice slice_join(const grpc_byte_buffer *bytes)
{
    const grpc_slice_buffer *list = &bytes->data.raw.slice_buffer;
    grpc_slice whole = grpc_slice_malloc(list->length);
    uint8_t *end = whole.data.refcounted.bytes;

    for (size_t i = 0; i < list->count; i++) {
        end = mempcpy(end, GRPC_SLICE_START_PTR(list->slices[i]),
                      GRPC_SLICE_LENGTH(list->slices[i]));
    }
    return whole;
}

grpc_byte_buffer *slice_scatter(grpc_slice slice)
{
    static struct rng rng;
    grpc_slice pieces[PIECES_MAX] = { slice };
    size_t left = GRPC_SLICE_LENGTH(slice);
    size_t n = 1;
    grpc_byte_buffer *bytes;

    for (; n < PIECES_MAX && left > 1 &&
           rng_one_in(&rng, left >= LONG_MESSAGE ? 2 : 16);
         n++) {
        size_t length = 1 + rng_below(&rng, left - 1);

        left -= length;
        pieces[n] = pieces[n - 1];
        pieces[n].data.refcounted.bytes += length;
        pieces[n].data.refcounted.length = left;
        pieces[n - 1].data.refcounted.length = length;
    }
    bytes = grpc_raw_byte_buffer_create(pieces, n);
    grpc_slice_unref(slice);
    return bytes;
}

int grpc_byte_buffer_reader_init(grpc_byte_buffer_reader *reader,
                                 grpc_byte_buffer *buffer)
{
    reader->buffer_in = buffer;
    return 1;
}

grpc_slice grpc_byte_buffer_reader_readall(grpc_byte_buffer_reader *reader)
{
    return slice_join(reader->buffer_in);
}

void grpc_byte_buffer_reader_destroy(grpc_byte_buffer_reader *reader)
{
    reader->buffer_in = nullptr;
}
