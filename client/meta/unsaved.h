/* The inodes that have lost changes since their last fsync(2), so that the next
 * one fails even if another process serves it.
 *
 * An omission would hide a loss, so the process aborts if it has no memory for
 * an entry. Thread-safe; the lock is taken after all others. */
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "common/hash_table.h"

#include "client/ledger/handover_marks.h"

struct arena;
struct ledger;

/* All members are private. */
struct unsaved {
    struct ledger *ledger REBUILT; /* borrowed; may be NULL */
    pthread_mutex_t lock;
    struct hash_table entries SAVED_AS(lost_ino); /* owned, by inode */
    _Atomic size_t n_lost REBUILT;
};

void unsaved_init(struct unsaved *set, struct ledger *ledger);
void unsaved_close(struct unsaved *set);

/* A change is lost, and the caller arranges for this process to report that.
 * `set` may be NULL. */
void unsaved_note_loss(struct unsaved *set, uint64_t ino);

/* An earlier process has lost a change. */
void unsaved_inherit_loss(struct unsaved *set, uint64_t ino);

bool unsaved_has_loss(struct unsaved *set, uint64_t ino);

/* For fsync(2): forget the inode's loss. Returns whether it was inherited. */
bool unsaved_take_loss(struct unsaved *set, uint64_t ino);

/* List the inodes with losses. Returns their number. */
size_t unsaved_list_losses(struct unsaved *set,
                           struct arena *arena,
                           uint64_t **ret_inos);
