/* The format of the journal. Private to this folder.
 *
 * The journal is a chain of *segments*, which are files of the spool:
 *
 *     segment_header │ entry, value │ entry, value │ ... │ older contents
 *
 * An entry stores or erases records of the tables with changes. Its checksum
 * covers the segment's sequence number, so the entries of a file's earlier use
 * are invalid. A segment begins with the session. A piece has its bytes,
 * encrypted if its file is, or else their place in the buffer of a stripe.
 *
 * After a power failure, any page may be as it was at the last sync or later.
 * A reader begins with the last segment before which all is settled, and stops
 * at the first entry that is missing or whose bytes are. What it has read is
 * then the state of the ledger at some moment since that sync (J1).
 *
 * If a record cannot be stored, the journal has a *gap*. The next segment does
 * not continue the chain, and so counts only once the gap's changes are
 * settled. */
#pragma once

#include <pthread.h>

#include "common/checksum.h"
#include "common/thread/worker.h"

#include "client/ledger/journal_dir.h"
#include "client/ledger/ledger_journal.h"
#include "client/ledger/spool.h"

constexpr unsigned JOURNAL_ALIGNMENT = 8; /* of entries */

struct segment_header {
    uint64_t sequence;
    uint64_t floor;         /* earlier segments have only lower changes */
    uint64_t previous_size; /* where the previous one ends; 0: in a gap */
    uint64_t checksum;      /* of the above, after the journal's id */
};

struct journal_entry {
    uint32_t checksum; /* of the value, the sequence number and the rest */
    uint32_t size;     /* of the value */
    uint64_t version;  /* of the ledger; not below the change's number */
    uint64_t table;
    uint64_t major;
    uint64_t minor;
    uint64_t n_erased; /* consecutive minor keys; 0: it stores the value */
};

enum journal_state {
    JOURNAL_ABSENT, /* it has no directory */
    JOURNAL_OPEN,
    JOURNAL_ENDED, /* or claimed for a replay: it is only read */
};

struct journal {
    struct ledger *ledger REBUILT;       /* borrowed */
    struct spool *_Atomic spool REBUILT; /* owned; NULL while it is absent */
    struct worker worker;
    _Atomic uint64_t settled REBUILT; /* on the disk */
    _Atomic uint64_t gap_end REBUILT; /* lower changes may lack records */
    _Atomic uint64_t n_entries HINT;
    uint64_t n_entries_seen HINT; /* by the worker */
    int64_t active_ms HINT;       /* when it has last seen new ones */

    pthread_mutex_t lock; /* guards all below; taken before the ledger's */
    _Atomic enum journal_state state REBUILT;
    struct spool_file *segment REBUILT; /* counted, or NULL */
    size_t end REBUILT;        /* of the latest segment; 0: a gap follows it */
    uint64_t sequence REBUILT; /* of that segment */
    uint64_t floor REBUILT;    /* for the next one */
    uint8_t *session REBUILT;  /* owned: its latest record; or NULL */
    size_t session_size REBUILT;
    struct spool_file *shared REBUILT; /* counted, or NULL: for small stripes */
    size_t shared_end REBUILT;         /* of those that it has */
    int logged_error HINT;
    bool is_left TRANSIENT; /* it has ended with all unsettled changes */

    pthread_mutex_t
        dir_lock; /* guards the two numbers in `dir`; after `lock` */
    struct journal_dir dir REBUILT;
};

static inline size_t journal_entry_size(size_t value_size)
{
    return sizeof(struct journal_entry) + (value_size + JOURNAL_ALIGNMENT - 1) /
                                              JOURNAL_ALIGNMENT *
                                              JOURNAL_ALIGNMENT;
}

static inline uint64_t journal_header_checksum(
    uint64_t id,
    const struct segment_header *header)
{
    return checksum_extend_crc32c(checksum_crc32c(&id, sizeof id), header,
                                  offsetof(struct segment_header, checksum));
}

static inline uint32_t journal_entry_checksum(const struct journal_entry *entry,
                                              uint64_t sequence,
                                              uint32_t value_checksum)
{
    return checksum_extend_crc32c(
        checksum_extend_crc32c(value_checksum, &sequence, sizeof sequence),
        &entry->size, sizeof *entry - offsetof(struct journal_entry, size));
}

/* ---------------------------------------------------------------- journal.c */

/* Give the ledger an absent journal, unless it has one. Call before other
 * threads change the ledger. */
struct journal *journal_of(struct ledger *ledger);
void journal_free(struct journal *journal); /* NULL is allowed */

/* Open `dir`, which the journal takes, with the files that it has.
 * Errors: those of spool_new() */
MUST_CHECK int journal_adopt(struct journal *journal, struct journal_dir *dir);

/* Accept records, after `sequence` and `end` have been set. Errors: -EAGAIN */
MUST_CHECK int journal_start(struct journal *journal);

/* Append a record, whose value has this checksum; append its erasure. Records
 * of other tables are ignored. `journal` may be NULL. */
void journal_put(struct journal *journal,
                 const struct ledger_record *record,
                 ProtobufCBinaryData value,
                 uint32_t checksum);
void journal_erase(struct journal *journal,
                   struct ledger_key first,
                   uint64_t n);

/* ----------------------------------------------------------- journal_read.c */

/* Continue the journal of a crashed process, if its ledger names one that can
 * be opened, and find the bytes of the pieces in it. Sets ledger->damage if
 * some are missing. Errors: -ENOMEM, -EMFILE, -ENFILE, -EAGAIN */
MUST_CHECK int journal_resume(struct ledger *ledger);
