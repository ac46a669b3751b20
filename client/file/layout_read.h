/* Reading from a fixed layout. Objects are immutable, so the reader gets the
 * bytes that the file had when the layout was fetched, or an error. Unlike
 * file_read(), this never switches to a newer layout. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "client/file/file.h"

/* The position of one reader. Not thread-safe. */
struct layout_cursor {
    struct layout layout; /* a page of the file's extents */
    uint64_t end;         /* no bytes from here on will be read */
    /* The layout was fetched after a failed read, so its objects exist. */
    bool is_current;
    uint64_t start; /* private: where the current run of reads began */
    uint64_t next;  /* private: where the last read ended */
    uint64_t ahead; /* private: read-ahead has been started up to here */
    bool may_cache; /* private: it is one of the few that use the cache */
};

/* Call this when the cursor will read no more. It frees the page. */
void layout_cursor_close(struct file_store *store,
                         struct layout_cursor *cursor);

/* Count a fetched page in the store's statistics. */
void layout_count_page(struct file_store *store, const struct layout *layout);

/* Read a range that the page describes, and read ahead. Holes are zeros.
 * Errors: those of objio_read(), with -EIO also for a deleted object; -EINTR */
MUST_CHECK int layout_read(struct file_store *store,
                           struct layout_cursor *cursor,
                           uint64_t offset,
                           size_t length,
                           uint8_t *target);
