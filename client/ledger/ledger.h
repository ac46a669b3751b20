/* The *ledger*: records in shared memory that outlive a crash of the process,
 * and from which its successor continues (docs/design/handover.md).
 *
 * Each record is one element of a SavedMount. A component stores it before it
 * acts on the state that the record describes, and erases it afterwards. A
 * change is atomic, at whichever instruction the process dies.
 *
 * An omitted record would be a silent loss, so the process aborts if it has no
 * memory for one. Thread-safe; the lock is taken after all others. Functions
 * that store or erase do nothing if the ledger is NULL. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/err.h"

#include "client/ledger/handover_marks.h"
#include "client/ledger/saved.h"

/* The numbers of the fields of SavedMount, each with the parts of its key. */
enum ledger_table {
    LEDGER_SESSION = 1,
    LEDGER_INODES = 2,   /* inode */
    LEDGER_LEASES = 3,   /* inode */
    LEDGER_HANDLES = 4,  /* number */
    LEDGER_LOSSES = 6,   /* inode, which is also the value */
    LEDGER_ALIASES = 8,  /* node id */
    LEDGER_REQUESTS = 9, /* call */
    LEDGER_NODES = 13,
    LEDGER_OPS = 14,      /* order, id */
    LEDGER_OUTCOMES = 15, /* call and step, or commit and 0 */
    LEDGER_FILES = 16,    /* inode */
    LEDGER_PIECES = 17,   /* inode, index */
    LEDGER_LOCKS = 19,    /* inode */
    LEDGER_PLACES = 20,   /* inode, hash of the place */
    LEDGER_DAMAGE = 21,
    LEDGER_SNAPSHOT_NODES = 24, /* id */
    LEDGER_ECHO = 26,
    LEDGER_IDENTITY = 27,
    LEDGER_ROOT = 28,
    LEDGER_REMOVALS = 29, /* slot */
    LEDGER_JOURNAL = 30,
};

struct ledger_key {
    enum ledger_table table REBUILT;
    uint64_t major SAVED_AS(id);
    uint64_t minor SAVED_AS(step);
};

#define LEDGER_KEY(table, major, minor) \
    ((struct ledger_key){ table, major, minor })

struct spool_file;

struct ledger_record {
    struct ledger_key key;
    const ProtobufCMessage *message; /* borrowed; NULL: the value is `bytes` */
    const void *bytes;               /* borrowed */
    size_t size;
    /* Only of a piece, for the journal (ledger_journal.h). Borrowed. */
    struct spool_file *file; /* it has the bytes; or NULL */
    bool is_secret;          /* it gets `encrypted`, or nothing for NULL */
    const ProtobufCMessage *encrypted;
};

struct ledger;

/* The size that a ledger can reach in this process. */
size_t ledger_capacity(void);

/* Begin a ledger in shared memory that is empty or has only zeros; open and
 * verify that of a dead process. The caller keeps `fd` open. Errors: -ENOMEM;
 * those of mmap(2); -EMFILE, -ENFILE, -EAGAIN for its journal */
MUST_CHECK int ledger_create(int fd, struct ledger **ret_ledger);
MUST_CHECK int ledger_open(int fd, struct ledger **ret_ledger);
void ledger_close(struct ledger *ledger); /* NULL is allowed */

/* What ledger_open() or ledger_read() has found wrong, or NULL. A damaged
 * ledger has only its intact records, and may only be read and closed. */
const char *ledger_damage(const struct ledger *ledger);

/* Copy all records into a new message. Each table is sorted by key. Requests,
 * and the data of pieces, are not copied. They are valid until their records
 * are replaced or erased. */
Gabion__SavedMount *ledger_read(struct ledger *ledger, struct arena *arena);

/* Lend the data of an existing piece, which is empty for a cut, and get its
 * offset in the file. The bytes stay as they are until the buffer is freed,
 * which must precede ledger_close(). NULL when out of memory. */
struct buf *ledger_lend_piece(struct ledger *ledger,
                              struct ledger_key key,
                              uint64_t *ret_offset);

/* Store a message, replacing the record with this key. */
void ledger_put(struct ledger *ledger,
                struct ledger_key key,
                const ProtobufCMessage *message);

/* Store up to LEDGER_PUT_MAX records, so that a crash leaves all or none. */
constexpr unsigned LEDGER_PUT_MAX = 3;
void ledger_put_all(struct ledger *ledger,
                    const struct ledger_record *records,
                    size_t n);

/* Erase a record, if it exists; erase those with `n` consecutive minor keys. */
void ledger_erase(struct ledger *ledger, struct ledger_key key);
void ledger_erase_range(struct ledger *ledger,
                        struct ledger_key first,
                        uint64_t n);

/* Return the memory of erased records to the system. */
void ledger_trim(struct ledger *ledger);

/* Keep about this much of that memory for reuse. */
void ledger_limit_spare(struct ledger *ledger, size_t size);

/* Shared memory for a system call to fill. It has no checksum yet. */
struct ledger_buffer {
    uint8_t *bytes REBUILT;
    size_t capacity REBUILT;
};

/* Take a buffer of at least `size` bytes. Its pages are mapped, and its first
 * 64 bytes are zeros. */
struct ledger_buffer *ledger_take_buffer(struct ledger *ledger, size_t size);

/* Take a buffer that the dead process had, or return NULL. */
struct ledger_buffer *ledger_inherit_buffer(struct ledger *ledger);

/* Make a record of the first `size` bytes, which stay where they are; or free
 * the buffer. */
void ledger_seal_buffer(struct ledger *ledger,
                        struct ledger_buffer *buffer,
                        struct ledger_key key,
                        size_t size);
void ledger_free_buffer(struct ledger *ledger, struct ledger_buffer *buffer);

/* How many processes in a row have died of their own faults. Both functions are
 * async-signal-safe. */
unsigned ledger_n_faults(const struct ledger *ledger);
void ledger_set_faults(struct ledger *ledger, unsigned n);
