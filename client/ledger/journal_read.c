/* Reading a journal: for a replay, or to continue it after a crash.
 * journal_impl.h describes its format. */
#include <assert.h>
#include <errno.h>

#include "cluster/meta/ino.h"
#include "common/bounds.h"
#include "common/crypto/inline_cipher.h"
#include "common/log.h"

#include "client/ledger/journal_impl.h"
#include "client/ledger/ledger_impl.h"

/* A result: what follows has not reached the disk. */
constexpr int AT_END = 1;

struct segment {
    const struct spool_file *file; /* borrowed; NULL: there is none */
    struct segment_header header;
    size_t at; /* of the next entry */
};

/* ----------------------------------------------------------------- segments */

/* Find the segment with the highest sequence number up to `sequence_max` among
 * those whose floor is at most `floor_max`. */
static struct segment find_segment(const struct journal *journal,
                                   uint64_t sequence_max,
                                   uint64_t floor_max)
{
    struct segment found = { .at = sizeof found.header };
    const struct spool_file *file = nullptr;

    while ((file = spool_next(journal->spool, file)) != nullptr) {
        struct segment_header header;

        if (file->kind != SPOOL_LOG || file->size < sizeof header) {
            continue;
        }
        memcpy(&header, file->bytes, sizeof header);
        if (header.checksum ==
                journal_header_checksum(journal->dir.about->id, &header) &&
            header.sequence > found.header.sequence &&
            header.sequence <= sequence_max && header.floor <= floor_max) {
            found.file = file;
            found.header = header;
        }
    }
    return found;
}

/* Returns the value of the next entry, or NULL if that is not valid. */
static const uint8_t *next_entry(struct segment *segment,
                                 struct journal_entry *ret_entry)
{
    size_t left = segment->file->size - segment->at;
    const uint8_t *value;

    if (left < sizeof *ret_entry) {
        return nullptr;
    }
    value = segment->file->bytes + segment->at + sizeof *ret_entry;
    memcpy(ret_entry, value - sizeof *ret_entry, sizeof *ret_entry);
    if (journal_entry_size(ret_entry->size) > left ||
        ret_entry->checksum !=
            journal_entry_checksum(ret_entry, segment->header.sequence,
                                   checksum_crc32c(value, ret_entry->size))) {
        return nullptr;
    }
    segment->at += journal_entry_size(ret_entry->size);
    return value;
}

/* The file with these bytes, or NULL if they are missing or differ. */
static struct spool_file *find_place(const struct journal *journal,
                                     const Gabion__SavedPlace *place)
{
    struct spool_file *file = nullptr;

    do {
        file = journal->spool != nullptr ? spool_next(journal->spool, file)
                                         : nullptr;
    } while (file != nullptr && file->number != place->file);
    return file != nullptr &&
                   bounds_contain(file->size, place->offset, place->length) &&
                   checksum_crc32c(file->bytes + place->offset,
                                   place->length) == place->checksum
               ? file
               : nullptr;
}

/* ------------------------------------------------------------------- replay */

int ledger_claim_journal(struct ledger *ledger, const char *path)
{
    struct journal *journal = journal_of(ledger);
    struct journal_dir dir;
    int rc = journal_dir_open(path, &dir);

    if (rc != 0) {
        return rc;
    }
    rc = journal_dir_claim(&dir);
    if (rc != 0) {
        journal_dir_close(&dir);
        return rc;
    }
    journal->state = JOURNAL_ENDED;
    return journal_adopt(journal, &dir);
}

static int decrypt(struct key_ring *keys, const Gabion__SavedPiece *piece)
{
    const struct inline_position place = { piece->stream, piece->position };

    return inline_decrypt(keys, ino_realm(piece->ino), &place, piece->data.data,
                          piece->data.len, piece->data.data);
}

static int load_piece(struct journal *journal,
                      struct key_ring *keys,
                      struct ledger_record *record)
{
    Gabion__SavedPiece *piece =
        gabion__saved_piece__unpack(nullptr, record->size, record->bytes);
    int rc = piece != nullptr ? 0 : -ENOMEM;

    if (rc == 0 && piece->place != nullptr) {
        record->file = find_place(journal, piece->place);
        rc = record->file != nullptr ? 0 : AT_END;
    } else if (rc == 0 && piece->stream != 0) {
        rc = decrypt(keys, piece);
        piece->stream = piece->position = 0;
        record->message = &piece->base;
    }
    if (rc == 0) {
        ledger_put_all(journal->ledger, record, 1);
    }
    gabion__saved_piece__free_unpacked(piece, nullptr);
    return rc;
}

/* The bytes of a settled piece may have been overwritten. */
static int load_entry(struct journal *journal,
                      struct key_ring *keys,
                      const struct journal_entry *entry,
                      const uint8_t *value)
{
    struct ledger_record record = { .key = { (enum ledger_table)entry->table,
                                             entry->major, entry->minor },
                                    .bytes = value,
                                    .size = entry->size };

    if (entry->n_erased > 0) {
        ledger_erase_range(journal->ledger, record.key, entry->n_erased);
    } else if (entry->table != LEDGER_PIECES) {
        ledger_put_all(journal->ledger, &record, 1);
    } else if (entry->version >= journal->dir.settled) {
        return load_piece(journal, keys, &record);
    }
    return 0;
}

static int load_segment(struct journal *journal,
                        struct key_ring *keys,
                        struct segment *segment)
{
    struct journal_entry entry;
    const uint8_t *value;
    int rc = 0;

    while (rc == 0 && (value = next_entry(segment, &entry)) != nullptr) {
        rc = load_entry(journal, keys, &entry, value);
    }
    return rc;
}

int ledger_load_journal(struct ledger *ledger,
                        struct key_ring *keys,
                        uint64_t *ret_settled)
{
    struct journal *journal = ledger->journal;
    struct segment segment =
        find_segment(journal, UINT64_MAX, journal->dir.settled);
    int rc = 0;

    assert(journal->state == JOURNAL_ENDED);
    *ret_settled = journal->dir.settled;
    while (rc == 0 && segment.file != nullptr) {
        uint64_t sequence = segment.header.sequence + 1;
        struct segment next = find_segment(journal, sequence, UINT64_MAX);

        rc = load_segment(journal, keys, &segment);
        if (next.header.sequence != sequence ||
            next.header.previous_size != segment.at) {
            break;
        }
        segment = next;
    }
    return rc == AT_END ? 0 : rc;
}

/* ------------------------------------------------------------ after a crash */

/* Open the directory that the ledger names, if it names one. */
static int reopen(struct journal *journal, const struct slot_entry *record)
{
    Gabion__SavedJournal *about = gabion__saved_journal__unpack(
        nullptr, record->label.size, record->buffer.bytes);
    struct journal_dir dir;
    int rc = about != nullptr ? journal_dir_open(about->path, &dir) : -ENOMEM;

    if (rc == 0) {
        rc = dir.about->id == about->id ? journal_dir_use(&dir) : -ENOENT;
        if (rc != 0) {
            journal_dir_close(&dir);
        }
    }
    rc = rc != 0 ? rc : journal_adopt(journal, &dir);
    if (rc != 0 && about != nullptr) {
        log_warn("cannot continue the journal path=%s error=\"%s\"",
                 about->path, err_text(rc));
    }
    gabion__saved_journal__free_unpacked(about, nullptr);
    return rc;
}

/* The next segment continues after the last entry that is complete. */
static void find_end(struct journal *journal)
{
    struct segment last = find_segment(journal, UINT64_MAX, UINT64_MAX);
    struct journal_entry entry;

    while (last.file != nullptr && next_entry(&last, &entry) != nullptr) {
    }
    journal->sequence = last.header.sequence;
    journal->floor = last.file != nullptr ? journal->ledger->version + 1 : 0;
    if (!journal->dir.has_gap) {
        journal->end = last.file != nullptr ? last.at : 0;
        journal->gap_end = 0;
    }
}

static int find_bytes(struct journal *journal, struct slot_entry *entry)
{
    Gabion__SavedPiece *piece = gabion__saved_piece__unpack(
        nullptr, entry->label.size, entry->buffer.bytes);

    if (piece != nullptr && piece->place != nullptr) {
        entry->file = find_place(journal, piece->place);
        if (entry->file != nullptr) {
            spool_hold(entry->file, entry->label.version);
        } else {
            journal->ledger->damage = "the journal lacks the bytes of a write";
        }
    }
    gabion__saved_piece__free_unpacked(piece, nullptr);
    return piece != nullptr ? 0 : -ENOMEM;
}

static bool may_pass(int rc)
{
    return rc == -ENOMEM || rc == -EMFILE || rc == -ENFILE || rc == -EAGAIN;
}

/* No other thread uses the ledger yet. */
int journal_resume(struct ledger *ledger)
{
    const struct slot_label label = { .table = LEDGER_JOURNAL };
    const struct slot_entry *record = ledger_find_locked(ledger, &label);
    struct journal *journal;
    int rc;

    if (record == nullptr) {
        return 0;
    }
    journal = journal_of(ledger);
    journal->gap_end = ledger->version + 1;
    rc = reopen(journal, record);
    rc = may_pass(rc) ? rc : 0;
    HASH_TABLE_FOR_EACH (link, &ledger->live[LEDGER_PIECES]) {
        struct slot_entry *entry = HASH_ENTRY(link, struct slot_entry, link);

        rc = rc != 0 ? rc : find_bytes(journal, entry);
    }
    if (rc != 0 || journal->spool == nullptr || ledger->damage != nullptr) {
        return rc;
    }
    find_end(journal);
    rc = journal_start(journal);
    return may_pass(rc) ? rc : 0;
}
