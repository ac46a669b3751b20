#include "fusefs/ops/alias.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/hash_table.h"
#include "common/thread/lock_guard.h"

struct alias {
    struct hash_link link;
    uint64_t node;
    uint64_t ino;
    uint64_t n_opens RECOVERED;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards both */
static struct hash_table aliases SAVED_AS(alias);        /* owned, by node id */
static uint64_t n_added REBUILT;
static struct ledger *ledger REBUILT; /* borrowed; may be NULL */

void alias_set_ledger(struct ledger *shared)
{
    ledger = shared;
}

static void insert_locked(struct alias *alias)
{
    Gabion__SavedAlias saved = GABION__SAVED_ALIAS__INIT;

    saved.node = alias->node;
    saved.ino = alias->ino;
    ledger_put(ledger, LEDGER_KEY(LEDGER_ALIASES, alias->node, 0), &saved.base);
    hash_table_insert(&aliases, &alias->link, hash_u64(alias->node));
}

static struct alias *find_locked(uint64_t node)
{
    assert(alias_is(node));
    return HASH_ENTRY(hash_table_find(&aliases, hash_u64(node)), struct alias,
                      link);
}

/* The id depends on the inode, so that a file handle from an earlier process
 * does not lead to another file. */
int alias_add(uint64_t ino, uint64_t *ret_node)
{
    struct alias *alias = calloc(1, sizeof *alias);

    if (alias == nullptr) {
        return -ENOMEM;
    }
    alias->ino = ino;
    LOCK_GUARD(&lock);
    do {
        *ret_node = (hash_u64(ino) + n_added++) | ALIAS_BIT;
        if ((*ret_node & ALIAS_RESERVED_MASK) == ALIAS_RESERVED) {
            *ret_node ^= ALIAS_BIT >> 1;
        }
    } while (find_locked(*ret_node) != nullptr);
    alias->node = *ret_node;
    insert_locked(alias);
    return 0;
}

uint64_t alias_ino(uint64_t node)
{
    LOCK_GUARD(&lock);
    const struct alias *alias = find_locked(node);

    return alias != nullptr ? alias->ino : 0;
}

uint64_t alias_remove(uint64_t node)
{
    LOCK_GUARD(&lock);
    struct alias *alias = find_locked(node);
    uint64_t ino = 0;

    if (alias != nullptr) {
        ino = alias->ino;
        ledger_erase(ledger, LEDGER_KEY(LEDGER_ALIASES, node, 0));
        hash_table_remove(&aliases, &alias->link);
        free(alias);
    }
    return ino;
}

bool alias_note_open(uint64_t node)
{
    LOCK_GUARD(&lock);
    struct alias *alias = find_locked(node);

    return alias != nullptr && alias->n_opens++ == 0;
}

void alias_save(struct arena *arena, Gabion__SavedMount *mount)
{
    LOCK_GUARD(&lock);
    HASH_TABLE_FOR_EACH (link, &aliases) {
        const struct alias *alias = HASH_ENTRY(link, struct alias, link);
        Gabion__SavedAlias *saved = SAVED_ADD(arena, mount, alias, saved_alias);

        saved->node = alias->node;
        saved->ino = alias->ino;
        saved->n_opens = alias->n_opens;
    }
}

int alias_load(const Gabion__SavedAlias *saved)
{
    struct alias *alias = malloc(sizeof *alias);

    if (alias == nullptr) {
        return -ENOMEM;
    }
    *alias = (struct alias){ .node = saved->node,
                             .ino = saved->ino,
                             .n_opens = saved->n_opens };
    LOCK_GUARD(&lock);
    /* Its id is not used again, because a FORGET of it may be queued. */
    n_added =
        MAX(n_added,
            ((saved->node - hash_u64(saved->ino)) & ~ALIAS_RESERVED_MASK) + 1);
    insert_locked(alias);
    return 0;
}
