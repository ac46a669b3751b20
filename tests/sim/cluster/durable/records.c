/* A record is noted when its header is written. It is kept once the kept bytes
 * of its place pass its checksums. Only an erasure ends that, so the answer is
 * computed when it is first needed, and at the latest before the erasure.
 *
 * storaged/block/segment/record.h describes the format. */
#include "tests/sim/cluster/durable/records.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/cluster/audit/bytes.h"
#include "tests/sim/cluster/disk/pages.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned ALIGNMENT = 64;
constexpr unsigned FIXED_HEADER = 48;
constexpr unsigned SUMMED_SIZE = 4096;
constexpr unsigned RECORD_MAX = (1u << 20) + SUMMED_SIZE;
constexpr unsigned ENTRY_SIZE = 16; /* of a tombstone or a removal */
constexpr unsigned PLACE_BITS = 22;
constexpr unsigned N_BUCKETS = 16384;

/* A store keeps a tombstone for an object. */
struct stored_tombstone {
    const struct store *store;
    struct stored_tombstone *next;
};

/* It is valid until the next record is loaded. */
struct payload {
    const uint8_t *bytes; /* NULL: the record is not intact */
    size_t size;
};

typedef void reader(const struct vnode *file,
                    void *ret_bytes,
                    size_t size,
                    uint64_t offset);

static struct store *stores;
static struct stored_block *buckets[N_BUCKETS];

uint64_t promise_mark(void)
{
    static uint64_t last;

    return ++last;
}

struct store *records_store(const struct vnode *dir)
{
    struct store *store = stores;

    while (store != nullptr && store->dir != dir) {
        store = store->next;
    }
    if (store == nullptr) {
        store = sim_alloc(sizeof *store);
        *store = (struct store){ .dir = dir, .next = stores };
        stores = store;
    }
    return store;
}

static bool is_same_name(struct block_name first, struct block_name second)
{
    return memcmp(&first, &second, sizeof first) == 0;
}

struct stored_block *records_block(struct block_name name)
{
    struct stored_block **link =
        &buckets[crc32c((uint8_t *)&name, sizeof name) % N_BUCKETS];

    while (*link != nullptr && !is_same_name((*link)->name, name)) {
        link = &(*link)->next;
    }
    if (*link == nullptr) {
        *link = sim_alloc(sizeof **link);
        (*link)->name = name;
    }
    return *link;
}

/* --------------------------------------------------------------- the format */

static struct block_name name_in(const uint8_t *header)
{
    return (struct block_name){ big64(header + 16), big64(header + 24),
                                little32(header + 32), little32(header + 36) };
}

static uint32_t header_size(const uint8_t *header)
{
    return FIXED_HEADER + 4 * howmany(little32(header + 40), SUMMED_SIZE) + 4;
}

static struct payload load(const struct stored_record *record, reader *read)
{
    static uint8_t bytes[RECORD_MAX];
    size_t size = record->end - record->offset;
    size_t start;

    assert(size <= sizeof bytes);
    read(record->segment->file, bytes, FIXED_HEADER, record->offset);
    start = header_size(bytes);
    if (bytes[5] != record->type || start + little32(bytes + 40) != size ||
        !is_same_name(name_in(bytes), record->name)) {
        return (struct payload){ nullptr, 0 };
    }
    read(record->segment->file, bytes, size, record->offset);
    for (size_t at = start; at < size; at += SUMMED_SIZE) {
        if (crc32c(bytes + at, MIN(SUMMED_SIZE, size - at)) !=
            little32(bytes + FIXED_HEADER + (at - start) / SUMMED_SIZE * 4)) {
            return (struct payload){ nullptr, 0 };
        }
    }
    return (struct payload){ bytes + start, size - start };
}

/* ---------------------------------------------------------------- deletions */

static bool names_place(const uint8_t *entry,
                        const struct stored_record *record)
{
    return little64(entry + 8) ==
           (record->segment->number << PLACE_BITS) + record->offset / ALIGNMENT;
}

static void keep_tombstone(const struct store *store, const uint8_t *entry)
{
    struct stored_block *object = records_block(
        (struct block_name){ big64(entry), big64(entry + 8), 0, 0 });
    struct stored_tombstone *tombstone = sim_alloc(sizeof *tombstone);

    *tombstone = (struct stored_tombstone){ store, object->tombstones };
    object->tombstones = tombstone;
}

static void keep_removal(const struct store *store, const uint8_t *entry)
{
    const struct stored_segment *segment =
        records_segment(store, little64(entry + 8) >> PLACE_BITS);

    for (struct stored_record *r = segment != nullptr ? segment->records
                                                      : nullptr;
         r != nullptr; r = r->next_in_segment) {
        r->is_removed |= names_place(entry, r);
    }
}

static bool deletes(const struct stored_record *deletion,
                    const struct stored_record *record)
{
    struct payload list = load(deletion, pages_read);

    for (size_t at = 0; at < list.size; at += ENTRY_SIZE) {
        const uint8_t *entry = list.bytes + at;

        if (deletion->type == STORED_REMOVAL
                ? names_place(entry, record)
                : big64(entry) == record->name.session &&
                      big64(entry + 8) == record->name.serial) {
            return true;
        }
    }
    return false;
}

enum deletion record_deletion(const struct stored_record *record)
{
    struct store *store = record->segment->store;
    const struct stored_record *unkept = records_unkept(store);
    const struct stored_tombstone *tombstone =
        records_block((struct block_name){ record->name.session,
                                           record->name.serial, 0, 0 })
            ->tombstones;

    while (tombstone != nullptr && tombstone->store != store) {
        tombstone = tombstone->next;
    }
    if (tombstone != nullptr || record->is_removed) {
        return DELETION_KEPT;
    }
    for (; unkept != nullptr; unkept = unkept->next_unkept) {
        if (unkept->type != STORED_BLOCK && deletes(unkept, record)) {
            return DELETION_LOGGED;
        }
    }
    return DELETION_NONE;
}

/* -------------------------------------------------------- a record's states */

bool record_was_kept(struct stored_record *record)
{
    const struct stored_segment *segment = record->segment;
    struct payload payload;

    if (record->was_kept || record->is_erased ||
        record->end > segment->file->stored_size ||
        !kept_has_name(segment->file)) {
        return record->was_kept;
    }
    payload = load(record, kept_read);
    if (payload.bytes == nullptr) {
        return false;
    }
    record->was_kept = true;
    for (size_t at = 0; record->type != STORED_BLOCK && at < payload.size;
         at += ENTRY_SIZE) {
        if (record->type == STORED_TOMBSTONE) {
            keep_tombstone(segment->store, payload.bytes + at);
        } else {
            keep_removal(segment->store, payload.bytes + at);
        }
    }
    return true;
}

bool record_has_kept_bytes(const struct stored_record *record)
{
    return !record->is_erased &&
           record->end <= record->segment->file->stored_size &&
           load(record, kept_read).bytes != nullptr;
}

bool record_is_readable(const struct stored_record *record)
{
    return !record->is_erased && record->end <= record->segment->file->size &&
           load(record, pages_read).bytes != nullptr;
}

bool record_overlaps(const struct stored_record *record,
                     uint64_t from,
                     uint64_t end)
{
    return !record->is_erased && from < record->end && record->offset < end;
}

struct stored_record *records_unkept(struct store *store)
{
    struct stored_record **link = &store->unkept;

    while (*link != nullptr) {
        if ((*link)->is_erased || record_was_kept(*link)) {
            *link = (*link)->next_unkept;
        } else {
            link = &(*link)->next_unkept;
        }
    }
    return store->unkept;
}

/* ----------------------------------------------------------------- segments */

struct stored_segment *records_segment(const struct store *store,
                                       uint64_t number)
{
    struct stored_segment *segment = store->segments;

    while (segment != nullptr && segment->number != number) {
        segment = segment->next;
    }
    return segment;
}

static struct stored_segment *segment_of(struct vnode *file)
{
    if (file->segment == nullptr) {
        struct store *store = records_store(file->parent);

        file->segment = sim_alloc(sizeof *file->segment);
        *file->segment = (struct stored_segment){ .store = store,
                                                  .file = file,
                                                  .number = strtoull(
                                                      file->name, nullptr, 16),
                                                  .next = store->segments };
        store->segments = file->segment;
    }
    return file->segment;
}

void records_note_write(struct vnode *file,
                        const uint8_t *bytes,
                        size_t size,
                        uint64_t offset)
{
    struct stored_segment *segment = segment_of(file);
    struct stored_record *record;

    if (size < FIXED_HEADER || memcmp(bytes, "GBRC\1", 5) != 0 ||
        little32(bytes + 44) != offset / ALIGNMENT) {
        return;
    }
    record = sim_alloc(sizeof *record);
    *record = (struct stored_record){
        .type = bytes[5],
        .name = name_in(bytes),
        .segment = segment,
        .writer = thread_self(),
        .offset = (uint32_t)offset,
        .end = (uint32_t)offset + header_size(bytes) + little32(bytes + 40),
        .written = promise_mark(),
        .next_in_segment = segment->records,
        .next_unkept = segment->store->unkept,
    };
    segment->records = segment->store->unkept = record;
    if (record->type == STORED_BLOCK) {
        struct stored_block *block = records_block(record->name);

        record->next_copy = block->copies;
        block->copies = record;
    }
}

void records_note_erasure(struct stored_segment *segment,
                          uint64_t from,
                          uint64_t end)
{
    struct stored_record **link = &segment->records;

    while (*link != nullptr) {
        if (record_overlaps(*link, from, end)) {
            (void)record_was_kept(*link);
            (*link)->is_erased = true;
            *link = (*link)->next_in_segment;
        } else {
            link = &(*link)->next_in_segment;
        }
    }
}
