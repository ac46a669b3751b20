#include "client/data/source.h"

#include <stdlib.h>
#include <string.h>

static void destroy(struct source *source)
{
    buf_unref(source->buf);
    free(source);
}

struct source *source_new_object(const struct object_info *info)
{
    struct source *source = malloc(sizeof *source);

    if (source != nullptr) {
        *source =
            (struct source){ .refs = 1, .info = *info, .destroy = destroy };
    }
    return source;
}

struct source *source_new_buffer(struct buf *buf)
{
    struct source *source = buf != nullptr ? malloc(sizeof *source) : nullptr;

    if (source == nullptr) {
        buf_unref(buf);
        return nullptr;
    }
    *source = (struct source){ .refs = 1, .buf = buf, .destroy = destroy };
    return source;
}

struct source *source_new_inline(const uint8_t *data, size_t size)
{
    struct source *source = source_new_buffer(buf_new(size));

    if (source != nullptr) {
        memcpy(source->buf->data, data, size);
    }
    return source;
}

struct source *source_ref(struct source *source)
{
    if (source != nullptr) {
        (void)__atomic_fetch_add(&source->refs, 1, __ATOMIC_RELAXED);
    }
    return source;
}

void source_unref(struct source *source)
{
    if (source != nullptr &&
        __atomic_sub_fetch(&source->refs, 1, __ATOMIC_ACQ_REL) == 0) {
        source->destroy(source);
    }
}
