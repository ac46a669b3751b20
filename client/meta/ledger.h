/* Tables in shared memory that outlive a crash of the process, from which its
 * successor learns what was in progress (docs/design/handover.md). A record is
 * free while it is all zeros. Later releases read these tables, so their layout
 * is part of MountOrigin.format. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

enum ledger_table {
    LEDGER_REQUESTS, /* of the front end, without a reply */
    LEDGER_UNSAVED,  /* inode numbers: see client/meta/unsaved.h */
    LEDGER_HANDLES,  /* struct ledger_handle */
    LEDGER_N_TABLES
};

#define LEDGER_REQUEST_SIZE 48u

struct ledger_handle {
    _Atomic uint64_t number; /* written last */
    uint64_t ino;
    uint64_t found_in; /* the directory of `name`, or ".." */
    int32_t flags;     /* of open(2) */
    uint8_t is_directory;
    uint8_t bypasses_cache;
    uint8_t has_locks;
    uint8_t is_broken;
    char name[256];
};

struct ledger;

/* Map a memfd, which is empty or has an earlier ledger. The caller keeps `fd`.
 * Errors: -ENOMEM; those of ftruncate(2) and mmap(2) */
MUST_CHECK int ledger_open(int fd, struct ledger **ret_ledger);
void ledger_close(struct ledger *ledger); /* NULL is allowed */

/* Take a free record. Returns NULL if the table is full. */
void *ledger_take(struct ledger *ledger, enum ledger_table table);

/* Free a record, its first eight bytes first. NULL is allowed. */
void ledger_give(struct ledger *ledger, enum ledger_table table, void *record);

/* All records that have ever been taken, as an array of `*ret_n`. */
void *ledger_records(struct ledger *ledger,
                     enum ledger_table table,
                     size_t *ret_n);
