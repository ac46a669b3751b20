#include "common/hash_table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* The size of the first bucket array; a power of two. */
constexpr unsigned BUCKETS_MIN = 16;

uint64_t hash_buffer(uint64_t seed, const void *bytes, size_t size)
{
    const char *at = bytes;
    uint64_t hash = mix64(seed) ^ size;
    uint64_t word;

    for (; size >= sizeof word; size -= sizeof word, at += sizeof word) {
        memcpy(&word, at, sizeof word);
        hash = mix64(hash) ^ word;
    }
    word = 0;
    if (size > 0) {
        memcpy(&word, at, size);
    }
    return mix64(mix64(hash) ^ word);
}

void hash_table_close(struct hash_table *table)
{
    free(table->buckets);
    *table = (struct hash_table){ 0 };
}

static struct hash_link *chain_of(const struct hash_table *table, uint64_t hash)
{
    return table->buckets != nullptr ? table->buckets[hash & table->mask]
                                     : table->initial;
}

static struct hash_link **bucket_of(struct hash_table *table, uint64_t hash)
{
    return table->buckets != nullptr ? &table->buckets[hash & table->mask]
                                     : &table->initial;
}

static void grow(struct hash_table *table)
{
    size_t n = table->buckets != nullptr ? 2 * (table->mask + 1) : BUCKETS_MIN;
    struct hash_link **buckets = calloc(n, sizeof(struct hash_link *));

    if (buckets == nullptr) {
        return;
    }
    for (size_t i = 0; i <= table->mask; i++) {
        struct hash_link *reversed = nullptr;
        struct hash_link *next;

        /* Reverse each chain twice, so that equal hashes keep their order. */
        for (struct hash_link *at = chain_of(table, i); at != nullptr;
             at = next) {
            next = at->next;
            at->next = reversed;
            reversed = at;
        }
        for (struct hash_link *at = reversed; at != nullptr; at = next) {
            next = at->next;
            at->next = buckets[at->hash & (n - 1)];
            buckets[at->hash & (n - 1)] = at;
        }
    }
    free(table->buckets);
    table->buckets = buckets;
    table->mask = n - 1;
    table->initial = nullptr;
}

void hash_table_insert(struct hash_table *table,
                       struct hash_link *link,
                       uint64_t hash)
{
    struct hash_link **bucket;

    if (table->n_entries > table->mask) {
        grow(table);
    }
    bucket = bucket_of(table, hash);
    *link = (struct hash_link){ .next = *bucket, .hash = hash };
    *bucket = link;
    table->n_entries++;
}

void hash_table_remove(struct hash_table *table, struct hash_link *link)
{
    struct hash_link **place = bucket_of(table, link->hash);

    while (*place != link) {
        assert(*place != nullptr);
        place = &(*place)->next;
    }
    *place = link->next;
    table->n_entries--;
}

static struct hash_link *first_match(struct hash_link *link, uint64_t hash)
{
    while (link != nullptr && link->hash != hash) {
        link = link->next;
    }
    return link;
}

struct hash_link *hash_table_find(const struct hash_table *table, uint64_t hash)
{
    return first_match(chain_of(table, hash), hash);
}

struct hash_link *hash_table_find_next(const struct hash_link *link)
{
    return first_match(link->next, link->hash);
}

static struct hash_link *first_from(const struct hash_table *table,
                                    size_t index)
{
    struct hash_link *link = nullptr;

    for (; link == nullptr && index <= table->mask; index++) {
        link = chain_of(table, index);
    }
    return link;
}

struct hash_link *hash_table_first(const struct hash_table *table)
{
    return table->n_entries > 0 ? first_from(table, 0) : nullptr;
}

struct hash_link *hash_table_next(const struct hash_table *table,
                                  const struct hash_link *link)
{
    return link->next != nullptr
               ? link->next
               : first_from(table, (link->hash & table->mask) + 1);
}

size_t hash_table_n_buckets(const struct hash_table *table)
{
    return table->mask + 1;
}

struct hash_link *hash_table_bucket(const struct hash_table *table,
                                    size_t index)
{
    assert(index <= table->mask);
    return chain_of(table, index);
}
