/* Reading directories, through the kernel's cache of listings. */
#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/mount/program.h"

static void add_entry(struct program *program,
                      struct knode *directory,
                      const struct request *request,
                      const struct fuse_direntplus *plus,
                      struct listing *listing)
{
    struct sys_entry entry = { .ino = plus->dirent.ino,
                               .type = plus->dirent.type << 12 };
    struct place place = { .parent = directory, .name = entry.name };

    assert(plus->dirent.namelen <= NAME_MAX);
    memcpy(entry.name, plus->dirent.name, plus->dirent.namelen);
    if (strcmp(entry.name, ".") == 0 || strcmp(entry.name, "..") == 0) {
        return;
    }
    listing->entries =
        reallocarray(listing->entries, listing->n + 1, sizeof entry);
    assert(listing->entries != nullptr);
    listing->entries[listing->n++] = entry;
    if (plus->entry_out.nodeid != 0) {
        (void)walk_enter(program, &place, request, &plus->entry_out);
        knode_unref(program->held[--program->n_held]);
    }
}

static int fetch(struct program *program,
                 const struct open_file *file,
                 struct listing *listing)
{
    uint64_t page[PAGE_BYTES / sizeof(uint64_t)];
    struct fuse_read_in in = { .fh = file->opened.fh,
                               .size = sizeof page,
                               .flags = (uint32_t)file->flags };
    struct request request = { .in = { PART(in) }, .out = PART(page) };
    int size;

    do {
        syscall_lock_shared(program, file->knode);
        size =
            syscall_request(program, file->knode, FUSE_READDIRPLUS, &request);
        for (int at = 0; at < size;) {
            const struct fuse_direntplus *plus = (void *)((char *)page + at);

            add_entry(program, file->knode, &request, plus, listing);
            in.offset = plus->dirent.off;
            at += (int)FUSE_DIRENTPLUS_SIZE(plus);
        }
        syscall_unlock(program);
        thread_sleep(MICROSECOND);
    } while (size > 0);
    file->knode->stale |= STALE_OTHER;
    return size;
}

static void copy_listing(const struct listing *from, struct listing *to)
{
    free(to->entries);
    to->entries = sim_alloc(from->n * sizeof *from->entries);
    for (to->n = 0; to->n < from->n; to->n++) {
        to->entries[to->n] = from->entries[to->n];
    }
}

static int read_cached(struct program *program,
                       const struct open_file *file,
                       struct listing *listing)
{
    struct knode *knode = file->knode;
    uint64_t version;
    int rc;

    syscall_lock_shared(program, knode);
    rc = walk_refresh(program, knode, STALE_SIZE, nullptr, nullptr);
    syscall_unlock(program);
    if (rc < 0) {
        return rc;
    }
    if (knode->has_listing) {
        copy_listing(&knode->listing, listing);
        return 0;
    }
    version = knode->listing_version;
    rc = fetch(program, file, listing);
    if (rc == 0 && version == knode->listing_version) {
        copy_listing(listing, &knode->listing);
        knode->has_listing = true;
    }
    return rc;
}

static int list(struct program *program,
                const char *path,
                struct listing *listing)
{
    struct open_file file;
    int rc = open_file_init(program, path, O_RDONLY | O_DIRECTORY, 0, &file);

    if (rc < 0) {
        return rc;
    }
    rc = (file.opened.open_flags & FOPEN_CACHE_DIR) != 0
             ? read_cached(program, &file, listing)
             : fetch(program, &file, listing);
    open_file_close(&file);
    return rc < 0 ? rc : (int)listing->n;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct sys_entry *)a)->name,
                  ((const struct sys_entry *)b)->name);
}

int sys_list(struct program *program,
             const char *path,
             struct sys_entry **ret_entries)
{
    struct listing listing = { .entries = sim_alloc(0) };

    while (syscall_tries(program, SYSTEM_CALL_OTHER)) {
        program->result = list(program, path, &listing);
    }
    qsort(listing.entries, listing.n, sizeof *listing.entries, compare_names);
    if (program->result < 0) {
        free(listing.entries);
        listing.entries = nullptr;
    }
    *ret_entries = listing.entries;
    return syscall_end(program, "list %s", path);
}
