/* The *journal*: a copy of the ledger's unsaved changes on the local disk, from
 * which the next mount saves them if no process of this one is left
 * (docs/design/handover.md).
 *
 * The copy is in the kernel's page cache as soon as a record is stored, so it
 * survives the end of all processes, and sync(2) makes it durable. A ledger for
 * which no function here has been called has no journal, and needs none for its
 * promises. Thread-safe. */
#pragma once

#include "common/crypto/key_ring.h"

#include "client/ledger/ledger.h"

/* ---------------------------------------------------------------- the mount */

/* From now on, allow a promise only while the journal has every unsettled
 * change. ledger_open() has continued the journal of a crashed process. */
void ledger_require_journal(struct ledger *ledger);

/* Then begin the journal, in a new directory in `folder`. This sets about->id.
 * Errors: -EAGAIN no thread; those of journal_dir_create() */
MUST_CHECK int ledger_begin_journal(struct ledger *ledger,
                                    const char *folder,
                                    Gabion__SavedJournal *about);

/* The journal's description, or NULL if it has no directory. */
const Gabion__SavedJournal *ledger_journal_about(const struct ledger *ledger);

/* While any process has a copy of this descriptor, no other mount replays the
 * journal. -1: there is none. */
int ledger_journal_lock(const struct ledger *ledger);

/* Whether the journal has all unsettled changes, and room for another. True if
 * the ledger is NULL or needs none. */
bool ledger_may_promise(struct ledger *ledger);

/* Whether changes should be settled soon, to keep the journal in its bound. */
bool ledger_is_crowded(const struct ledger *ledger);

/* A number that changes with each record of a change. */
uint64_t ledger_journal_activity(const struct ledger *ledger);

/* Whether some changes are unsettled, and the journal has them all. */
bool ledger_journal_has_changes(struct ledger *ledger);

/* Make the journal durable. Errors: -ENODATA it lacks some unsettled change;
 * those of syncfs(2) */
MUST_CHECK int ledger_sync_journal(struct ledger *ledger);

/* A program has saved its work, and may go on to sync(2). If the journal is
 * large, delete the files that are only kept for their reuse, so that they are
 * not written. NULL is allowed. */
void ledger_shrink_journal(struct ledger *ledger);

/* Stop the journal. Delete it if all changes are settled, and otherwise leave
 * it durable, for a replay. Returns whether it is left with all unsettled
 * changes, of which there are some. NULL is allowed. */
bool ledger_end_journal(struct ledger *ledger);

/* ------------------------------------------------------------------ stripes */

/* Memory of the journal for a stripe, or NULL if it has none. A piece whose
 * bytes are there only refers to them, so they must not change afterwards. */
uint8_t *ledger_take_stripe(struct ledger *ledger, size_t size);

/* The file of the memory that begins at `bytes`, or NULL if that is not from
 * ledger_take_stripe(). `ledger` may be NULL. */
struct spool_file *ledger_find_stripe(struct ledger *ledger,
                                      const uint8_t *bytes);

/* Return that memory. It lasts while pieces refer to it. Does not block. */
void ledger_release_stripe(struct ledger *ledger, const uint8_t *bytes);

/* Describe bytes in such a file. */
Gabion__SavedPlace ledger_place_of(const struct spool_file *file,
                                   const uint8_t *bytes,
                                   size_t length);

/* ------------------------------------------------------------------- replay */

/* Claim the journal at `path` for a new ledger. This waits for another replay.
 * Errors: those of journal_dir_open() and journal_dir_claim(); -ENOMEM */
MUST_CHECK int ledger_claim_journal(struct ledger *ledger, const char *path);

/* Put its records into the ledger, as far as they have reached the disk. The
 * changes below `*ret_settled` are settled, and may lack records.
 * Errors: those of inline_decrypt() */
MUST_CHECK int ledger_load_journal(struct ledger *ledger,
                                   struct key_ring *keys,
                                   uint64_t *ret_settled);
