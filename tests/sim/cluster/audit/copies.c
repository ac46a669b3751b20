/* storaged/block/segment/record.h describes the format. A segment is scanned
 * again only if it has changed. */
#include "tests/sim/cluster/audit/copies.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/cluster/audit/bytes.h"
#include "tests/sim/cluster/audit/database.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned ALIGNMENT = 64;
constexpr unsigned FIXED_HEADER = 48;
constexpr unsigned SUMMED_SIZE = 4096;

struct scanned {
    const struct sim_node *node; /* borrowed */
    char *path;                  /* owned */
    uint64_t version;
    struct copies copies;
    struct scanned *next; /* owned */
};

struct reading {
    const struct sim_node *node; /* borrowed */
    struct copies *copies;       /* borrowed */
};

static struct scanned *segments[NODES_MAX];

void *grown(void *items, size_t n, size_t item_size)
{
    void *result =
        powerof2(n) ? reallocarray(items, MAX(2 * n, 1), item_size) : items;

    assert(result != nullptr);
    return result;
}

static void append(struct copies *copies, struct copy copy)
{
    copies->items = grown(copies->items, copies->n, sizeof copy);
    copies->items[copies->n++] = copy;
}

/* Fill in the copy that begins at its offset. Returns whether one does. */
static bool parse(uint8_t *segment, size_t size, struct copy *copy)
{
    uint8_t *header = segment + copy->offset;
    size_t length = little32(header + 40);
    size_t summed = FIXED_HEADER + 4 * howmany(length, SUMMED_SIZE);

    if (memcmp(header, "GBRC\1\1", 6) != 0 ||
        copy->offset + summed + 4 + length > size ||
        little32(header + 44) != copy->offset / ALIGNMENT ||
        little32(header + summed) != crc32c(header, summed)) {
        return false;
    }
    copy->object =
        (struct object_name){ big64(header + 16), big64(header + 24) };
    copy->stripe = little32(header + 32);
    copy->index = little32(header + 36);
    copy->size = (uint32_t)(summed + 4 + length);
    copy->state = COPY_INTACT;
    for (size_t at = 0; at < length && copy->state == COPY_INTACT;
         at += SUMMED_SIZE) {
        if (crc32c(header + summed + 4 + at, MIN(SUMMED_SIZE, length - at)) !=
            little32(header + FIXED_HEADER + at / SUMMED_SIZE * 4)) {
            copy->state = COPY_LATENT;
        }
    }
    return true;
}

static bool is_hit(const struct copy *copy)
{
    for (const struct damage *damage = disk_damages(copy->node->disk);
         damage != nullptr; damage = damage->next) {
        uint64_t size = damage->type == DAMAGE_SECTOR ? SECTOR_SIZE : 1;

        if (damage->gone_ns == NEVER &&
            damage->offset < copy->offset + copy->size &&
            copy->offset < damage->offset + size &&
            strcmp(damage->path, copy->path) == 0) {
            return true;
        }
    }
    return false;
}

/* A wrong checksum without damage is that of an erased or torn block. */
static void scan(struct scanned *segment)
{
    struct copy copy = { .node = segment->node, .path = segment->path };
    struct copies old = segment->copies;
    size_t size = 0;
    uint8_t *bytes =
        (uint8_t *)files_read(copy.node->machine, copy.path, &size);

    segment->copies = (struct copies){ nullptr, 0 };
    while (copy.offset + FIXED_HEADER < size) {
        bool is_block = bytes[copy.offset] == 'G' && parse(bytes, size, &copy);

        if (is_block && is_hit(&copy)) {
            copy.state = COPY_LATENT;
            append(&segment->copies, copy);
        } else if (is_block && copy.state == COPY_INTACT) {
            append(&segment->copies, copy);
            copy.offset += roundup(copy.size, ALIGNMENT) - ALIGNMENT;
        }
        copy.offset += ALIGNMENT;
    }
    for (size_t i = 0; i < old.n; i++) {
        copy = old.items[i];
        if (copy.offset + copy.size <= size && is_hit(&copy) &&
            !parse(bytes, size, &copy)) {
            copy.state = COPY_LATENT;
            append(&segment->copies, copy);
        }
    }
    free(old.items);
    free(bytes);
}

static void read_segment(void *context, const struct file_info *info)
{
    const struct reading *reading = context;
    struct scanned **first = &segments[reading->node->id - 1];
    struct scanned *segment = *first;

    if (info->kind != FILE_SEGMENT) {
        return;
    }
    while (segment != nullptr && strcmp(segment->path, info->path) != 0) {
        segment = segment->next;
    }
    if (segment == nullptr) {
        segment = sim_alloc(sizeof *segment);
        *segment = (struct scanned){ .node = reading->node,
                                     .path = sim_format("%s", info->path),
                                     .next = *first };
        *first = segment;
    }
    if (segment->version != info->version) {
        segment->version = info->version;
        scan(segment);
    }
    for (size_t i = 0; i < segment->copies.n; i++) {
        append(reading->copies, segment->copies.items[i]);
    }
}

static bool is_marked(sqlite3 *index, const struct copy *copy)
{
    char *query = sim_format(
        "SELECT damaged FROM block WHERE key = x'%016" PRIx64 "%016" PRIx64
        "%08x%08x'",
        copy->object.session, copy->object.serial, copy->stripe, copy->index);
    int64_t mark = database_number(index, query);

    free(query);
    return mark == 1;
}

void copies_read(const struct sim_node *node, struct copies *copies)
{
    struct reading reading = { node, copies };
    sqlite3 *index = nullptr;
    size_t first = copies->n;

    files_list(node->machine, node->data, read_segment, &reading);
    for (size_t i = first; i < copies->n; i++) {
        if (copies->items[i].state == COPY_LATENT) {
            index = index != nullptr ? index : database_of_blocks(node);
            if (index != nullptr && is_marked(index, &copies->items[i])) {
                copies->items[i].state = COPY_MARKED;
            }
        }
    }
    (void)sqlite3_close(index);
}

static void add_space(void *context, const struct file_info *info)
{
    *(uint64_t *)context += info->kind == FILE_SEGMENT ? info->allocated : 0;
}

uint64_t copies_space(const struct sim_node *node)
{
    uint64_t size = 0;

    files_list(node->machine, node->data, add_space, &size);
    return size;
}
