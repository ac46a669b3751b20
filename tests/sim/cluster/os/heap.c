/* All processes, the simulation and the shared libraries use the C library's
 * one heap, and they free each other's blocks. A block that an image allocates
 * gets a guard after its last byte, and a tag at the end of its usable size:
 *
 *     | the caller's bytes | guard | padding | tag |
 *
 * free() and realloc() are replaced for the whole program, and recognize such a
 * block by its tag. New and freed bytes are overwritten, so that a missing
 * initialization or a late use has an effect. */
#include "tests/sim/cluster/os/heap.h"

#include <malloc.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <protobuf-c/protobuf-c.h>

#include "tests/sim/cluster/os/image.h"
#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/os/replace.h"
#include "tests/sim/cluster/run/report.h"

#ifdef __SANITIZE_ADDRESS__
#define IS_CHECKED false
#else
#define IS_CHECKED true
#endif

#define CALLER __builtin_return_address(0)
constexpr unsigned CALLERS_MAX = 20; /* in a report */
constexpr uintptr_t SEAL = 0x9e3779b97f4a7c15;
constexpr size_t POISON_MAX = 1024; /* of each block: larger ones are buffers */

struct heap_tag {
    LIST_ENTRY(heap_tag) link;
    const void *caller; /* borrowed */
    size_t size;
    uintptr_t sealed; /* the block's address XOR SEAL */
};

static const uint64_t guard = 0xd6d6d6d6d6d6d6d6u;
static uint8_t poison_byte = 0xd5;

constexpr size_t EXTRA = sizeof guard + sizeof(struct heap_tag);

REPLACE(malloc);
REPLACE(calloc);
REPLACE(realloc);
REPLACE(reallocarray);
REPLACE(aligned_alloc);
REPLACE(strdup);
REPLACE(strndup);
REPLACE(protobuf_c_message_unpack);

/* --------------------------------------------------------------------- tags */

static struct heap_tag *tag_place(char *block)
{
    return (struct heap_tag *)(void *)(block + malloc_usable_size(block)) - 1;
}

/* Returns NULL for a block that no image has allocated. */
static struct heap_tag *tag_find(char *block)
{
    struct heap_tag *tag =
        IS_CHECKED && block != nullptr ? tag_place(block) : nullptr;

    return tag != nullptr && tag->sealed == ((uintptr_t)block ^ SEAL) ? tag
                                                                      : nullptr;
}

static char *block_of(const struct heap_tag *tag)
{
    return (char *)(tag->sealed ^ SEAL);
}

/* The second run of `scripts/simulate --twice` must see other contents. */
__attribute__((constructor)) static void choose_poison(void)
{
    const char *tunables = getenv("GLIBC_TUNABLES");

    if (tunables != nullptr && strstr(tunables, "perturb") != nullptr) {
        poison_byte = (uint8_t)~poison_byte;
    }
}

static void poison(char *bytes, size_t size)
{
    memset(bytes, poison_byte, MIN(size, POISON_MAX));
    __asm__("" : : "r"(bytes) : "memory"); /* also just before free() */
}

static size_t padded(size_t size)
{
    return IS_CHECKED && size < PTRDIFF_MAX ? size + EXTRA : size;
}

/* `block` has padded(size) bytes, of which the first `n_set` have a value. */
static void *tag_add(char *block, size_t size, size_t n_set, const void *caller)
{
    struct process *process = process_self();

    if (IS_CHECKED && block != nullptr && process != nullptr) {
        struct heap_tag *tag = tag_place(block);

        if (n_set < size) {
            poison(block + n_set, size - n_set);
        }
        memcpy(block + size, &guard, sizeof guard);
        tag->caller = caller;
        tag->size = size;
        tag->sealed = (uintptr_t)block ^ SEAL;
        LIST_INSERT_HEAD(&process->heap, tag, link);
    }
    return block;
}

#if IS_CHECKED
void libc_free(void *block) __asm__("__libc_free");
void *libc_realloc(void *block, size_t size) __asm__("__libc_realloc");

/* Returns the size of a tagged block, and otherwise 0. */
static size_t tag_remove(char *block)
{
    struct heap_tag *tag = tag_find(block);

    if (tag == nullptr) {
        return 0;
    }
    tag->sealed = 0;
    if (tag->size > (size_t)((char *)tag - block) ||
        memcmp(block + tag->size, &guard, sizeof guard) != 0) {
        report_stack();
        sim_fail("write beyond a block", "of %zu bytes", tag->size);
    }
    LIST_REMOVE(tag, link);
    return tag->size;
}

void free(void *ptr)
{
    size_t size = tag_remove(ptr);

    if (size > 0) {
        poison(ptr, size);
    }
    libc_free(ptr);
}

void *realloc(void *ptr, size_t size)
{
    (void)tag_remove(ptr);
    return libc_realloc(ptr, size);
}
#endif

/* ------------------------------------------------------- calls of the image */

static void *allocate(void *caller, size_t size)
{
    return tag_add(malloc(padded(size)), size, 0, caller);
}

static void *resize(void *block, size_t size, const void *caller)
{
    const struct heap_tag *tag = tag_find(block);
    size_t n_set = tag != nullptr ? tag->size : malloc_usable_size(block);

    return tag_add(realloc(block, padded(size)), size, n_set, caller);
}

/* No block can have the result of an overflow. */
static size_t product(size_t n, size_t size)
{
    return ckd_mul(&size, n, size) ? PTRDIFF_MAX : size;
}

static char *copy_text(const char *text, size_t length, void *caller)
{
    char *copy = allocate(caller, length + 1);

    if (copy != nullptr) {
        *(char *)mempcpy(copy, text, length) = '\0';
    }
    return copy;
}

void *sim_malloc(size_t size)
{
    return allocate(CALLER, size);
}

void *sim_calloc(size_t n, size_t size)
{
    size = product(n, size);
    return tag_add(calloc(1, padded(size)), size, size, CALLER);
}

void *sim_realloc(void *block, size_t size)
{
    return resize(block, size, CALLER);
}

void *sim_reallocarray(void *block, size_t n, size_t size)
{
    return resize(block, product(n, size), CALLER);
}

void *sim_aligned_alloc(size_t alignment, size_t size)
{
    return tag_add(memalign(alignment, padded(size)), size, 0, CALLER);
}

char *sim_strdup(const char *text)
{
    return copy_text(text, strlen(text), CALLER);
}

char *sim_strndup(const char *text, size_t length_max)
{
    return copy_text(text, strnlen(text, length_max), CALLER);
}

static void release(void *, void *block)
{
    free(block);
}

ProtobufCMessage *sim_protobuf_c_message_unpack(
    const ProtobufCMessageDescriptor *type,
    ProtobufCAllocator *allocator,
    size_t size,
    const uint8_t *bytes)
{
    ProtobufCAllocator tagging = { allocate, release, CALLER };

    return protobuf_c_message_unpack(
        type, allocator != nullptr ? allocator : &tagging, size, bytes);
}

/* -------------------------------------------------------------------- leaks */

/* Move the blocks into which these bytes point from `unseen` to `seen`. */
static void follow(const char *bytes,
                   size_t size,
                   struct heap *unseen,
                   struct heap *seen)
{
    for (size_t at = 0; at + sizeof(void *) <= size && !LIST_EMPTY(unseen);
         at += sizeof(void *)) {
        struct heap_tag *tag = LIST_FIRST(unseen);
        uintptr_t word;

        memcpy(&word, bytes + at, sizeof word);
        while (word != 0 && tag != nullptr &&
               word - (uintptr_t)block_of(tag) > tag->size) {
            tag = LIST_NEXT(tag, link);
        }
        if (word != 0 && tag != nullptr) {
            LIST_REMOVE(tag, link);
            LIST_INSERT_HEAD(seen, tag, link);
        }
    }
}

/* The oldest block often owns the others. */
static void fail_leaks(const struct heap *lost)
{
    const void *caller = nullptr;
    const struct heap_tag *tag;
    unsigned n = 0;
    size_t size = 0;

    LIST_FOREACH (tag, lost, link) {
        if (tag->caller != caller &&
            (n < CALLERS_MAX || LIST_NEXT(tag, link) == nullptr)) {
            caller = tag->caller;
            report_frame(caller);
        }
        size += tag->size;
        n++;
    }
    sim_fail("leak of memory", "%zu bytes in %u blocks", size, n);
}

void heap_check_leaks(struct process *process)
{
    static struct heap kept;
    struct heap seen = { nullptr };
    size_t size;
    const char *variables = image_variables(process->image, &size);
    struct heap_tag *tag;

    follow(variables, size, &process->heap, &seen);
    while ((tag = LIST_FIRST(&seen)) != nullptr) {
        LIST_REMOVE(tag, link);
        LIST_INSERT_HEAD(&kept, tag, link);
        follow(block_of(tag), tag->size, &process->heap, &seen);
    }
    if (!LIST_EMPTY(&process->heap)) {
        fail_leaks(&process->heap);
    }
}
