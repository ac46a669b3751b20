#include "fusefs/ops/handles.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/hash_table.h"
#include "common/thread/lock_guard.h"

constexpr unsigned NUMBERS_PER_MS = 100000; /* more than any process uses */

struct entry {
    struct hash_link link;
    struct fs_handle handle SAVED_AS(handle);
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards both */
static struct hash_table entries SAVED_AS(handle);       /* owned, by number */
static uint64_t last_number REBUILT;

static struct entry *find(uint64_t number, bool removes)
{
    LOCK_GUARD(&lock);
    struct hash_link *link = hash_table_find(&entries, hash_u64(number));

    assert(link != nullptr);
    if (removes) {
        hash_table_remove(&entries, link);
    }
    return HASH_ENTRY(link, struct entry, link);
}

int handles_add(struct client *client,
                struct fs_handle handle,
                uint64_t *ret_number)
{
    struct entry *entry = malloc(sizeof *entry);

    if (entry == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_lock(&lock);
    /* The kernel may have numbers that a crash has lost. */
    last_number = last_number != 0 ? last_number
                                   : (uint64_t)clock_boot_ms() * NUMBERS_PER_MS;
    handle.number = handle.number != 0 ? handle.number : last_number + 1;
    last_number = MAX(last_number, handle.number);
    entry->handle = handle;
    hash_table_insert(&entries, &entry->link, hash_u64(handle.number));
    (void)pthread_mutex_unlock(&lock);
    fs_handle_record(client, &entry->handle);
    *ret_number = handle.number;
    return 0;
}

bool handles_has(uint64_t number)
{
    LOCK_GUARD(&lock);
    return hash_table_find(&entries, hash_u64(number)) != nullptr;
}

void *handles_get(uint64_t number)
{
    return find(number, false)->handle.object;
}

void *handles_remove(struct client *client, uint64_t number)
{
    struct entry *entry = find(number, true);
    void *object = entry->handle.object;

    fs_handle_erase(client, &entry->handle);
    free(entry);
    return object;
}

size_t handles_list(struct arena *arena, struct fs_handle **ret_handles)
{
    size_t n = 0;

    LOCK_GUARD(&lock);
    *ret_handles = ARENA_NEW(arena, struct fs_handle, entries.n_entries);
    HASH_TABLE_FOR_EACH (link, &entries) {
        (*ret_handles)[n++] = HASH_ENTRY(link, struct entry, link)->handle;
    }
    return n;
}
