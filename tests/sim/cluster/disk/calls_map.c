/* Mappings of files and of anonymous memory. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "tests/sim/cluster/disk/descriptor.h"
#include "tests/sim/cluster/disk/pages.h"
#include "tests/sim/cluster/run/report.h"

struct mapping {
    void *address;
    size_t size;
    struct description *description; /* counted; NULL: anonymous */
    off_t offset;
    LIST_ENTRY(mapping) link;
};

REPLACE(mmap64);
REPLACE(munmap);
REPLACE(mremap);
REPLACE(madvise);
REPLACE(mincore);

void *sim_mmap64(void *hint,
                 size_t size,
                 int protection,
                 int flags,
                 int fd,
                 off_t offset)
{
    struct mapping *mapping = sim_alloc(sizeof *mapping);

    assert(hint == nullptr);
    mapping->size = size;
    mapping->offset = offset;
    LIST_INSERT_HEAD(&descriptors()->mappings, mapping, link);
    if ((flags & MAP_ANONYMOUS) != 0) {
        /* All simulated processes have one address space. A shared mapping
         * would let a branch of the run change the run itself. */
        mapping->address =
            mmap(nullptr, size, protection, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        assert(mapping->address != MAP_FAILED);
    } else {
        struct vnode *file = descriptor_get(fd)->vnode;

        assert((flags & ~MAP_POPULATE) == MAP_SHARED);
        mapping->description = description_hold(process_self(), fd);
        /* For mincore(2), any unique address will do. */
        mapping->address = protection == PROT_NONE ? (void *)mapping
                                                   : pages_map(file) + offset;
    }
    return mapping->address;
}

static struct mapping *find(const void *address, size_t size)
{
    struct mapping *mapping;

    LIST_FOREACH (mapping, &descriptors()->mappings, link) {
        if (mapping->address == address && mapping->size == size) {
            return mapping;
        }
    }
    report_stack();
    sim_fail("bad mapping", "there is none of %zu bytes at that address", size);
}

static void release(struct mapping *mapping)
{
    if (mapping->description != nullptr) {
        description_release(mapping->description);
    } else {
        (void)munmap(mapping->address, mapping->size);
    }
    free(mapping);
}

void mappings_release(struct process_files *files)
{
    struct mapping *next;

    for (struct mapping *m = LIST_FIRST(&files->mappings); m != nullptr;
         m = next) {
        next = LIST_NEXT(m, link);
        release(m);
    }
}

int sim_munmap(void *address, size_t size)
{
    struct mapping *mapping = find(address, size);

    LIST_REMOVE(mapping, link);
    release(mapping);
    return 0;
}

void *sim_mremap(void *address, size_t size, size_t new_size, int, ...)
{
    struct mapping *mapping = find(address, size);

    assert(mapping->description != nullptr);
    mapping->size = new_size;
    return address;
}

/* The memory of a shared mapping is private to the simulation. */
int sim_madvise(void *address, size_t size, int advice)
{
    return advice == MADV_REMOVE ? madvise(address, size, MADV_DONTNEED) : 0;
}

int sim_mincore(void *address, size_t size, unsigned char *ret_pages)
{
    const struct mapping *mapping = find(address, size);

    for (size_t at = 0; at < size; at += SECTOR_SIZE) {
        *ret_pages++ =
            pages_at(mapping->description->vnode, mapping->offset + at)
                ->is_cached;
    }
    return 0;
}
