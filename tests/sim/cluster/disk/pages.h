/* The content of files, on the disk and in the page cache. Nothing here waits:
 * file_io.h adds the requests. Ranges are in bytes, from..end-1. */
#pragma once

#include "tests/sim/cluster/disk/vnode.h"

/* A page is a hole if it has neither content. As in Linux, failed writeback
 * leaves a page clean: its newer content can be read until it is evicted. */
struct page {
    uint8_t *stored;  /* owned: what is durable, or NULL */
    uint8_t *newer;   /* owned: in the page cache or the drive's, or NULL */
    uint64_t dirtied; /* the disk's version when it became dirty; 0: clean */
    bool is_cached;
    bool is_bad;
};

/* The durable pages that a truncation or a hole has removed. */
struct cut {
    size_t first;
    size_t n;
    uint8_t **pages; /* owned */
    bool is_truncation;
    uint64_t stored_size;
};

/* The page that has this byte. It is valid until the file changes. */
const struct page *pages_at(const struct vnode *file, uint64_t offset);
bool page_is_hole(const struct page *page);

void pages_read(const struct vnode *file,
                void *ret_bytes,
                size_t size,
                uint64_t offset);

/* The caller has checked the space. */
void pages_write(struct vnode *file,
                 const void *bytes,
                 size_t size,
                 uint64_t offset);

void pages_truncate(struct vnode *file, uint64_t size);
void pages_punch(struct vnode *file, uint64_t from, uint64_t end);

/* Note whether the pages that overlap the range are in the page cache. */
void pages_set_cached(struct vnode *file,
                      uint64_t from,
                      uint64_t end,
                      bool is_cached);

/* Evict the clean pages that the range covers. */
void pages_evict(struct vnode *file, uint64_t from, uint64_t end);

/* Forget the newer content of the pages, after a failed direct write. */
void pages_revert(struct vnode *file, uint64_t from, uint64_t end);

uint64_t pages_dirty_size(const struct vnode *file);

/* Make durable what was dirty at `version`, when the file had `size`. */
void pages_store(struct vnode *file, uint64_t version, uint64_t size);

/* The writeback of all dirty pages has ended with `rc`. */
void pages_write_back(struct vnode *file, int rc);

void pages_flip(struct vnode *file, uint64_t offset, uint8_t bit);

/* The memory that all mappings of the file share. What is stored through it is
 * never durable. */
uint8_t *pages_map(struct vnode *file);

void pages_cut_power(struct vnode *file);
void pages_undo_cut(struct vnode *file, struct cut *cut);
void pages_free_cut(struct cut *cut);
void pages_free(struct vnode *file);
