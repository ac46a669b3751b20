/* The format of the ledger. Private to this folder.
 *
 *     header │ slot │ slot │ ... │ unused
 *                                ▲ header.end
 *
 * A slot keeps its size, and is reused for records of that size class. Every
 * change takes effect by the store of one *word*, which has a value and a check
 * of that value and of its own position. Zeros are not a valid word, so damage
 * cannot make a record look erased.
 *
 * A put fills free slots, marks them as live with the next version, advances
 * header.version, and then frees the slots that it replaces. A reader ignores
 * the version that the header has not reached, and of two records with one key
 * takes the later. A running process only writes to this memory, and has its
 * own index. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "common/checksum.h"
#include "common/hash_table.h"
#include "common/state_machine.h"

#include "client/ledger/ledger.h"

constexpr uint64_t LEDGER_MAGIC = 0x324744454c424147; /* "GABLEDG2" */
constexpr size_t LEDGER_SIZE_MAX = (size_t)16 << 30;  /* of address space */

constexpr unsigned LEDGER_CHECK_BITS = 24;
constexpr uint64_t LEDGER_VALUE_MAX = UINT64_MAX >> LEDGER_CHECK_BITS;

constexpr unsigned LEDGER_N_CLASSES = 93; /* from 128 bytes to 1 GiB */
constexpr unsigned LEDGER_ALIGNMENT = 32; /* of slots */

/* Each table has an index of its own, so that the small ones that every call
 * uses stay in the processor's cache. */
constexpr unsigned LEDGER_N_INDEXES = 32;

typedef _Atomic uint64_t ledger_word;

struct ledger_header {
    uint64_t magic REBUILT;
    ledger_word end REBUILT;
    ledger_word version REBUILT; /* its low bits */
    ledger_word n_faults REBUILT;
};

enum slot_state {
    SLOT_FREE = 1,
    SLOT_BUFFER,
    SLOT_LIVE
};

/* What a slot's checksum covers after the bytes. */
struct slot_label {
    uint64_t version REBUILT;
    uint64_t major REBUILT;
    uint64_t minor REBUILT;
    uint32_t table REBUILT;
    uint32_t size REBUILT;
};

struct slot {
    ledger_word state REBUILT; /* the size class << 8 | enum slot_state */
    uint64_t checksum REBUILT;
    struct slot_label label REBUILT;
    uint8_t bytes[] REBUILT;
};

/* This process's description of a slot. */
struct slot_entry {
    struct ledger_buffer buffer REBUILT; /* first member */
    struct slot *slot REBUILT;           /* in the mapping */
    struct slot_label label REBUILT;     /* if it is live */
    struct hash_link link;               /* if it is live */
    SLIST_ENTRY(slot_entry) next;
    state_id state REBUILT; /* enum slot_state; 0: it has none yet */
    unsigned size_class REBUILT;
    unsigned n_lent REBUILT;         /* while it is lent, it is in no list */
    struct ledger *lender REBUILT;   /* borrowed */
    struct spool_file *file REBUILT; /* counted: has a piece's data; or NULL */
    size_t n_mapped REBUILT; /* bytes whose pages this process has written to */
};

SLIST_HEAD(slot_list, slot_entry);

struct change_pin {
    uint64_t number REBUILT;
    size_t count REBUILT; /* 0: the entry is unused */
};

/* See ledger_changes.h. */
struct ledger_changes {
    /* Owned, ascending. Those before `first` are unused, and that one is not.
     */
    struct change_pin *pins REBUILT;
    size_t first REBUILT;
    size_t end REBUILT;
    size_t capacity REBUILT;
    bool is_loading REBUILT; /* some pins may be missing */
    _Atomic uint64_t journal_id REBUILT;
};

struct ledger {
    int fd REBUILT;                       /* borrowed */
    struct ledger_header *header REBUILT; /* owned: the start of the mapping */
    const char *damage REBUILT;           /* static; or NULL */
    size_t capacity REBUILT;              /* of the mapping */
    _Atomic size_t spare_size_max REBUILT;
    struct journal *journal REBUILT; /* owned; or NULL */
    pthread_mutex_t lock;            /* guards all below */
    size_t file_size REBUILT;
    size_t end REBUILT;
    _Atomic uint64_t version
        REBUILT; /* the journal reads it without the lock */
    struct hash_table live[LEDGER_N_INDEXES] REBUILT; /* owned, by key */
    struct slot_list free[LEDGER_N_CLASSES] REBUILT;  /* owned */
    /* Owned: free, without pages. */
    struct slot_list trimmed[LEDGER_N_CLASSES] REBUILT;
    size_t spare_size REBUILT; /* of the slots in `free` that can be trimmed */
    struct slot_list inherited REBUILT; /* owned: buffers */
    struct ledger_changes changes REBUILT;
};

static inline size_t ledger_class_size(unsigned size_class)
{
    return (size_t)(4 + size_class % 4) * LEDGER_ALIGNMENT << size_class / 4;
}

static inline uint64_t ledger_encode(const struct ledger *ledger,
                                     const ledger_word *word,
                                     uint64_t value)
{
    uint64_t position = (uintptr_t)word - (uintptr_t)ledger->header;

    value &= LEDGER_VALUE_MAX;
    return value << LEDGER_CHECK_BITS | 1 |
           mix64(value ^ mix64(position)) >> (64 - LEDGER_CHECK_BITS);
}

[[noreturn]] void ledger_out_of_memory(void);

/* Map the file. Errors: as ledger_create() */
MUST_CHECK int ledger_map(int fd, struct ledger **ret_ledger);

struct slot_entry *ledger_new_entry(struct ledger *ledger,
                                    size_t position,
                                    unsigned size_class);

/* The live entry with the key of `label`, or NULL. */
struct slot_entry *ledger_find_locked(const struct ledger *ledger,
                                      const struct slot_label *label);

/* Enter a live entry in the index, and free the one that it replaces. */
void ledger_index_locked(struct ledger *ledger, struct slot_entry *entry);

/* As ledger_settled(). */
uint64_t ledger_settled_locked(const struct ledger *ledger);

/* Unpack the piece of a live entry. Its data stays in the record or the
 * journal. NULL if it is invalid. */
Gabion__SavedPiece *ledger_read_piece(const struct slot_entry *entry,
                                      struct arena *arena);

/* Free an entry that is not in the index. */
void ledger_free_locked(struct ledger *ledger, struct slot_entry *entry);
