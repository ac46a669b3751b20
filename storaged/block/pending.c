#include "storaged/block/pending.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/sorted.h"
#include "common/thread/lock_guard.h"

struct entry {
    struct hash_link link;
    /* row.place is 0 unless a stored block is waiting to be indexed */
    struct index_row row;
    bool claimed;    /* a put of this key is in progress */
    bool is_indexed; /* the index has an earlier row of this key */
};

void pending_init(struct pending *pending)
{
    *pending = (struct pending){ .n_rows = 0 };
    (void)pthread_mutex_init(&pending->lock, nullptr);
    (void)pthread_cond_init(&pending->released, nullptr);
}

void pending_close(struct pending *pending)
{
    HASH_TABLE_FOR_EACH (link, &pending->entries) {
        free(HASH_ENTRY(link, struct entry, link));
    }
    hash_table_close(&pending->entries);
    (void)pthread_cond_destroy(&pending->released);
    (void)pthread_mutex_destroy(&pending->lock);
}

static struct entry *find_locked(struct pending *pending,
                                 const struct block_key *key)
{
    HASH_TABLE_FOR_EACH_MATCH (link, &pending->entries, index_key_hash(key)) {
        struct entry *entry = HASH_ENTRY(link, struct entry, link);

        if (block_key_compare(&entry->row.key, key) == 0) {
            return entry;
        }
    }
    return nullptr;
}

int pending_claim(struct pending *pending,
                  const struct block_key *key,
                  struct index_row *ret_row)
{
    struct entry *entry;
    int rc = 0;

    LOCK_GUARD(&pending->lock);
    entry = find_locked(pending, key);
    while (entry != nullptr && entry->claimed) {
        (void)pthread_cond_wait(&pending->released, &pending->lock);
        entry = find_locked(pending, key);
    }
    if (entry == nullptr) {
        entry = calloc(1, sizeof *entry);
        if (entry != nullptr) {
            entry->row.key = *key;
            hash_table_insert(&pending->entries, &entry->link,
                              index_key_hash(key));
        }
    }
    if (entry == nullptr) {
        rc = -ENOMEM;
    } else {
        entry->claimed = true;
        *ret_row = entry->row;
    }
    return rc;
}

static void free_if_idle_locked(struct pending *pending, struct entry *entry)
{
    if (!entry->claimed && entry->row.place == 0) {
        hash_table_remove(&pending->entries, &entry->link);
        free(entry);
    }
}

size_t pending_release(struct pending *pending,
                       const struct block_key *key,
                       const struct index_row *row)
{
    struct entry *entry;
    size_t n_rows;

    LOCK_GUARD(&pending->lock);
    entry = find_locked(pending, key);
    assert(entry != nullptr && entry->claimed);
    if (row != nullptr) {
        pending->n_rows += entry->row.place == 0;
        entry->row = *row;
    }
    entry->claimed = false;
    free_if_idle_locked(pending, entry);
    n_rows = pending->n_rows;
    (void)pthread_cond_broadcast(&pending->released);
    return n_rows;
}

int pending_find(struct pending *pending,
                 const struct block_key *key,
                 struct index_row *ret_row)
{
    const struct entry *entry;
    int rc = -ENOENT;

    LOCK_GUARD(&pending->lock);
    entry = find_locked(pending, key);
    if (entry != nullptr && entry->row.place != 0) {
        *ret_row = entry->row;
        rc = 0;
    }
    return rc;
}

size_t pending_count(struct pending *pending)
{
    LOCK_GUARD(&pending->lock);
    return pending->n_rows;
}

void pending_mark_indexed(struct pending *pending, const struct block_key *key)
{
    struct entry *entry;

    LOCK_GUARD(&pending->lock);
    entry = find_locked(pending, key);
    assert(entry != nullptr && entry->claimed);
    entry->is_indexed = true;
}

void pending_add_totals(struct pending *pending, uint64_t *n, uint64_t *bytes)
{
    LOCK_GUARD(&pending->lock);
    HASH_TABLE_FOR_EACH (link, &pending->entries) {
        const struct entry *entry = HASH_ENTRY(link, struct entry, link);

        if (entry->row.place != 0 && !entry->is_indexed) {
            *n += 1;
            *bytes += entry->row.length;
        }
    }
}

int pending_rows(struct pending *pending,
                 struct index_row **ret_rows,
                 size_t *ret_n)
{
    struct index_row *rows = nullptr;
    size_t n = 0;
    int rc = 0;

    (void)pthread_mutex_lock(&pending->lock);
    if (pending->n_rows > 0) {
        rows = calloc(pending->n_rows, sizeof *rows);
        rc = rows != nullptr ? 0 : -ENOMEM;
    }
    HASH_TABLE_FOR_EACH (link, &pending->entries) {
        const struct entry *entry = HASH_ENTRY(link, struct entry, link);

        if (rows != nullptr && entry->row.place != 0) {
            rows[n++] = entry->row;
        }
    }
    assert(rows == nullptr || n == pending->n_rows);
    (void)pthread_mutex_unlock(&pending->lock);
    if (rows != nullptr) {
        SORT(rows, n, index_row_by_place);
    }
    *ret_rows = rows;
    *ret_n = n;
    return rc;
}

void pending_drop(struct pending *pending,
                  const struct index_row *rows,
                  size_t n_rows)
{
    LOCK_GUARD(&pending->lock);
    for (size_t i = 0; i < n_rows; i++) {
        struct entry *entry = find_locked(pending, &rows[i].key);

        if (entry != nullptr && entry->row.place == rows[i].place) {
            entry->row.place = 0;
            pending->n_rows--;
            free_if_idle_locked(pending, entry);
        }
    }
}
