#include "client/data/read_view.h"

#include <assert.h>

#include "client/data/read_cache.h"

static void append(struct read_view *view, void *data, size_t length)
{
    assert(view->n_iov < sizeof view->iov / sizeof *view->iov);
    view->iov[view->n_iov++] = (struct iovec){ data, length };
    view->length += length;
}

void read_view_extend(struct read_view *view, uint8_t *buffer, size_t length)
{
    if (length > view->length) {
        append(view, buffer + view->length, length - view->length);
    }
}

void read_view_add(struct read_view *view,
                   struct read_chunk *chunk,
                   uint8_t *data,
                   size_t length)
{
    assert(view->n_chunks < READ_VIEW_CHUNKS_MAX);
    view->chunks[view->n_chunks++] = chunk;
    append(view, data, length);
}

void read_view_close(struct read_view *view)
{
    for (size_t i = 0; i < view->n_chunks; i++) {
        read_cache_unpin(view->chunks[i]);
    }
    view->n_iov = view->length = view->n_chunks = 0;
}
