#include "client/ledger/ledger_changes.h"

#include <assert.h>
#include <stdlib.h>

#include "common/sorted.h"
#include "common/thread/lock_guard.h"

#include "client/ledger/ledger_impl.h"

constexpr unsigned CAPACITY_MIN = 64;

DEFINE_ORDER(by_number, struct change_pin, pin, pin->number);

static struct change_pin *find(const struct ledger_changes *changes,
                               uint64_t number)
{
    return changes->first < changes->end
               ? SEARCH(changes->pins + changes->first,
                        changes->end - changes->first, by_number,
                        .number = number)
               : nullptr;
}

/* Drop the unused entries, and leave at least half of the array free. */
static void make_room(struct ledger_changes *changes)
{
    size_t n = 0;

    for (size_t i = changes->first; i < changes->end; i++) {
        if (changes->pins[i].count > 0) {
            changes->pins[n++] = changes->pins[i];
        }
    }
    changes->first = 0;
    changes->end = n;
    changes->capacity = 2 * n + CAPACITY_MIN;
    /* The process ends if this fails.
     * NOLINTNEXTLINE(bugprone-suspicious-realloc-usage) */
    changes->pins =
        reallocarray(changes->pins, changes->capacity, sizeof *changes->pins);
    if (changes->pins == nullptr) {
        ledger_out_of_memory();
    }
}

static void insert(struct ledger_changes *changes, uint64_t number)
{
    size_t at;

    if (changes->end == changes->capacity) {
        make_room(changes);
    }
    at = changes->end++;
    for (; at > changes->first && changes->pins[at - 1].number > number; at--) {
        changes->pins[at] = changes->pins[at - 1];
    }
    changes->pins[at] = (struct change_pin){ number, 1 };
}

/* The header follows at once, because a reader recognizes an interrupted put by
 * the version after the header's. */
static uint64_t next_locked(struct ledger *ledger)
{
    ledger_word *word = &ledger->header->version;

    atomic_store_explicit(word, ledger_encode(ledger, word, ++ledger->version),
                          memory_order_release);
    return ledger->version;
}

uint64_t ledger_new_change(struct ledger *ledger)
{
    if (ledger == nullptr) {
        return 0;
    }
    LOCK_GUARD(&ledger->lock);
    return next_locked(ledger);
}

uint64_t ledger_pin_new_change(struct ledger *ledger)
{
    if (ledger == nullptr) {
        return 0;
    }
    LOCK_GUARD(&ledger->lock);
    insert(&ledger->changes, next_locked(ledger));
    return ledger->version;
}

void ledger_pin_change(struct ledger *ledger, uint64_t number)
{
    if (ledger == nullptr || number == 0) {
        return;
    }
    LOCK_GUARD(&ledger->lock);
    struct change_pin *pin = find(&ledger->changes, number);

    if (pin != nullptr) {
        pin->count++;
    } else {
        insert(&ledger->changes, number);
    }
}

void ledger_unpin_change(struct ledger *ledger, uint64_t number)
{
    if (ledger == nullptr || number == 0) {
        return;
    }
    LOCK_GUARD(&ledger->lock);
    struct ledger_changes *changes = &ledger->changes;
    struct change_pin *pin = find(changes, number);

    assert(pin != nullptr && pin->count > 0);
    pin->count--;
    while (changes->first < changes->end &&
           changes->pins[changes->first].count == 0) {
        changes->first++;
    }
}

void ledger_end_loading(struct ledger *ledger)
{
    if (ledger != nullptr) {
        LOCK_GUARD(&ledger->lock);
        ledger->changes.is_loading = false;
    }
}

uint64_t ledger_settled_locked(const struct ledger *ledger)
{
    const struct ledger_changes *changes = &ledger->changes;

    if (changes->is_loading) {
        return 0;
    }
    return changes->first < changes->end ? changes->pins[changes->first].number
                                         : ledger->version + 1;
}

uint64_t ledger_settled(struct ledger *ledger)
{
    if (ledger == nullptr) {
        return 0;
    }
    LOCK_GUARD(&ledger->lock);
    return ledger_settled_locked(ledger);
}

uint64_t ledger_journal_id(const struct ledger *ledger)
{
    return ledger != nullptr ? ledger->changes.journal_id : 0;
}

void ledger_set_journal_id(struct ledger *ledger, uint64_t id)
{
    if (ledger != nullptr) {
        ledger->changes.journal_id = id;
    }
}
