#include "tests/sim/cluster/disk/pages.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "tests/sim/cluster/disk/damage.h"
#include "tests/sim/cluster/disk/journal.h"
#include "tests/sim/cluster/run/report.h"

constexpr size_t MAPPED_SIZE_MAX = (size_t)16 << 30;

/* One in so many dirty pages reaches the disk before it is changed again. */
constexpr unsigned EARLY_ONE_IN = 16;

/* ------------------------------------------------------------------ buffers */

/* Preallocated logs share this buffer, which is never changed. */
static uint8_t zeros[SECTOR_SIZE];

/* Each free buffer begins with the address of the next. */
static uint8_t *spare;

static uint8_t *buffer_new(const uint8_t *content)
{
    uint8_t *buffer = spare != nullptr ? spare : sim_alloc(SECTOR_SIZE);

    memcpy(&spare, buffer, sizeof spare);
    return memmove(buffer, content != nullptr ? content : zeros, SECTOR_SIZE);
}

static void buffer_replace(uint8_t **buffer, uint8_t *other)
{
    if (*buffer != nullptr && *buffer != zeros) {
        memcpy(*buffer, &spare, sizeof spare);
        spare = *buffer;
    }
    *buffer = other;
}

static uint8_t *writable(uint8_t **buffer)
{
    if (*buffer == nullptr || *buffer == zeros) {
        *buffer = buffer_new(zeros);
    }
    return *buffer;
}

/* ----------------------------------------------------------------- one page */

const struct page *pages_at(const struct vnode *file, uint64_t offset)
{
    static const struct page hole;

    return offset / SECTOR_SIZE < file->n_pages
               ? &file->pages[offset / SECTOR_SIZE]
               : &hole;
}

bool page_is_hole(const struct page *page)
{
    return page->stored == nullptr && page->newer == nullptr;
}

static size_t pages_below(const struct vnode *file, uint64_t end)
{
    return MIN(howmany(end, SECTOR_SIZE), file->n_pages);
}

static void count(struct vnode *file, int n)
{
    file->n_allocated += n;
    if (file->takes_space) {
        file->volume->n_allocated += n;
    }
}

static void store(struct page *page)
{
    buffer_replace(&page->stored, page->newer);
    page->newer = nullptr;
    page->dirtied = 0;
}

static void revert(struct vnode *file, struct page *page)
{
    if (page->newer != nullptr) {
        buffer_replace(&page->newer, nullptr);
        count(file, page->stored == nullptr ? -1 : 0);
        file->version = ++file->volume->disk->version;
    }
    page->dirtied = 0;
    page->is_cached = false;
}

/* Leave the page with only this durable content, and return the old one. */
static uint8_t *exchange(struct vnode *file, size_t index, uint8_t *stored)
{
    struct page *page = &file->pages[index];
    uint8_t *old = page->stored;

    revert(file, page);
    count(file, (stored != nullptr) - (old != nullptr));
    page->stored = stored;
    return old;
}

static struct page *make_dirty(struct vnode *file, size_t index)
{
    struct page *page;

    if (index >= file->n_pages) {
        size_t n = index + index / 2 + 1;

        page = reallocarray(file->pages, n, sizeof *page);
        assert(page != nullptr);
        memset(page + file->n_pages, 0, (n - file->n_pages) * sizeof *page);
        file->pages = page;
        file->n_pages = n;
    }
    page = &file->pages[index];
    count(file, page_is_hole(page));
    if (page->dirtied != 0 &&
        rng_one_in(&file->volume->disk->rng, EARLY_ONE_IN)) {
        store(page);
    }
    if (page->dirtied == 0) {
        page->dirtied = file->version;
    }
    page->is_cached = true;
    file->dirty_from =
        file->dirty_end > 0 ? MIN(file->dirty_from, index) : index;
    file->dirty_end = MAX(file->dirty_end, index + 1);
    return page;
}

void pages_flip(struct vnode *file, uint64_t offset, uint8_t bit)
{
    struct page *page = &file->pages[offset / SECTOR_SIZE];

    assert(page->stored != nullptr);
    writable(&page->stored)[offset % SECTOR_SIZE] ^= bit;
    if (page->newer != nullptr) {
        writable(&page->newer)[offset % SECTOR_SIZE] ^= bit;
    }
}

/* ------------------------------------------------------ reading and writing */

void pages_read(const struct vnode *file,
                void *ret_bytes,
                size_t size,
                uint64_t offset)
{
    if (file->memory != nullptr) {
        memcpy(ret_bytes, file->memory + offset, size);
        return;
    }
    for (size_t done = 0, n; done < size; done += n) {
        const struct page *page = pages_at(file, offset + done);
        const uint8_t *content =
            page->newer != nullptr ? page->newer : page->stored;
        size_t skip = (offset + done) % SECTOR_SIZE;

        n = MIN(size - done, SECTOR_SIZE - skip);
        memmove((uint8_t *)ret_bytes + done,
                content == nullptr || page->is_bad ? zeros : content + skip, n);
    }
}

void pages_write(struct vnode *file,
                 const void *bytes,
                 size_t size,
                 uint64_t offset)
{
    damage_note_write(file, offset, offset + size);
    vnode_touch(file);
    if (file->memory != nullptr) {
        memcpy(file->memory + offset, bytes, size);
    }
    for (size_t done = 0, n; done < size; done += n) {
        struct page *page = make_dirty(file, (offset + done) / SECTOR_SIZE);
        const uint8_t *part = (const uint8_t *)bytes + done;
        size_t skip = (offset + done) % SECTOR_SIZE;

        n = MIN(size - done, SECTOR_SIZE - skip);
        if (n == SECTOR_SIZE) {
            buffer_replace(&page->newer, memcmp(part, zeros, n) == 0
                                             ? zeros
                                             : buffer_new(part));
        } else {
            if (page->newer == nullptr) {
                page->newer = buffer_new(page->stored);
            }
            memmove(writable(&page->newer) + skip, part, n);
        }
        file->size = MAX(file->size, offset + done + n);
    }
}

uint8_t *pages_map(struct vnode *file)
{
    if (file->memory == nullptr) {
        uint8_t *memory =
            mmap(nullptr, MAPPED_SIZE_MAX, PROT_READ | PROT_WRITE,
                 /* cppcheck-suppress invalidFunctionArg */
                 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

        assert(memory != MAP_FAILED);
        (void)madvise(memory, MAPPED_SIZE_MAX, MADV_NOHUGEPAGE);
        pages_read(file, memory, pages_below(file, file->size) * SECTOR_SIZE,
                   0);
        file->memory = memory;
    }
    return file->memory;
}

static void unmap(struct vnode *file)
{
    if (file->memory != nullptr) {
        (void)munmap(file->memory, MAPPED_SIZE_MAX);
        file->memory = nullptr;
    }
}

/* ---------------------------------------------------- truncations and holes */

/* Remove the content from this byte up to the page `end_index`. */
static struct cut cut_out(struct vnode *file, uint64_t from, size_t end_index)
{
    struct cut cut = { .first = from / SECTOR_SIZE,
                       .stored_size = file->stored_size };
    size_t kept = from % SECTOR_SIZE;

    damage_note_write(file, from, (uint64_t)end_index * SECTOR_SIZE);
    cut.n = end_index - MIN(cut.first, end_index);
    cut.pages = sim_alloc((cut.n + 1) * sizeof *cut.pages);
    if (kept > 0 && cut.n > 0) {
        struct page *page = &file->pages[cut.first];

        if (page->stored != nullptr) {
            cut.pages[0] = buffer_new(page->stored);
            memset(writable(&page->stored) + kept, 0, SECTOR_SIZE - kept);
        }
        if (page->newer != nullptr) {
            memset(writable(&page->newer) + kept, 0, SECTOR_SIZE - kept);
        }
    }
    for (size_t i = kept > 0; i < cut.n; i++) {
        cut.pages[i] = exchange(file, cut.first + i, nullptr);
    }
    return cut;
}

static void discard_from(struct vnode *file, uint64_t size)
{
    struct cut cut = cut_out(file, size, file->n_pages);

    pages_free_cut(&cut);
    file->size = size;
    file->stored_size = size;
}

void pages_truncate(struct vnode *file, uint64_t size)
{
    if (size < file->size) {
        struct cut cut = cut_out(file, size, pages_below(file, file->size));

        cut.is_truncation = true;
        journal_cut(file, &cut);
        if (file->memory != nullptr) {
            memset(file->memory + size, 0, file->size - size);
        }
    }
    file->size = size;
    file->stored_size = MIN(file->stored_size, size);
    vnode_touch(file);
}

static void zero_part(struct vnode *file, uint64_t from, uint64_t end)
{
    end = MIN(end, file->size);
    if (from < end && !page_is_hole(pages_at(file, from))) {
        pages_write(file, zeros, end - from, from);
    }
}

void pages_punch(struct vnode *file, uint64_t from, uint64_t end)
{
    uint64_t whole_from = MIN(howmany(from, SECTOR_SIZE) * SECTOR_SIZE, end);
    uint64_t whole_end = MAX(end - end % SECTOR_SIZE, whole_from);

    assert(file->memory == nullptr);
    zero_part(file, from, whole_from);
    zero_part(file, whole_end, end);
    if (whole_from < MIN(whole_end, file->size)) {
        struct cut cut =
            cut_out(file, whole_from, pages_below(file, whole_end));

        journal_cut(file, &cut);
        vnode_touch(file);
    }
}

void pages_undo_cut(struct vnode *file, struct cut *cut)
{
    damage_note_write(file, cut->first * SECTOR_SIZE,
                      (cut->first + cut->n) * SECTOR_SIZE);
    for (size_t i = 0; i < cut->n; i++) {
        cut->pages[i] = exchange(file, cut->first + i, cut->pages[i]);
    }
    if (cut->is_truncation) {
        discard_from(file, cut->stored_size);
    }
    vnode_touch(file);
}

void pages_free_cut(struct cut *cut)
{
    for (size_t i = 0; i < cut->n; i++) {
        buffer_replace(&cut->pages[i], nullptr);
    }
    free(cut->pages);
}

void pages_free(struct vnode *file)
{
    discard_from(file, 0);
    unmap(file);
    free(file->pages);
    file->pages = nullptr;
    file->n_pages = 0;
    file->dirty_end = 0;
}

/* ----------------------------------------------------------- the page cache */

void pages_set_cached(struct vnode *file,
                      uint64_t from,
                      uint64_t end,
                      bool is_cached)
{
    for (size_t i = from / SECTOR_SIZE; i < pages_below(file, end); i++) {
        file->pages[i].is_cached = is_cached;
    }
}

void pages_evict(struct vnode *file, uint64_t from, uint64_t end)
{
    size_t n =
        pages_below(file, end < file->size ? end - end % SECTOR_SIZE : end);

    for (size_t i = howmany(from, SECTOR_SIZE); i < n; i++) {
        if (file->pages[i].dirtied == 0) {
            revert(file, &file->pages[i]);
        }
    }
}

void pages_revert(struct vnode *file, uint64_t from, uint64_t end)
{
    for (size_t i = from / SECTOR_SIZE; i < pages_below(file, end); i++) {
        revert(file, &file->pages[i]);
    }
}

uint64_t pages_dirty_size(const struct vnode *file)
{
    uint64_t n = 0;

    for (size_t i = file->dirty_from; i < file->dirty_end; i++) {
        n += file->pages[i].dirtied != 0 && file->pages[i].is_cached;
    }
    return n * SECTOR_SIZE;
}

void pages_store(struct vnode *file, uint64_t version, uint64_t size)
{
    size_t end = file->dirty_end;

    file->dirty_end = 0;
    for (size_t i = file->dirty_from; i < end; i++) {
        if (file->pages[i].dirtied > version) {
            file->dirty_from = file->dirty_end > 0 ? file->dirty_from : i;
            file->dirty_end = i + 1;
        } else if (file->pages[i].dirtied != 0) {
            store(&file->pages[i]);
        }
    }
    file->stored_size = MAX(file->stored_size, MIN(size, file->size));
    journal_commit(file->volume, file->journaled);
}

void pages_write_back(struct vnode *file, int rc)
{
    if (rc == 0) {
        pages_store(file, file->version, file->size);
        return;
    }
    for (size_t i = file->dirty_from; i < file->dirty_end; i++) {
        struct page *page = &file->pages[i];

        if (page->dirtied != 0 && page->is_cached) {
            page->dirtied = 0;
            file->n_errors++;
            if (rng_one_in(&file->volume->disk->rng, 2)) {
                store(page);
            }
        }
    }
}

/* --------------------------------------------------------------- power cuts */

static void tear(struct disk *disk, struct page *page, unsigned kept_percent)
{
    size_t size = rng_one_in(&disk->rng, 2) ? disk->atomic_size : SECTOR_SIZE;

    for (size_t at = 0; at < SECTOR_SIZE; at += size) {
        if (rng_below(&disk->rng, 100) < kept_percent) {
            memcpy(writable(&page->stored) + at, page->newer + at, size);
        }
    }
}

static uint64_t choose_size(const struct vnode *file, struct rng *rng)
{
    uint64_t size =
        file->size - rng_below(rng, file->size - file->stored_size + 1);

    if (rng_one_in(rng, 2)) {
        return file->size;
    }
    return rng_one_in(rng, 2)
               ? file->stored_size
               : MAX(file->stored_size, size - size % SECTOR_SIZE);
}

void pages_cut_power(struct vnode *file)
{
    static const unsigned percents[] = { 0, 0, 10, 50, 90, 98, 100 };
    struct disk *disk = file->volume->disk;
    unsigned percent =
        percents[rng_below(&disk->rng, sizeof percents / sizeof *percents)];
    uint64_t size = choose_size(file, &disk->rng);

    if (file->dirty_end > 0 || size < file->size) {
        char *path = vnode_path(file);

        trace(TRACE_FILES,
              "%s keeps %u %% of its unsynced writes, and %" PRIu64
              " of %" PRIu64 " bytes",
              path, percent, size, file->size);
        free(path);
        vnode_touch(file);
    }
    for (size_t i = 0; i < file->n_pages; i++) {
        if (file->pages[i].dirtied != 0) {
            tear(disk, &file->pages[i], percent);
        }
        revert(file, &file->pages[i]);
    }
    discard_from(file, size);
    unmap(file);
    file->dirty_end = 0;
    file->n_reported = file->n_errors;
}
