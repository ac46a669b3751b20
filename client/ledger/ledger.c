/* Writing the ledger. ledger_impl.h describes its format. */
#include "client/ledger/ledger.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/log.h"
#include "common/thread/lock_guard.h"

#include "client/ledger/journal_impl.h"
#include "client/ledger/ledger_impl.h"

/* The file grows in steps of this size. It is sparse. */
constexpr size_t GROWTH = (size_t)1 << 20;

constexpr unsigned BUFFER_ZEROS = 64;

constexpr unsigned PAGE_SIZE_MIN = 4096;

/* While free slots have more memory, the ledger takes none without returning as
 * much. Otherwise each size class would keep its own peak. */
constexpr size_t SPARE_SIZE_MAX = (size_t)64 << 20;

/* The mapping takes this fraction of an address space that has a limit. */
constexpr unsigned ADDRESS_PART = 4;

[[noreturn]] void ledger_out_of_memory(void)
{
    log_error("out of shared memory for the state that survives a crash");
    abort();
}

/* The compiler must keep all other stores on their side of this one. */
static void store(struct ledger *ledger, ledger_word *word, uint64_t value)
{
    atomic_store_explicit(word, ledger_encode(ledger, word, value),
                          memory_order_release);
    atomic_signal_fence(memory_order_seq_cst);
}

/* -------------------------------------------------------------------- slots */

static const struct state_machine machine = {
    "ledger_slot",
    {
        [0] = { "new", STATE_BIT(SLOT_FREE) },
        [SLOT_FREE] = { "free", STATE_BIT(SLOT_BUFFER) | STATE_BIT(SLOT_LIVE) },
        [SLOT_BUFFER] = { "buffer",
                          STATE_BIT(SLOT_FREE) | STATE_BIT(SLOT_LIVE) },
        [SLOT_LIVE] = { "live", STATE_BIT(SLOT_FREE) },
    },
};

static void set_state(struct ledger *ledger,
                      struct slot_entry *entry,
                      enum slot_state state)
{
    state_move(&machine, &entry->state, state);
    store(ledger, &entry->slot->state, entry->size_class << 8 | state);
}

struct slot_entry *ledger_new_entry(struct ledger *ledger,
                                    size_t position,
                                    unsigned size_class)
{
    struct slot_entry *entry = calloc(1, sizeof *entry);

    if (entry == nullptr) {
        ledger_out_of_memory();
    }
    entry->slot = (void *)((uint8_t *)ledger->header + position);
    entry->size_class = size_class;
    entry->buffer.bytes = entry->slot->bytes;
    entry->buffer.capacity =
        ledger_class_size(size_class) - sizeof(struct slot);
    return entry;
}

static struct slot_entry *add_slot_locked(struct ledger *ledger,
                                          unsigned size_class)
{
    struct slot_entry *entry =
        ledger_new_entry(ledger, ledger->end, size_class);

    ledger->end += ledger_class_size(size_class);
    if (ledger->end > ledger->file_size) {
        ledger->file_size = roundup(ledger->end, GROWTH);
        if (ledger->file_size > ledger->capacity ||
            ftruncate(ledger->fd, (off_t)ledger->file_size) != 0) {
            ledger_out_of_memory();
        }
    }
    set_state(ledger, entry, SLOT_FREE);
    store(ledger, &ledger->header->end, ledger->end);
    return entry;
}

static unsigned class_for(size_t size)
{
    size_t needed = sizeof(struct slot) + size;
    unsigned size_class = 0;

    while (ledger_class_size(size_class + 4) < needed) {
        size_class += 4;
    }
    while (ledger_class_size(size_class) < needed) {
        size_class++;
    }
    assert(size_class < LEDGER_N_CLASSES);
    return size_class;
}

static size_t spare_size_of(unsigned size_class)
{
    size_t size = ledger_class_size(size_class);

    return size > PAGE_SIZE_MIN && size > (size_t)getpagesize() ? size : 0;
}

/* Return the pages of the first free slot of the class. */
static void trim_slot_locked(struct ledger *ledger, unsigned size_class)
{
    struct slot_entry *entry = SLIST_FIRST(&ledger->free[size_class]);
    size_t page_size = (size_t)getpagesize();
    size_t skipped = -(uintptr_t)entry->buffer.bytes % page_size;
    size_t n_pages = (entry->buffer.capacity - skipped) / page_size;

    assert(entry->state == SLOT_FREE);
    assert(ledger->spare_size >= spare_size_of(size_class));
    (void)madvise(entry->buffer.bytes + skipped, n_pages * page_size,
                  MADV_REMOVE);
    entry->n_mapped = 0;
    ledger->spare_size -= spare_size_of(size_class);
    SLIST_REMOVE_HEAD(&ledger->free[size_class], next);
    SLIST_INSERT_HEAD(&ledger->trimmed[size_class], entry, next);
}

/* The buffers for requests are large and in constant use, so they come last. */
static void trim_locked(struct ledger *ledger, size_t kept_size)
{
    unsigned size_class = class_for((size_t)getpagesize());

    while (ledger->spare_size > kept_size) {
        assert(size_class < LEDGER_N_CLASSES);
        if (SLIST_EMPTY(&ledger->free[size_class])) {
            size_class++;
        } else {
            trim_slot_locked(ledger, size_class);
        }
    }
}

/* The slot stays free in the shared memory. */
static struct slot_entry *take_slot(struct ledger *ledger, size_t size)
{
    unsigned size_class = class_for(size);
    size_t spare_size = spare_size_of(size_class);
    LOCK_GUARD(&ledger->lock);
    struct slot_entry *entry = SLIST_FIRST(&ledger->free[size_class]);

    assert(ledger->damage == nullptr);
    if (entry != nullptr) {
        assert(ledger->spare_size >= spare_size);
        SLIST_REMOVE_HEAD(&ledger->free[size_class], next);
        ledger->spare_size -= spare_size;
        return entry;
    }
    if (ledger->spare_size > ledger->spare_size_max + spare_size) {
        trim_locked(ledger, ledger->spare_size - spare_size);
    }
    entry = SLIST_FIRST(&ledger->trimmed[size_class]);
    if (entry == nullptr) {
        return add_slot_locked(ledger, size_class);
    }
    SLIST_REMOVE_HEAD(&ledger->trimmed[size_class], next);
    return entry;
}

/* One system call costs less than a fault for each page. Linux before 5.14
 * lacks it. */
static void map_pages(struct slot_entry *entry, size_t size)
{
    uint8_t *bytes = entry->buffer.bytes;

    if (size > entry->n_mapped && size > PAGE_SIZE_MIN) {
        size_t before = (uintptr_t)bytes % (size_t)getpagesize();

        if (madvise(bytes - before, before + size, MADV_POPULATE_WRITE) != 0) {
            memset(bytes, 0, size);
        }
        entry->n_mapped = size;
    }
}

static void reuse_if_free_locked(struct ledger *ledger,
                                 struct slot_entry *entry)
{
    if (entry->state == SLOT_FREE && entry->n_lent == 0) {
        spool_release(entry->file);
        entry->file = nullptr;
        SLIST_INSERT_HEAD(&ledger->free[entry->size_class], entry, next);
        ledger->spare_size += spare_size_of(entry->size_class);
    }
}

void ledger_free_locked(struct ledger *ledger, struct slot_entry *entry)
{
    set_state(ledger, entry, SLOT_FREE);
    reuse_if_free_locked(ledger, entry);
}

void ledger_limit_spare(struct ledger *ledger, size_t size)
{
    if (ledger != nullptr) {
        ledger->spare_size_max = MIN(size, SPARE_SIZE_MAX);
    }
}

void ledger_trim(struct ledger *ledger)
{
    if (ledger != nullptr) {
        LOCK_GUARD(&ledger->lock);
        trim_locked(ledger, 0);
    }
}

/* ------------------------------------------------------------------ records */

static struct slot_label label_of(struct ledger_key key, size_t size)
{
    return (struct slot_label){ .major = key.major,
                                .minor = key.minor,
                                .table = key.table,
                                .size = (uint32_t)size };
}

static size_t index_of(const struct slot_label *label)
{
    return label->table % LEDGER_N_INDEXES;
}

static uint64_t hash_of(const struct slot_label *label)
{
    return hash_u64(label->major) + label->minor;
}

struct slot_entry *ledger_find_locked(const struct ledger *ledger,
                                      const struct slot_label *label)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &ledger->live[index_of(label)],
                               hash_of(label)) {
        struct slot_entry *entry = HASH_ENTRY(link, struct slot_entry, link);

        if (entry->label.table == label->table &&
            entry->label.major == label->major &&
            entry->label.minor == label->minor) {
            return entry;
        }
    }
    return nullptr;
}

/* Returns whether there was such a record. */
static bool erase_locked(struct ledger *ledger, const struct slot_label *label)
{
    struct slot_entry *entry = ledger_find_locked(ledger, label);

    if (entry != nullptr) {
        hash_table_remove(&ledger->live[index_of(label)], &entry->link);
        ledger_free_locked(ledger, entry);
    }
    return entry != nullptr;
}

void ledger_index_locked(struct ledger *ledger, struct slot_entry *entry)
{
    assert(entry->state == SLOT_LIVE);
    (void)erase_locked(ledger, &entry->label);
    hash_table_insert(&ledger->live[index_of(&entry->label)], &entry->link,
                      hash_of(&entry->label));
}

/* `checksum` is that of the bytes. */
static void make_live_locked(struct ledger *ledger,
                             struct slot_entry *entry,
                             uint32_t checksum)
{
    entry->label.version = ledger->version;
    entry->slot->label = entry->label;
    entry->slot->checksum =
        checksum_extend_crc32c(checksum, &entry->label, sizeof entry->label);
    set_state(ledger, entry, SLOT_LIVE);
    if (entry->file != nullptr) {
        spool_hold(entry->file, entry->label.version);
    }
}

static struct slot_entry *fill_slot(struct ledger *ledger,
                                    const struct ledger_record *record)
{
    size_t size = record->message != nullptr
                      ? protobuf_c_message_get_packed_size(record->message)
                      : record->size;
    struct slot_entry *entry = take_slot(ledger, size);

    assert(entry->state == SLOT_FREE && size <= entry->buffer.capacity);
    entry->label = label_of(record->key, size);
    entry->file = record->file;
    map_pages(entry, size);
    if (record->message != nullptr) {
        (void)protobuf_c_message_pack(record->message, entry->buffer.bytes);
    } else if (size > 0) {
        memcpy(entry->buffer.bytes, record->bytes, size);
    }
    return entry;
}

/* The journal comes first. A successor completes a call whose records are in
 * the ledger, so the journal must have them too. */
void ledger_put_all(struct ledger *ledger,
                    const struct ledger_record *records,
                    size_t n)
{
    struct slot_entry *entries[LEDGER_PUT_MAX];
    uint32_t checksums[LEDGER_PUT_MAX];

    if (ledger == nullptr) {
        return;
    }
    assert(n <= LEDGER_PUT_MAX);
    for (size_t i = 0; i < n; i++) {
        entries[i] = fill_slot(ledger, &records[i]);
        checksums[i] =
            checksum_crc32c(entries[i]->buffer.bytes, entries[i]->label.size);
        journal_put(ledger->journal, &records[i],
                    (ProtobufCBinaryData){ entries[i]->label.size,
                                           entries[i]->buffer.bytes },
                    checksums[i]);
    }
    LOCK_GUARD(&ledger->lock);
    ledger->version++;
    for (size_t i = 0; i < n; i++) {
        make_live_locked(ledger, entries[i], checksums[i]);
    }
    store(ledger, &ledger->header->version, ledger->version);
    for (size_t i = 0; i < n; i++) {
        ledger_index_locked(ledger, entries[i]);
    }
}

void ledger_put(struct ledger *ledger,
                struct ledger_key key,
                const ProtobufCMessage *message)
{
    const struct ledger_record record = { .key = key, .message = message };

    ledger_put_all(ledger, &record, 1);
}

static bool erase_range(struct ledger *ledger,
                        struct slot_label label,
                        uint64_t n)
{
    bool has_erased = false;

    LOCK_GUARD(&ledger->lock);
    for (; n > 0 && ledger->live[index_of(&label)].n_entries > 0;
         n--, label.minor++) {
        has_erased |= erase_locked(ledger, &label);
    }
    return has_erased;
}

void ledger_erase_range(struct ledger *ledger,
                        struct ledger_key first,
                        uint64_t n)
{
    if (ledger != nullptr && n > 0 &&
        erase_range(ledger, label_of(first, 0), n)) {
        journal_erase(ledger->journal, first, n);
    }
}

void ledger_erase(struct ledger *ledger, struct ledger_key key)
{
    ledger_erase_range(ledger, key, 1);
}

/* buf.on_free */
static void take_back(struct buf *buf, void *context)
{
    struct slot_entry *entry = context;

    buf->data = nullptr;
    LOCK_GUARD(&entry->lender->lock);
    assert(entry->n_lent > 0);
    entry->n_lent--;
    reuse_if_free_locked(entry->lender, entry);
}

static struct slot_entry *lend(struct ledger *ledger, struct ledger_key key)
{
    const struct slot_label label = label_of(key, 0);
    LOCK_GUARD(&ledger->lock);
    struct slot_entry *entry = ledger_find_locked(ledger, &label);

    assert(entry != nullptr);
    entry->n_lent++;
    entry->lender = ledger;
    return entry;
}

struct buf *ledger_lend_piece(struct ledger *ledger,
                              struct ledger_key key,
                              uint64_t *ret_offset)
{
    struct buf *buf = buf_new(0);
    struct arena arena = { 0 };
    const Gabion__SavedPiece *piece;

    assert(key.table == LEDGER_PIECES);
    if (buf == nullptr) {
        return nullptr;
    }
    buf_free_data(buf->data);
    buf->on_free = take_back;
    buf->context = lend(ledger, key);
    piece = ledger_read_piece(buf->context, &arena);
    assert(piece != nullptr);
    buf->data = piece->data.data;
    buf->size = piece->data.len;
    *ret_offset = piece->offset;
    arena_close(&arena);
    return buf;
}

/* ------------------------------------------------------------------ buffers */

struct ledger_buffer *ledger_take_buffer(struct ledger *ledger, size_t size)
{
    struct slot_entry *entry = take_slot(ledger, size);

    map_pages(entry, size);
    memset(entry->buffer.bytes, 0, BUFFER_ZEROS);
    set_state(ledger, entry, SLOT_BUFFER);
    return &entry->buffer;
}

/* The header advances first, so that the slot is at no moment ignored. */
void ledger_seal_buffer(struct ledger *ledger,
                        struct ledger_buffer *buffer,
                        struct ledger_key key,
                        size_t size)
{
    struct slot_entry *entry = (struct slot_entry *)buffer;
    uint32_t checksum = checksum_crc32c(buffer->bytes, size);

    assert(entry->state == SLOT_BUFFER && size <= buffer->capacity);
    entry->label = label_of(key, size);
    LOCK_GUARD(&ledger->lock);
    store(ledger, &ledger->header->version, ++ledger->version);
    make_live_locked(ledger, entry, checksum);
    ledger_index_locked(ledger, entry);
}

void ledger_free_buffer(struct ledger *ledger, struct ledger_buffer *buffer)
{
    struct slot_entry *entry = (struct slot_entry *)buffer;

    assert(entry->state == SLOT_BUFFER);
    LOCK_GUARD(&ledger->lock);
    ledger_free_locked(ledger, entry);
}

/* --------------------------------------------------------------------- life */

void ledger_set_faults(struct ledger *ledger, unsigned n)
{
    store(ledger, &ledger->header->n_faults, n);
}

size_t ledger_capacity(void)
{
    struct rlimit limit;

    return getrlimit(RLIMIT_AS, &limit) == 0
               ? MIN(limit.rlim_cur / ADDRESS_PART / GROWTH * GROWTH,
                     LEDGER_SIZE_MAX)
               : LEDGER_SIZE_MAX;
}

int ledger_map(int fd, struct ledger **ret_ledger)
{
    struct ledger *ledger;
    struct stat file;

    if (fstat(fd, &file) != 0) {
        return -EBADF;
    }
    ledger = calloc(1, sizeof *ledger);
    if (ledger == nullptr) {
        return -ENOMEM;
    }
    ledger->file_size = MIN((size_t)file.st_size, LEDGER_SIZE_MAX);
    ledger->capacity = MAX(ledger_capacity(), ledger->file_size);
    ledger->header = mmap(nullptr, ledger->capacity, PROT_READ | PROT_WRITE,
                          MAP_SHARED, fd, 0);
    if (ledger->header == MAP_FAILED) {
        free(ledger);
        return -ENOMEM;
    }
    /* A core dump would fill the holes. */
    (void)madvise(ledger->header, ledger->capacity, MADV_DONTDUMP);
    ledger->fd = fd;
    ledger->spare_size_max = SPARE_SIZE_MAX;
    (void)pthread_mutex_init(&ledger->lock, nullptr);
    *ret_ledger = ledger;
    return 0;
}

int ledger_create(int fd, struct ledger **ret_ledger)
{
    struct stat file;
    int rc = fstat(fd, &file) == 0 &&
                     (file.st_size > 0 || ftruncate(fd, GROWTH) == 0)
                 ? ledger_map(fd, ret_ledger)
                 : -ENOMEM;

    if (rc == 0) {
        struct ledger *ledger = *ret_ledger;

        ledger->end = sizeof *ledger->header;
        ledger->header->magic = LEDGER_MAGIC;
        store(ledger, &ledger->header->end, ledger->end);
        store(ledger, &ledger->header->version, 0);
        ledger_set_faults(ledger, 0);
    }
    return rc;
}

static void free_entries(struct slot_list *list)
{
    while (!SLIST_EMPTY(list)) {
        struct slot_entry *entry = SLIST_FIRST(list);

        SLIST_REMOVE_HEAD(list, next);
        free(entry);
    }
}

void ledger_close(struct ledger *ledger)
{
    if (ledger == nullptr) {
        return;
    }
    journal_free(ledger->journal);
    for (size_t i = 0; i < LEDGER_N_INDEXES; i++) {
        HASH_TABLE_FOR_EACH (link, &ledger->live[i]) {
            free(HASH_ENTRY(link, struct slot_entry, link));
        }
        hash_table_close(&ledger->live[i]);
    }
    for (size_t i = 0; i < LEDGER_N_CLASSES; i++) {
        free_entries(&ledger->free[i]);
        free_entries(&ledger->trimmed[i]);
    }
    free_entries(&ledger->inherited);
    free(ledger->changes.pins);
    (void)pthread_mutex_destroy(&ledger->lock);
    (void)munmap(ledger->header, ledger->capacity);
    free(ledger);
}
