/* An intrusive hash table with chaining. Not thread-safe.
 *
 * The caller embeds a `struct hash_link` in each entry, owns the entries and
 * supplies their hashes. The table compares only hashes, and several entries
 * may have the same one.
 *
 * hash_u64() is a bijection, so a lookup by integer key needs no comparison:
 *
 *     inode = HASH_ENTRY(hash_table_find(&table, hash_u64(ino)),
 *                        struct inode, link);
 *
 * With any other key, the caller compares the candidates:
 *
 *     HASH_TABLE_FOR_EACH_MATCH(link, &table, hash_buffer(0, name, size)) {
 *         struct entry *entry = HASH_ENTRY(link, struct entry, link);
 *         ...
 *     }
 *
 * The hash functions are not keyed, and their values must not be stored or
 * sent to peers. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/mix64.h"

/* Only the table writes to a link. */
struct hash_link {
    struct hash_link *next; /* in the bucket */
    uint64_t hash;
};

/* A zeroed table is empty and ready for use. Callers may read `n_entries`. */
struct hash_table {
    size_t n_entries;
    size_t mask;                /* number of buckets, minus one */
    struct hash_link **buckets; /* owned; NULL until the table first grows */
    struct hash_link *initial;  /* the only bucket while `buckets` is NULL */
};

static inline uint64_t hash_u64(uint64_t key)
{
    return mix64(key);
}

/* Hash `size` bytes. `seed` is 0, or the integer part of a composite key. */
uint64_t hash_buffer(uint64_t seed, const void *bytes, size_t size);

/* Free the buckets, but not the entries. The table is then empty and can be
 * used again. */
void hash_table_close(struct hash_table *table);

/* Add an entry. This cannot fail: without memory to grow the table, the chains
 * get longer. */
void hash_table_insert(struct hash_table *table,
                       struct hash_link *link,
                       uint64_t hash);

/* Remove an entry, which must be in the table. The table never shrinks. */
void hash_table_remove(struct hash_table *table, struct hash_link *link);

/* The most recently inserted entry with this hash, and the next older entry
 * with the same hash as `link`. NULL if there is none. */
struct hash_link *hash_table_find(const struct hash_table *table,
                                  uint64_t hash);
struct hash_link *hash_table_find_next(const struct hash_link *link);

/* Iterate over all entries, in no particular order. NULL at the end. */
struct hash_link *hash_table_first(const struct hash_table *table);
struct hash_link *hash_table_next(const struct hash_table *table,
                                  const struct hash_link *link);

/* For a scan that is interrupted by insertions and removals: the first entry of
 * bucket `index`, from which `next` leads to the others. When the table grows,
 * no entry moves to a lower index. A scan by ascending index therefore misses
 * no entry that stays in the table, but may see one twice. */
size_t hash_table_n_buckets(const struct hash_table *table);
struct hash_link *hash_table_bucket(const struct hash_table *table,
                                    size_t index);

static inline void *hash_link_entry(struct hash_link *link, size_t offset)
{
    return link != nullptr ? (char *)link - offset : nullptr;
}

/* The entry that embeds `link` as `member`; NULL if `link` is NULL. */
#define HASH_ENTRY(link, type, member) \
    ((type *)hash_link_entry(link, offsetof(type, member)))

/* Loop over all entries, or over those with one hash. The macros declare
 * `link`. The body may remove and free the current entry, but must not remove
 * another one or insert one. */
// NOLINTBEGIN(bugprone-macro-parentheses): `link` is a declarator
#define HASH_TABLE_FOR_EACH(link, table)                                     \
    for (struct hash_link *link = hash_table_first(table), *link##_next;     \
         link != nullptr && (link##_next = hash_table_next(table, link), 1); \
         link = link##_next)

#define HASH_TABLE_FOR_EACH_MATCH(link, table, hash)                          \
    for (struct hash_link *link = hash_table_find(table, hash), *link##_next; \
         link != nullptr && (link##_next = hash_table_find_next(link), 1);    \
         link = link##_next)
// NOLINTEND(bugprone-macro-parentheses)
