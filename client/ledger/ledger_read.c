/* Verifying and reading the ledger of a dead process, which may have written
 * anywhere in it. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/sorted.h"
#include "common/thread/lock_guard.h"

#include "client/ledger/journal_impl.h"
#include "client/ledger/ledger_impl.h"

/* ---------------------------------------------------------------- verifying */

/* Returns whether the word is intact. */
static bool decode(const struct ledger *ledger,
                   const ledger_word *word,
                   uint64_t *ret_value)
{
    *ret_value = *word >> LEDGER_CHECK_BITS;
    return *word == ledger_encode(ledger, word, *ret_value);
}

static bool is_intact(const struct slot_entry *entry)
{
    return entry->label.size <= entry->buffer.capacity &&
           entry->slot->checksum ==
               checksum_extend_crc32c(
                   checksum_crc32c(entry->buffer.bytes, entry->label.size),
                   &entry->label, sizeof entry->label);
}

/* Finish or undo the put that the crash has interrupted. */
static void add_live(struct ledger *ledger,
                     struct slot_entry *entry,
                     uint64_t unfinished)
{
    const struct slot_entry *other;

    entry->state = SLOT_LIVE;
    entry->label = entry->slot->label;
    other = ledger_find_locked(ledger, &entry->label);
    if (!is_intact(entry)) {
        ledger->damage = "a record has a wrong checksum";
        free(entry);
    } else if ((entry->label.version & LEDGER_VALUE_MAX) == unfinished ||
               (other != nullptr &&
                other->label.version > entry->label.version)) {
        ledger_free_locked(ledger, entry);
    } else {
        ledger->version = MAX(ledger->version, entry->label.version);
        ledger_index_locked(ledger, entry);
    }
}

/* Returns the distance to the next position that may have a slot. */
static size_t add_slot(struct ledger *ledger,
                       size_t position,
                       uint64_t unfinished)
{
    const struct slot *slot = (void *)((uint8_t *)ledger->header + position);
    struct slot_entry *entry;
    uint64_t value;

    if (!decode(ledger, &slot->state, &value) ||
        value >> 8 >= LEDGER_N_CLASSES ||
        ledger_class_size((unsigned)value >> 8) > ledger->end - position) {
        ledger->damage = "the header of a record is invalid";
        return LEDGER_ALIGNMENT;
    }
    entry = ledger_new_entry(ledger, position, (unsigned)value >> 8);
    if ((value & UINT8_MAX) == SLOT_FREE) {
        ledger_free_locked(ledger, entry);
    } else if ((value & UINT8_MAX) == SLOT_BUFFER) {
        entry->state = SLOT_BUFFER;
        SLIST_INSERT_HEAD(&ledger->inherited, entry, next);
    } else {
        add_live(ledger, entry, unfinished);
    }
    return ledger_class_size((unsigned)value >> 8);
}

/* How much is searched for intact records if the header is not. */
constexpr size_t SEARCH_SIZE_MAX = (size_t)256 << 20;

static void verify(struct ledger *ledger)
{
    const struct ledger_header *header = ledger->header;
    uint64_t version = LEDGER_VALUE_MAX;
    uint64_t end = 0;
    uint64_t unused;

    if (ledger->file_size < sizeof *header || header->magic != LEDGER_MAGIC ||
        !decode(ledger, &header->end, &end) || end > ledger->file_size ||
        !decode(ledger, &header->version, &version) ||
        !decode(ledger, &header->n_faults, &unused)) {
        ledger->damage = "its header is invalid";
        end = MIN(ledger->file_size, SEARCH_SIZE_MAX);
    }
    ledger->end = end;
    for (size_t at = sizeof *header; at + sizeof(struct slot) <= end;) {
        at += add_slot(ledger, at, (version + 1) & LEDGER_VALUE_MAX);
    }
    /* The latest records may have been erased. */
    ledger->version += (version - ledger->version) & LEDGER_VALUE_MAX;
}

int ledger_open(int fd, struct ledger **ret_ledger)
{
    struct ledger *ledger;
    int rc = ledger_map(fd, &ledger);

    if (rc != 0) {
        return rc;
    }
    verify(ledger);
    ledger->changes.is_loading = true;
    rc = ledger->damage == nullptr ? journal_resume(ledger) : 0;
    if (rc != 0) {
        ledger_close(ledger);
        return rc;
    }
    *ret_ledger = ledger;
    return 0;
}

const char *ledger_damage(const struct ledger *ledger)
{
    return ledger->damage;
}

unsigned ledger_n_faults(const struct ledger *ledger)
{
    return (unsigned)(ledger->header->n_faults >> LEDGER_CHECK_BITS);
}

/* ------------------------------------------------------------------ reading */

struct ledger_buffer *ledger_inherit_buffer(struct ledger *ledger)
{
    LOCK_GUARD(&ledger->lock);
    struct slot_entry *entry = SLIST_FIRST(&ledger->inherited);

    if (entry == nullptr) {
        return nullptr;
    }
    SLIST_REMOVE_HEAD(&ledger->inherited, next);
    return &entry->buffer;
}

DEFINE_ORDER(by_label,
             struct slot_entry *,
             entry,
             (*entry)->label.table,
             (*entry)->label.major,
             (*entry)->label.minor);

/* Data in the record is its last field. */
Gabion__SavedPiece *ledger_read_piece(const struct slot_entry *entry,
                                      struct arena *arena)
{
    uint8_t *bytes = entry->buffer.bytes;
    size_t size = entry->label.size;
    struct arena scratch = { 0 };
    const Gabion__SavedPiece *copy =
        arena_unpack(&scratch, &gabion__saved_piece__descriptor, bytes, size);
    Gabion__SavedPiece *piece = nullptr;

    if (copy != nullptr && copy->base.n_unknown_fields == 0 &&
        copy->stream == 0 &&
        (copy->data.len == 0 || copy->preallocated_end == 0)) {
        piece = SAVED_NEW(arena, saved_piece);
        *piece = *copy;
        piece->data.data = bytes + size - copy->data.len;
        piece->place = nullptr;
        if (copy->place != nullptr && entry->file != nullptr) {
            piece->data.data = entry->file->bytes + copy->place->offset;
            piece->data.len = copy->place->length;
        }
    }
    arena_close(&scratch);
    return piece;
}

/* Set element `index` of an array of the field's type. Returns whether the
 * record is valid. */
static bool read_value(const struct slot_entry *entry,
                       const ProtobufCFieldDescriptor *field,
                       struct arena *arena,
                       void *values,
                       size_t index)
{
    uint8_t *bytes = entry->buffer.bytes;
    size_t size = entry->label.size;

    switch (field->type) {
    case PROTOBUF_C_TYPE_FIXED64:
        ((uint64_t *)values)[index] = entry->label.major;
        return true;
    case PROTOBUF_C_TYPE_BYTES:
        ((ProtobufCBinaryData *)values)[index] =
            (ProtobufCBinaryData){ size, bytes };
        return true;
    case PROTOBUF_C_TYPE_MESSAGE:
        ((void **)values)[index] =
            field->id == LEDGER_PIECES
                ? ledger_read_piece(entry, arena)
                : arena_unpack(arena, field->descriptor, bytes, size);
        return ((void **)values)[index] != nullptr;
    default:
        return false;
    }
}

/* Fill the field of `n` records of one table. Returns whether they are valid.
 */
static bool read_table(struct slot_entry *const *entries,
                       size_t n,
                       struct arena *arena,
                       Gabion__SavedMount *saved)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(saved->base.descriptor,
                                                entries[0]->label.table);
    uint8_t *base = (uint8_t *)saved;
    size_t n_valid = 0;
    void *values;

    if (field == nullptr || field->label != PROTOBUF_C_LABEL_REPEATED) {
        return field != nullptr &&
               read_value(entries[0], field, arena, base + field->offset, 0);
    }
    /* The largest type. That leaves room for SAVED_ADD() to add pointers. */
    values = ARENA_NEW(arena, ProtobufCBinaryData, n);
    for (size_t i = 0; i < n; i++) {
        n_valid += read_value(entries[i], field, arena, values, n_valid);
    }
    memcpy(base + field->offset, &values, sizeof values);
    memcpy(base + field->quantifier_offset, &n_valid, sizeof n_valid);
    return n_valid == n;
}

Gabion__SavedMount *ledger_read(struct ledger *ledger, struct arena *arena)
{
    Gabion__SavedMount *saved = SAVED_NEW(arena, saved_mount);
    LOCK_GUARD(&ledger->lock);
    struct slot_entry **entries;
    size_t n_live = 0;
    size_t n = 0;

    for (size_t i = 0; i < LEDGER_N_INDEXES; i++) {
        n_live += ledger->live[i].n_entries;
    }
    entries = ARENA_NEW(arena, struct slot_entry *, n_live);
    for (size_t i = 0; i < LEDGER_N_INDEXES; i++) {
        HASH_TABLE_FOR_EACH (link, &ledger->live[i]) {
            entries[n++] = HASH_ENTRY(link, struct slot_entry, link);
        }
    }
    SORT(entries, n, by_label);
    for (size_t first = 0, end = 0; first < n; first = end) {
        while (end < n &&
               entries[end]->label.table == entries[first]->label.table) {
            end++;
        }
        if (!read_table(entries + first, end - first, arena, saved)) {
            ledger->damage = "a record has an unknown format";
        }
    }
    return saved;
}
