#include "tests/sim/cluster/disk/kept.h"

#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/disk/pages.h"

void kept_read(const struct vnode *file,
               void *ret_bytes,
               size_t size,
               uint64_t offset)
{
    size_t stored =
        MIN(size, file->stored_size - MIN(offset, file->stored_size));
    uint8_t *bytes = ret_bytes;

    for (size_t done = 0, n; done < stored; done += n) {
        const uint8_t *content = pages_at(file, offset + done)->stored;
        size_t skip = (offset + done) % SECTOR_SIZE;

        n = MIN(stored - done, SECTOR_SIZE - skip);
        if (content != nullptr) {
            memmove(bytes + done, content + skip, n);
        } else {
            memset(bytes + done, 0, n);
        }
    }
    memset(bytes + stored, 0, size - stored);
    for (const struct damage *d = file->volume->disk->damages;
         file->n_damages > 0 && d != nullptr; d = d->next) {
        if (d->vnode == file && d->type == DAMAGE_ROT && d->offset >= offset &&
            d->offset < offset + stored) {
            bytes[d->offset - offset] ^= d->bit;
        }
    }
}

bool kept_is_current(const struct vnode *file, uint64_t from, uint64_t end)
{
    static const uint8_t zeros[SECTOR_SIZE];

    end = MIN(end, file->size);
    for (uint64_t at = from, n; at < end; at += n) {
        const struct page *page = pages_at(file, at);
        const uint8_t *stored = page->stored != nullptr ? page->stored : zeros;
        size_t skip = at % SECTOR_SIZE;

        n = MIN(end - at, SECTOR_SIZE - skip);
        if (page->newer != nullptr &&
            memcmp(page->newer + skip, stored + skip, n) != 0) {
            return false;
        }
    }
    return from >= end || end <= file->stored_size;
}

bool kept_has_version(const struct vnode *dir, uint64_t version)
{
    return version <= MAX(dir->synced, dir->volume->synced);
}

bool kept_has_name(const struct vnode *file)
{
    for (; file != file->volume->root; file = file->parent) {
        const struct entry *entry = vnode_entry(file->parent, file->name);

        if (entry == nullptr || entry->vnode != file ||
            !kept_has_version(file->parent, entry->version)) {
            return false;
        }
    }
    return true;
}
