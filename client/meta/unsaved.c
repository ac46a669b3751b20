#include "client/meta/unsaved.h"

#include <assert.h>
#include <stdlib.h>

#include "common/memory/arena.h"
#include "common/thread/lock_guard.h"

#include "client/api/call_step.h"
#include "client/ledger/ledger.h"

struct entry {
    struct hash_link link;
    uint64_t ino SAVED_AS(lost_ino) RECOVERED;
    bool is_inherited REBUILT;
};

void unsaved_init(struct unsaved *set, struct ledger *ledger)
{
    *set = (struct unsaved){ .ledger = ledger };
    (void)pthread_mutex_init(&set->lock, nullptr);
}

void unsaved_close(struct unsaved *set)
{
    HASH_TABLE_FOR_EACH (link, &set->entries) {
        free(HASH_ENTRY(link, struct entry, link));
    }
    hash_table_close(&set->entries);
    (void)pthread_mutex_destroy(&set->lock);
}

static struct entry *find_locked(const struct unsaved *set, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&set->entries, hash_u64(ino)),
                      struct entry, link);
}

static void add_loss(struct unsaved *set, uint64_t ino, bool is_inherited)
{
    const struct ledger_record record = { .key = { LEDGER_LOSSES, ino, 0 } };
    struct entry *entry;

    LOCK_GUARD(&set->lock);
    if (find_locked(set, ino) != nullptr) {
        return;
    }
    ledger_put_all(set->ledger, &record, 1);
    entry = malloc(sizeof *entry);
    if (entry == nullptr) {
        abort();
    }
    *entry = (struct entry){ .ino = ino, .is_inherited = is_inherited };
    hash_table_insert(&set->entries, &entry->link, hash_u64(ino));
    set->n_lost++;
    assert(set->n_lost == set->entries.n_entries);
}

void unsaved_note_loss(struct unsaved *set, uint64_t ino)
{
    if (set != nullptr && ino != 0) {
        add_loss(set, ino, false);
    }
}

void unsaved_inherit_loss(struct unsaved *set, uint64_t ino)
{
    add_loss(set, ino, true);
}

bool unsaved_has_loss(struct unsaved *set, uint64_t ino)
{
    LOCK_GUARD(&set->lock);
    return find_locked(set, ino) != nullptr;
}

bool unsaved_take_loss(struct unsaved *set, uint64_t ino)
{
    if (set->n_lost == 0) {
        return false;
    }
    LOCK_GUARD(&set->lock);
    struct entry *entry = find_locked(set, ino);
    bool is_inherited = entry != nullptr && entry->is_inherited;

    if (entry != nullptr) {
        call_note_report(set->ledger, ino);
        ledger_erase(set->ledger, LEDGER_KEY(LEDGER_LOSSES, ino, 0));
        hash_table_remove(&set->entries, &entry->link);
        set->n_lost--;
        assert(set->n_lost == set->entries.n_entries);
        free(entry);
    }
    return is_inherited;
}

size_t unsaved_list_losses(struct unsaved *set,
                           struct arena *arena,
                           uint64_t **ret_inos)
{
    size_t n = 0;

    LOCK_GUARD(&set->lock);
    *ret_inos = ARENA_NEW(arena, uint64_t, set->n_lost);
    HASH_TABLE_FOR_EACH (link, &set->entries) {
        (*ret_inos)[n++] = HASH_ENTRY(link, struct entry, link)->ino;
    }
    return n;
}
