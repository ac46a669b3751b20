/* The dynamic linker loads a file only once, so each copy is a file in memory.
 * Its code is then mapped from the original, which lets all copies share the
 * processor's caches, and profilers find their symbols. */
#include "tests/sim/cluster/os/image.h"

#include <assert.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <libgen.h>
#include <link.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "tests/sim/cluster/os/thread.h"
#include "tests/sim/cluster/run/report.h"

/* Further copies save memory, and take longer to load again. */
constexpr unsigned WHOLE_COPIES_MAX = 64;

static struct {
    const char *path;
    int fd;
    const char *bytes; /* mapped */
    size_t copied_size;
    const ElfW(Phdr) * code; /* NULL: it is not shared */
    const ElfW(Phdr) * data; /* the last writable one */
} original;

static struct image *copies;

static void read_segments(void)
{
    const ElfW(Ehdr) *header = (const void *)original.bytes;
    const ElfW(Phdr) *segment =
        (const void *)(original.bytes + header->e_phoff);

    for (unsigned i = 0; i < header->e_phnum; i++, segment++) {
        original.copied_size =
            MAX(original.copied_size, segment->p_offset + segment->p_filesz);
        if (segment->p_type == PT_LOAD && (segment->p_flags & PF_X) != 0) {
            original.code = segment;
        } else if (segment->p_type == PT_LOAD &&
                   (segment->p_flags & PF_W) != 0) {
            original.data = segment;
        } else if (segment->p_type == PT_TLS) {
            /* A thread's variables begin as zeros. */
            assert(segment->p_filesz == 0);
            assert(segment->p_memsz <= THREAD_LOCALS_MAX);
        }
    }
}

void image_init(const char *path, bool is_debugged)
{
    char *program = realpath("/proc/self/exe", nullptr);
    size_t size;

    original.path =
        path != nullptr ? path : sim_format("%s/libimage.so", dirname(program));
    free(program);
    original.fd = open(original.path, O_RDONLY | O_CLOEXEC);
    size = (size_t)lseek(original.fd, 0, SEEK_END);
    original.bytes =
        mmap(nullptr, size, PROT_READ, MAP_PRIVATE, original.fd, 0);
    if (original.bytes == MAP_FAILED) {
        sim_fail("image", "cannot read %s", original.path);
    }
    read_segments();
#ifdef __SANITIZE_ADDRESS__
    original.copied_size = size; /* a report reads the symbols of each copy */
#endif
    if (is_debugged) {
        original.copied_size = size;
        original.code = nullptr;
    }
}

static void fill(const struct image *image)
{
    if (pwrite(image->fd, original.bytes, original.copied_size, 0) !=
        (ssize_t)original.copied_size) {
        sim_fail("image", "cannot copy %s", original.path);
    }
}

static struct image *find_unused(void)
{
    static unsigned n_copies;
    struct image *image = copies;

    while (image != nullptr && image->handle != nullptr) {
        image = image->next;
    }
    if (image != nullptr) {
        if (image->is_sparse) {
            fill(image);
        }
        return image;
    }
    image = sim_alloc(sizeof *image);
    image->fd = memfd_create("image", MFD_CLOEXEC);
    image->is_sparse =
        ++n_copies > WHOLE_COPIES_MAX && original.code != nullptr;
    image->path = sim_format("/proc/%d/fd/%d", getpid(), image->fd);
    fill(image);
    image->next = copies;
    copies = image;
    return image;
}

static void share_code(const struct image *image, const ElfW(Phdr) * code)
{
    size_t lead = code->p_offset % (size_t)getpagesize();
    struct link_map *map;

    if (dlinfo(image->handle, RTLD_DI_LINKMAP, &map) != 0 ||
        mmap((void *)(map->l_addr + code->p_vaddr - lead),
             code->p_filesz + lead, PROT_READ | PROT_EXEC,
             MAP_PRIVATE | MAP_FIXED, original.fd,
             (off_t)(code->p_offset - lead)) == MAP_FAILED) {
        sim_fail("image", "cannot map %s", original.path);
    }
}

/* Map all read-only segments from the original, and free their pages in the
 * copy. */
static void make_sparse(const struct image *image)
{
    const ElfW(Ehdr) *header = (const void *)original.bytes;
    const ElfW(Phdr) *segment =
        (const void *)(original.bytes + header->e_phoff);

    for (unsigned i = 0; i < header->e_phnum; i++, segment++) {
        if (segment->p_type == PT_LOAD && (segment->p_flags & PF_W) == 0) {
            size_t kept =
                (size_t)getpagesize(); /* dlopen(3) reads the headers */

            share_code(image, segment);
            (void)fallocate(image->fd,
                            FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                            (off_t)(segment->p_offset + kept),
                            (off_t)(segment->p_filesz - kept));
        }
    }
}

struct image *image_load(void)
{
    struct image *image = find_unused();

    image->handle = dlopen(image->path, RTLD_LAZY | RTLD_LOCAL);
    if (image->handle == nullptr) {
        sim_fail("image", "%s", dlerror());
    }
    if (image->is_sparse) {
        make_sparse(image);
    } else if (original.code != nullptr) {
        share_code(image, original.code);
    }
    return image;
}

void image_unload(struct image *image)
{
    (void)dlclose(image->handle);
    assert(dlopen(image->path, RTLD_LAZY | RTLD_NOLOAD) == nullptr);
    image->handle = nullptr;
}

const char *image_variables(const struct image *image, size_t *ret_size)
{
    struct link_map *map = nullptr;

    (void)dlinfo(image->handle, RTLD_DI_LINKMAP, &map);
    assert(map != nullptr && original.data->p_vaddr % sizeof(void *) == 0);
    *ret_size = original.data->p_memsz;
    return (const char *)(map->l_addr + original.data->p_vaddr);
}

const char *image_original(const char *path)
{
    for (const struct image *copy = copies; copy != nullptr;
         copy = copy->next) {
        if (strcmp(copy->path, path) == 0) {
            return original.path;
        }
    }
    return path;
}

void image_unload_all(void)
{
    for (struct image *copy = copies; copy != nullptr; copy = copy->next) {
        if (copy->handle != nullptr) {
            image_unload(copy);
        }
    }
}
