/* lseek(2) with SEEK_DATA and SEEK_HOLE. The layout is fetched as the search
 * advances. */
#include <sys/param.h>
#include <unistd.h>

#include "client/file/file_view.h"

/* One file_seek() in progress. The file's lock is held, except in fetches. */
struct seek {
    struct file_view *view; /* borrowed */
    uint64_t size;          /* of the file when the search began */
    int rc;                 /* of a failed fetch, which ends the search */
};

/* The attributes of such a file are used instead of its layout where possible.
 * They miss holes only while the shard is still deleting the extents of a large
 * truncation, as st_blocks does. */
static bool has_many_extents(const struct file_view *view)
{
    return file_view_has_attr(view) &&
           view->layout.extents.count >= LAYOUT_PAGE_SHORT;
}

/* If the attributes show that the committed file has no hole, and no pending
 * change makes one, its size. Otherwise 0. */
static uint64_t dense_size(const struct file_view *view)
{
    return has_many_extents(view) && view->attr.allocated == view->attr.size &&
                   !pending_has_cuts(view->active) &&
                   !pending_has_cuts(view->flushing)
               ? view->attr.size
               : 0;
}

/* The first data or hole byte at or after `offset`; the size if there is
 * none. */
static uint64_t find_byte(struct seek *seek, uint64_t offset, bool want_data)
{
    while (seek->rc == 0 && offset < seek->size) {
        struct file_piece piece;

        file_view_find(seek->view, offset, seek->size, &piece);
        if (piece.is_unknown) {
            seek->rc = file_view_load(seek->view, offset, 1);
        } else if ((piece.source != nullptr || piece.data != nullptr) ==
                   want_data) {
            return offset;
        } else {
            offset = MAX(offset + piece.length,
                         want_data ? 0 : dense_size(seek->view));
        }
    }
    return seek->size;
}

static uint64_t block_start(uint64_t offset)
{
    return offset - offset % FILE_BLOCK_SIZE;
}

/* The first block with data, starting with the one at `offset`; the size if
 * there is none. */
static uint64_t find_data_block(struct seek *seek, uint64_t offset)
{
    uint64_t data = find_byte(seek, block_start(offset), true);

    return data < seek->size ? block_start(data) : seek->size;
}

/* The first block without data, starting with the one at `offset`; the size if
 * there is none. */
static uint64_t find_hole_block(struct seek *seek, uint64_t offset)
{
    uint64_t block = block_start(offset);

    while (block < seek->size && find_data_block(seek, block) == block) {
        uint64_t hole = block + FILE_BLOCK_SIZE;

        block = block_start(MAX(find_byte(seek, hole, false), hole));
    }
    return MIN(block, seek->size);
}

int file_seek(struct file *file,
              uint64_t offset,
              int whence,
              uint64_t *ret_offset)
{
    struct seek seek = { .view = file_view(file) };
    uint64_t found = 0;

    if (whence != SEEK_DATA && whence != SEEK_HOLE) {
        return -EINVAL;
    }
    LOCK_GUARD(seek.view->lock);
    seek.rc = file_view_load(seek.view, offset, 1);
    seek.size = file_view_size(seek.view);
    if (seek.rc == 0 && offset < seek.size) {
        found = whence == SEEK_DATA ? find_data_block(&seek, offset)
                                    : find_hole_block(&seek, offset);
    }
    if (seek.rc != 0) {
        return seek.rc;
    }
    if (offset >= seek.size || (whence == SEEK_DATA && found == seek.size)) {
        return -ENXIO;
    }
    *ret_offset = MAX(found, offset);
    return 0;
}

bool file_view_is_all(const struct file_view *view,
                      uint64_t offset,
                      uint64_t length)
{
    const struct file_attr *attr = &view->attr;

    return offset == 0 && file_view_has_attr(view) &&
           length >= MAX(attr->size, attr->preallocated_to) &&
           pending_is_empty(view->active) && pending_is_empty(view->flushing);
}

int file_count_holes(struct file *file,
                     uint64_t offset,
                     uint64_t length,
                     uint64_t *ret_size)
{
    struct seek seek = { .view = file_view(file) };

    LOCK_GUARD(seek.view->lock);
    seek.rc = file_view_load(seek.view, offset, 1);
    seek.size = MIN(file_view_size(seek.view), offset + length);
    while (offset < seek.size) {
        uint64_t data = find_byte(&seek, offset, true);

        offset = find_byte(&seek, data, false);
        length -= offset - data;
    }
    *ret_size = length;
    return seek.rc;
}
