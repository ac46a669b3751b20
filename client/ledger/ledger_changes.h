/* *Change numbers*, by which a shard recognizes what it has already applied of
 * a journal (docs/design/handover.md).
 *
 * They come from the counter that also numbers the ledger's puts, so they keep
 * rising across crashes. A deferred op, and a generation of a file's pending
 * data, *pins* its first number until it is applied or given up.
 *
 * Thread-safe. With a NULL ledger, the functions do nothing and return 0. */
#pragma once

#include <stdint.h>

struct ledger;

/* Take the next number; take it and pin it at once. */
uint64_t ledger_new_change(struct ledger *ledger);
uint64_t ledger_pin_new_change(struct ledger *ledger);

/* Add a pin to a number that has one, or that is being loaded; remove a pin.
 * The number 0 is ignored. */
void ledger_pin_change(struct ledger *ledger, uint64_t number);
void ledger_unpin_change(struct ledger *ledger, uint64_t number);

/* The successor has pinned all changes that it found after ledger_open(). */
void ledger_end_loading(struct ledger *ledger);

/* Every change below the result has been applied or given up. It is 0 between
 * ledger_open() and ledger_end_loading(). */
uint64_t ledger_settled(struct ledger *ledger);

/* The id that the mount's ops carry. 0: it has no journal. The ledger does not
 * store it, so each process sets it before it sends an op. */
uint64_t ledger_journal_id(const struct ledger *ledger);
void ledger_set_journal_id(struct ledger *ledger, uint64_t id);
