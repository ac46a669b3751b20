#include "client/meta/unsaved.h"

#include <assert.h>
#include <stdlib.h>

#include "common/memory/arena.h"
#include "common/thread/lock_guard.h"

#include "client/meta/ledger.h"

enum loss {
    LOSS_NONE,
    LOSS_OWN,
    LOSS_INHERITED
};

struct entry {
    struct hash_link link;
    uint64_t ino;
    uint64_t *record; /* in the ledger, or NULL */
    size_t n_changes;
    enum loss loss;
};

void unsaved_init(struct unsaved *set, struct ledger *ledger)
{
    *set = (struct unsaved){ .ledger = ledger };
    (void)pthread_mutex_init(&set->lock, NULL);
}

static void remove_locked(struct unsaved *set, struct entry *entry)
{
    ledger_give(set->ledger, LEDGER_UNSAVED, entry->record);
    hash_table_remove(&set->entries, &entry->link);
    free(entry);
}

void unsaved_close(struct unsaved *set)
{
    HASH_TABLE_FOR_EACH (link, &set->entries) {
        remove_locked(set, HASH_ENTRY(link, struct entry, link));
    }
    hash_table_close(&set->entries);
    (void)pthread_mutex_destroy(&set->lock);
}

static struct entry *find_locked(const struct unsaved *set, uint64_t ino)
{
    return HASH_ENTRY(hash_table_find(&set->entries, hash_u64(ino)),
                      struct entry, link);
}

static struct entry *get_locked(struct unsaved *set, uint64_t ino)
{
    struct entry *entry = find_locked(set, ino);

    if (entry != NULL) {
        return entry;
    }
    entry = calloc(1, sizeof *entry);
    if (entry == NULL) {
        abort();
    }
    entry->ino = ino;
    if (set->ledger != NULL) {
        entry->record = ledger_take(set->ledger, LEDGER_UNSAVED);
        assert(entry->record != NULL);
        *entry->record = ino;
    }
    hash_table_insert(&set->entries, &entry->link, hash_u64(ino));
    return entry;
}

void unsaved_begin(struct unsaved *set, uint64_t ino)
{
    if (set != NULL && set->ledger != NULL && ino != 0) {
        LOCK_GUARD(&set->lock);
        get_locked(set, ino)->n_changes++;
    }
}

void unsaved_end(struct unsaved *set, uint64_t ino)
{
    if (set != NULL && set->ledger != NULL && ino != 0) {
        LOCK_GUARD(&set->lock);
        struct entry *entry = find_locked(set, ino);

        assert(entry != NULL && entry->n_changes > 0);
        if (--entry->n_changes == 0 && entry->loss == LOSS_NONE) {
            remove_locked(set, entry);
        }
    }
}

static void add_loss(struct unsaved *set, uint64_t ino, enum loss loss)
{
    if (set != NULL && ino != 0) {
        LOCK_GUARD(&set->lock);
        struct entry *entry = get_locked(set, ino);

        if (entry->loss == LOSS_NONE) {
            entry->loss = loss;
            set->n_lost++;
        }
    }
}

void unsaved_note_loss(struct unsaved *set, uint64_t ino)
{
    add_loss(set, ino, LOSS_OWN);
}

void unsaved_inherit_loss(struct unsaved *set, uint64_t ino)
{
    add_loss(set, ino, LOSS_INHERITED);
}

bool unsaved_take_loss(struct unsaved *set, uint64_t ino)
{
    if (set->n_lost == 0) {
        return false;
    }
    LOCK_GUARD(&set->lock);
    struct entry *entry = find_locked(set, ino);
    enum loss loss = entry != NULL ? entry->loss : LOSS_NONE;

    if (loss != LOSS_NONE) {
        entry->loss = LOSS_NONE;
        set->n_lost--;
        if (entry->n_changes == 0) {
            remove_locked(set, entry);
        }
    }
    return loss == LOSS_INHERITED;
}

size_t unsaved_list_losses(struct unsaved *set,
                           struct arena *arena,
                           uint64_t **ret_inos)
{
    size_t n = 0;

    LOCK_GUARD(&set->lock);
    *ret_inos = ARENA_NEW(arena, uint64_t, set->n_lost);
    HASH_TABLE_FOR_EACH (link, &set->entries) {
        const struct entry *entry = HASH_ENTRY(link, struct entry, link);

        if (entry->loss != LOSS_NONE) {
            (*ret_inos)[n++] = entry->ino;
        }
    }
    return n;
}
