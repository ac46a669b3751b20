/* Writing the journal. journal_impl.h describes its format. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/random.h"
#include "common/thread/lock_guard.h"

#include "client/ledger/journal_impl.h"
#include "client/ledger/ledger_changes.h"
#include "client/ledger/ledger_impl.h"

constexpr size_t SEGMENT_SIZE = (size_t)4 << 20;

constexpr size_t STRIPE_ALIGNMENT = 64; /* as that of a struct buf */

/* More than the largest deferred op. */
constexpr size_t PROMISE_ROOM = (size_t)128 << 10;

constexpr size_t CROWDED_SIZE = SPOOL_SIZE_MAX / 2;

/* A free file is kept this long for its reuse. */
constexpr int UNUSED_MS = 3000;

/* Writing less than this costs a sync little more than ledger_shrink_journal().
 */
constexpr size_t SHRINK_SIZE_MIN = (size_t)32 << 20;

/* The worker's period while records arrive, and a while after that. */
constexpr int BUSY_TICK_MS = 100;
constexpr int IDLE_TICK_MS = 1000;

static bool is_complete(const struct journal *journal)
{
    return journal->state == JOURNAL_OPEN &&
           journal->settled >= journal->gap_end;
}

/* ----------------------------------------------------------------- settling */

/* Write the number of settled changes to the disk, if that frees files or ends
 * a gap. The sync of one small file does not write the others. */
static void settle(struct journal *journal)
{
    uint64_t settled = ledger_settled(journal->ledger);
    struct journal_dir *dir = &journal->dir;

    /* The client drops its unsaved changes once the journal has ended. */
    if (journal->state != JOURNAL_OPEN || settled <= journal->settled ||
        (!spool_awaits(journal->spool, settled) &&
         (is_complete(journal) || settled < journal->gap_end))) {
        return;
    }
    LOCK_GUARD(&journal->dir_lock);
    dir->settled = MAX(dir->settled, settled);
    dir->has_gap = dir->settled < journal->gap_end;
    if (journal_dir_store(dir, true) == 0) {
        journal->settled = dir->settled;
        spool_set_settled(journal->spool, dir->settled);
    }
}

/* At the bound, the caller waits for the local disk. */
static int take_file(struct journal *journal,
                     enum spool_kind kind,
                     size_t size,
                     struct spool_file **ret_file)
{
    int rc = spool_take(journal->spool, kind, size, ret_file);

    if (rc == -EDQUOT) {
        settle(journal);
        rc = spool_take(journal->spool, kind, size, ret_file);
    }
    worker_wake_in(&journal->worker, BUSY_TICK_MS);
    return rc;
}

/* ----------------------------------------------------------------- segments */

static void close_segment_locked(struct journal *journal)
{
    if (journal->segment != nullptr) {
        spool_hold(journal->segment, journal->floor - 1);
        spool_release(journal->segment);
        spool_release(journal->segment);
        journal->segment = nullptr;
    }
}

static void write_entry_locked(struct journal *journal,
                               struct journal_entry entry,
                               const uint8_t *value,
                               uint32_t checksum)
{
    uint8_t *at = journal->segment->bytes + journal->end;

    entry.version = journal->ledger->version;
    entry.checksum =
        journal_entry_checksum(&entry, journal->sequence, checksum);
    journal->end += journal_entry_size(entry.size);
    assert(journal->end <= journal->segment->size);
    if (entry.size > 0) {
        memcpy(at + sizeof entry, value, entry.size);
    }
    memcpy(at, &entry, sizeof entry);
    journal->floor = MAX(journal->floor, entry.version + 1);
}

static void log_error_locked(struct journal *journal, int rc)
{
    if (rc != 0 && rc != journal->logged_error) {
        log_warn("the journal cannot grow, so each change is committed before "
                 "its call or close returns path=%s error=\"%s\"",
                 journal->dir.about->path,
                 rc == -EDQUOT ? "it has reached its bound" : err_text(rc));
    }
    journal->logged_error = rc;
}

static int open_segment_locked(struct journal *journal)
{
    struct segment_header header = { .sequence = journal->sequence + 1,
                                     .floor =
                                         MAX(journal->floor, journal->gap_end),
                                     .previous_size = journal->end };
    struct spool_file *file;
    int rc = take_file(journal, SPOOL_LOG, SEGMENT_SIZE, &file);

    log_error_locked(journal, rc);
    if (rc != 0) {
        return rc;
    }
    close_segment_locked(journal);
    header.checksum = journal_header_checksum(journal->dir.about->id, &header);
    memcpy(file->bytes, &header, sizeof header);
    journal->segment = file;
    journal->sequence = header.sequence;
    journal->end = sizeof header;
    write_entry_locked(
        journal,
        (struct journal_entry){ .size = (uint32_t)journal->session_size,
                                .table = LEDGER_SESSION },
        journal->session,
        checksum_crc32c(journal->session, journal->session_size));
    return 0;
}

static bool has_room_locked(const struct journal *journal, size_t size)
{
    return journal->segment != nullptr &&
           journal->segment->size - journal->end >= size;
}

static bool make_room_locked(struct journal *journal, size_t size)
{
    return has_room_locked(journal, size) ||
           (journal->state == JOURNAL_OPEN &&
            open_segment_locked(journal) == 0 &&
            has_room_locked(journal, size));
}

/* A successor must not continue the chain, so `control` notes the gap. */
static void leave_gap_locked(struct journal *journal)
{
    close_segment_locked(journal);
    journal->end = 0;
    journal->gap_end = journal->ledger->version + 1;
    LOCK_GUARD(&journal->dir_lock);
    if (journal->state == JOURNAL_OPEN && !journal->dir.has_gap) {
        journal->dir.has_gap = true;
        if (journal_dir_store(&journal->dir, false) != 0) {
            log_debug("cannot note the gap in the journal");
        }
        worker_wake(&journal->worker);
    }
}

/* ------------------------------------------------------------------ records */

static bool has_changes(enum ledger_table table)
{
    return table == LEDGER_OPS || table == LEDGER_FILES ||
           table == LEDGER_PIECES;
}

static void append_locked(struct journal *journal,
                          struct journal_entry entry,
                          const uint8_t *value,
                          uint32_t checksum)
{
    if (make_room_locked(journal, journal_entry_size(entry.size))) {
        write_entry_locked(journal, entry, value, checksum);
    } else if (journal->state != JOURNAL_ENDED) {
        leave_gap_locked(journal);
    }
}

static void append(struct journal *journal,
                   struct journal_entry entry,
                   const uint8_t *value,
                   uint32_t checksum)
{
    LOCK_GUARD(&journal->lock);
    journal->n_entries++;
    append_locked(journal, entry, value, checksum);
}

static bool has_unsettled_locked(const struct journal *journal)
{
    return ledger_settled(journal->ledger) <
           MAX(journal->floor, journal->gap_end);
}

static struct journal_entry entry_of(struct ledger_key key, size_t size)
{
    return (struct journal_entry){ .size = (uint32_t)size,
                                   .table = key.table,
                                   .major = key.major,
                                   .minor = key.minor };
}

/* The session alone is no reason to begin a segment. */
static void put_session(struct journal *journal,
                        ProtobufCBinaryData value,
                        uint32_t checksum)
{
    LOCK_GUARD(&journal->lock);
    uint8_t *copy = realloc(journal->session, value.len + 1);

    if (copy == nullptr) {
        ledger_out_of_memory();
    }
    journal->session = memcpy(copy, value.data, value.len);
    journal->session_size = value.len;
    if (journal->segment != nullptr || has_unsettled_locked(journal)) {
        append_locked(journal,
                      entry_of(LEDGER_KEY(LEDGER_SESSION, 0, 0), value.len),
                      value.data, checksum);
    }
}

static void put_secret(struct journal *journal,
                       const struct ledger_record *record)
{
    size_t size = record->encrypted != nullptr
                      ? protobuf_c_message_get_packed_size(record->encrypted)
                      : 0;
    uint8_t *bytes = size > 0 ? malloc(size) : nullptr;

    if (bytes == nullptr) {
        LOCK_GUARD(&journal->lock);
        leave_gap_locked(journal);
        return;
    }
    (void)protobuf_c_message_pack(record->encrypted, bytes);
    append(journal, entry_of(record->key, size), bytes,
           checksum_crc32c(bytes, size));
    free(bytes);
}

void journal_put(struct journal *journal,
                 const struct ledger_record *record,
                 ProtobufCBinaryData value,
                 uint32_t checksum)
{
    assert(!record->is_secret || record->file == nullptr); /* J3 */
    if (journal == nullptr || journal->state == JOURNAL_ENDED) {
        return;
    }
    if (record->key.table == LEDGER_SESSION) {
        put_session(journal, value, checksum);
    } else if (record->is_secret) {
        put_secret(journal, record);
    } else if (has_changes(record->key.table)) {
        append(journal, entry_of(record->key, value.len), value.data, checksum);
    }
}

void journal_erase(struct journal *journal, struct ledger_key first, uint64_t n)
{
    struct journal_entry entry = entry_of(first, 0);

    assert(n > 0);
    entry.n_erased = n;
    if (journal != nullptr && has_changes(first.table)) {
        append(journal, entry, nullptr, 0);
    }
}

bool ledger_may_promise(struct ledger *ledger)
{
    struct journal *journal = ledger != nullptr ? ledger->journal : nullptr;

    if (journal == nullptr) {
        return true;
    }
    LOCK_GUARD(&journal->lock);
    return is_complete(journal) && make_room_locked(journal, PROMISE_ROOM);
}

bool ledger_is_crowded(const struct ledger *ledger)
{
    const struct journal *journal =
        ledger != nullptr ? ledger->journal : nullptr;

    return journal != nullptr && is_complete(journal) &&
           spool_busy_size(journal->spool) > CROWDED_SIZE;
}

uint64_t ledger_journal_activity(const struct ledger *ledger)
{
    return ledger->journal != nullptr ? ledger->journal->n_entries : 0;
}

/* ------------------------------------------------------------------ stripes */

static void close_shared_locked(struct journal *journal)
{
    spool_release(journal->shared);
    journal->shared = nullptr;
}

/* Creating a file costs as much as filling 200 KiB, and files of one size can
 * be reused for any stripes. */
static uint8_t *take_shared(struct journal *journal, size_t size)
{
    LOCK_GUARD(&journal->lock);
    uint8_t *bytes;

    if (journal->shared == nullptr ||
        journal->shared_end + size > SPOOL_SHARED_SIZE) {
        close_shared_locked(journal);
        journal->shared_end = 0;
        if (take_file(journal, SPOOL_DATA, SPOOL_SHARED_SIZE,
                      &journal->shared) != 0) {
            assert(journal->shared == nullptr);
            return nullptr;
        }
    }
    spool_hold(journal->shared, 0);
    bytes = journal->shared->bytes + journal->shared_end;
    journal->shared_end += roundup(size, STRIPE_ALIGNMENT);
    return bytes;
}

uint8_t *ledger_take_stripe(struct ledger *ledger, size_t size)
{
    struct journal *journal = ledger != nullptr ? ledger->journal : nullptr;
    struct spool_file *file;

    if (journal == nullptr || journal->state != JOURNAL_OPEN) {
        return nullptr;
    }
    if (size <= SPOOL_SHARED_SIZE / 2) {
        return take_shared(journal, size);
    }
    return take_file(journal, SPOOL_DATA, size, &file) == 0 ? file->bytes
                                                            : nullptr;
}

struct spool_file *ledger_find_stripe(struct ledger *ledger,
                                      const uint8_t *bytes)
{
    struct spool *spool = ledger != nullptr && ledger->journal != nullptr
                              ? ledger->journal->spool
                              : nullptr;

    return spool != nullptr ? spool_find(spool, bytes) : nullptr;
}

void ledger_release_stripe(struct ledger *ledger, const uint8_t *bytes)
{
    struct spool_file *file = ledger_find_stripe(ledger, bytes);

    assert(file != nullptr && file->kind == SPOOL_DATA);
    spool_release(file);
}

Gabion__SavedPlace ledger_place_of(const struct spool_file *file,
                                   const uint8_t *bytes,
                                   size_t length)
{
    Gabion__SavedPlace place = GABION__SAVED_PLACE__INIT;

    assert(bytes >= file->bytes && bytes + length <= file->bytes + file->size);
    place.file = file->number;
    place.offset = (uint32_t)(bytes - file->bytes);
    place.length = (uint32_t)length;
    place.checksum = checksum_crc32c(bytes, length);
    return place;
}

/* --------------------------------------------------------------------- life */

/* Release the files that have no use, so that an idle mount has none. */
static void retire_files(struct journal *journal, bool is_idle)
{
    uint64_t settled = ledger_settled(journal->ledger);

    LOCK_GUARD(&journal->lock);
    if (journal->segment != nullptr &&
        (spool_is_old(journal->segment) ||
         (is_idle && settled >= journal->floor))) {
        close_segment_locked(journal);
    }
    /* During an outage, each isolated write would keep a file of its own. */
    if (journal->shared != nullptr && settled >= journal->floor &&
        (is_idle || spool_is_old(journal->shared))) {
        close_shared_locked(journal);
    }
}

void ledger_shrink_journal(struct ledger *ledger)
{
    struct journal *journal = ledger != nullptr ? ledger->journal : nullptr;

    if (journal != nullptr && journal->state == JOURNAL_OPEN &&
        spool_size(journal->spool) >= SHRINK_SIZE_MIN) {
        settle(journal);
        (void)spool_trim(journal->spool, 0);
    }
}

/* A worker_step. */
static int64_t tidy(void *context)
{
    struct journal *journal = context;
    uint64_t n_entries = journal->n_entries;
    int64_t now_ms = clock_mono_ms();
    bool is_idle;

    if (n_entries != journal->n_entries_seen) {
        journal->n_entries_seen = n_entries;
        journal->active_ms = now_ms;
    }
    is_idle = now_ms - journal->active_ms >= IDLE_TICK_MS;
    retire_files(journal, is_idle);
    settle(journal);
    if (!spool_trim(journal->spool, UNUSED_MS) && is_complete(journal)) {
        return WORKER_NO_TIMER;
    }
    return is_idle ? IDLE_TICK_MS : BUSY_TICK_MS;
}

struct journal *journal_of(struct ledger *ledger)
{
    struct journal *journal = ledger->journal;

    if (journal != nullptr) {
        return journal;
    }
    journal = calloc(1, sizeof *journal);
    if (journal == nullptr) {
        ledger_out_of_memory();
    }
    journal->ledger = ledger;
    journal->dir = (struct journal_dir){ .fd = -1, .control = -1 };
    (void)pthread_mutex_init(&journal->lock, nullptr);
    (void)pthread_mutex_init(&journal->dir_lock, nullptr);
    ledger->journal = journal;
    return journal;
}

void ledger_require_journal(struct ledger *ledger)
{
    (void)journal_of(ledger);
}

int journal_adopt(struct journal *journal, struct journal_dir *dir)
{
    struct spool *spool = nullptr;
    int rc = spool_new(dir->fd, journal->ledger->version, &spool);

    assert(journal->spool == nullptr);
    if (rc != 0) {
        journal_dir_close(dir);
        return rc;
    }
    journal->dir = *dir;
    journal->spool = spool;
    ledger_set_journal_id(journal->ledger, dir->about->id);
    return 0;
}

int journal_start(struct journal *journal)
{
    LOCK_GUARD(&journal->lock);
    assert(journal->state == JOURNAL_ABSENT);
    journal->dir.has_gap = journal->dir.settled < journal->gap_end;

    int rc = journal_dir_store(&journal->dir, false);

    journal->state = JOURNAL_OPEN;
    rc = rc != 0 ? rc
                 : worker_start(&journal->worker, "journal", tidy, journal, 0);
    if (rc != 0) {
        journal->state = JOURNAL_ENDED;
    }
    return rc;
}

int ledger_begin_journal(struct ledger *ledger,
                         const char *folder,
                         Gabion__SavedJournal *about)
{
    struct journal *journal = ledger->journal;
    struct journal_dir dir;
    int rc;

    assert(journal != nullptr && journal->spool == nullptr);
    about->id = random_id() | 1;
    rc = journal_dir_create(folder, about, &dir);
    rc = rc != 0 ? rc : journal_adopt(journal, &dir);
    if (rc != 0) {
        return rc;
    }
    ledger_put(ledger, LEDGER_KEY(LEDGER_JOURNAL, 0, 0),
               &journal->dir.about->base);
    return journal_start(journal);
}

const Gabion__SavedJournal *ledger_journal_about(const struct ledger *ledger)
{
    return ledger != nullptr && ledger->journal != nullptr &&
                   ledger->journal->spool != nullptr
               ? ledger->journal->dir.about
               : nullptr;
}

int ledger_journal_lock(const struct ledger *ledger)
{
    return ledger_journal_about(ledger) != nullptr
               ? ledger->journal->dir.control
               : -1;
}

/* One call also covers the new names in all directories above. */
static int sync_files(const struct journal *journal)
{
    return syncfs(journal->dir.fd) == 0 ? 0 : -errno;
}

int ledger_sync_journal(struct ledger *ledger)
{
    const struct journal *journal =
        ledger != nullptr ? ledger->journal : nullptr;

    return journal != nullptr && is_complete(journal) ? sync_files(journal)
                                                      : -ENODATA;
}

bool ledger_journal_has_changes(struct ledger *ledger)
{
    struct journal *journal = ledger->journal;

    if (journal == nullptr) {
        return false;
    }
    LOCK_GUARD(&journal->lock);
    return journal->is_left ||
           (is_complete(journal) && has_unsettled_locked(journal));
}

bool ledger_end_journal(struct ledger *ledger)
{
    struct journal *journal = ledger != nullptr ? ledger->journal : nullptr;

    if (journal == nullptr) {
        return false;
    }
    LOCK_GUARD(&journal->lock);
    if (journal->state == JOURNAL_OPEN) {
        bool has_all = is_complete(journal);

        journal->state = JOURNAL_ENDED;
        worker_request_stop(&journal->worker);
        if (has_unsettled_locked(journal)) {
            journal->is_left = sync_files(journal) == 0 && has_all;
        } else {
            journal_dir_remove(journal->dir.about->path);
        }
        close_segment_locked(journal);
        close_shared_locked(journal);
    }
    return journal->is_left;
}

void journal_free(struct journal *journal)
{
    if (journal == nullptr) {
        return;
    }
    worker_stop(&journal->worker);
    spool_free(journal->spool);
    journal_dir_close(&journal->dir);
    (void)pthread_mutex_destroy(&journal->lock);
    (void)pthread_mutex_destroy(&journal->dir_lock);
    free(journal->session);
    free(journal);
}
