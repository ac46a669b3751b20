/* The intrusive hash table. calloc() is wrapped so that growing can fail. */
#include <stdlib.h>

#include <check.h>

#include "common/container.h"
#include "common/hash_table.h"
#include "tests/run_suite.h"

constexpr unsigned ENTRIES = 1000;

struct entry {
    unsigned n_visits;
    struct hash_link link;
};

static bool is_out_of_memory;

// NOLINTBEGIN(readability-identifier-naming): the linker's names
void *__real_calloc(size_t n, size_t size);
void *__wrap_calloc(size_t n, size_t size);

void *__wrap_calloc(size_t n, size_t size)
{
    return is_out_of_memory ? nullptr : __real_calloc(n, size);
}
// NOLINTEND(readability-identifier-naming)

static struct entry *find(const struct hash_table *table, uint64_t key)
{
    return HASH_ENTRY(hash_table_find(table, hash_u64(key)), struct entry,
                      link);
}

static void insert(struct hash_table *table,
                   struct entry *entries,
                   unsigned from,
                   unsigned to)
{
    for (unsigned i = from; i < to; i++) {
        hash_table_insert(table, &entries[i].link, hash_u64(i));
    }
}

START_TEST(entries_are_found_until_they_are_removed)
{
    static struct entry entries[ENTRIES];
    struct hash_table table = { 0 };

    ck_assert_ptr_null(find(&table, 0));
    insert(&table, entries, 0, ENTRIES);
    ck_assert_uint_ge(hash_table_n_buckets(&table), ENTRIES);
    for (unsigned i = 0; i < ENTRIES; i += 2) {
        hash_table_remove(&table, &entries[i].link);
    }
    ck_assert_uint_eq(table.n_entries, ENTRIES / 2);
    for (unsigned i = 0; i < ENTRIES; i++) {
        ck_assert_ptr_eq(find(&table, i), i % 2 == 1 ? &entries[i] : nullptr);
    }
    hash_table_close(&table);
    ck_assert_ptr_null(find(&table, 1));
}
END_TEST

START_TEST(insertion_succeeds_without_memory)
{
    static struct entry entries[ENTRIES];
    struct hash_table table = { 0 };

    is_out_of_memory = true;
    insert(&table, entries, 0, ENTRIES / 2);
    is_out_of_memory = false;
    ck_assert_uint_eq(hash_table_n_buckets(&table), 1);
    ck_assert_ptr_eq(find(&table, 7), &entries[7]);
    insert(&table, entries, ENTRIES / 2, ENTRIES);
    for (unsigned i = 0; i < ENTRIES; i++) {
        ck_assert_ptr_eq(find(&table, i), &entries[i]);
    }
    hash_table_close(&table);
}
END_TEST

START_TEST(equal_hashes_are_found_newest_first)
{
    static struct entry entries[ENTRIES];
    struct hash_table table = { 0 };
    unsigned expected = ENTRIES;

    for (unsigned i = 0; i < ENTRIES; i++) {
        /* Two hashes that share a bucket. */
        hash_table_insert(&table, &entries[i].link, (uint64_t)(i % 2) << 40);
    }
    HASH_TABLE_FOR_EACH_MATCH (link, &table, 0) {
        expected -= 2;
        ck_assert_ptr_eq(link, &entries[expected].link);
        hash_table_remove(&table, link);
    }
    ck_assert_uint_eq(expected, 0);
    hash_table_close(&table);
}
END_TEST

START_TEST(iteration_allows_removing_the_current_entry)
{
    static struct entry entries[ENTRIES];
    struct hash_table table = { 0 };

    insert(&table, entries, 0, ENTRIES);
    HASH_TABLE_FOR_EACH (link, &table) {
        CONTAINER_OF(link, struct entry, link)->n_visits++;
        hash_table_remove(&table, link);
        *link = (struct hash_link){ 0 };
    }
    for (unsigned i = 0; i < ENTRIES; i++) {
        ck_assert_uint_eq(entries[i].n_visits, 1);
    }
    ck_assert_ptr_null(hash_table_first(&table));
    hash_table_close(&table);
}
END_TEST

START_TEST(a_bucket_scan_misses_nothing_while_the_table_grows)
{
    static struct entry entries[ENTRIES];
    struct hash_table table = { 0 };

    insert(&table, entries, 0, 100);
    for (size_t i = 0; i < hash_table_n_buckets(&table); i++) {
        for (struct hash_link *link = hash_table_bucket(&table, i);
             link != nullptr; link = link->next) {
            CONTAINER_OF(link, struct entry, link)->n_visits++;
        }
        if (i == 50) {
            insert(&table, entries, 100, ENTRIES);
        }
    }
    for (unsigned i = 0; i < 100; i++) {
        ck_assert_uint_ge(entries[i].n_visits, 1);
    }
    hash_table_close(&table);
}
END_TEST

START_TEST(a_buffer_hash_depends_on_the_seed_the_size_and_each_byte)
{
    char bytes[21] = { 0 };
    uint64_t hash = hash_buffer(0, bytes, sizeof bytes);

    ck_assert_uint_ne(hash_buffer(1, bytes, sizeof bytes), hash);
    for (size_t i = 0; i < sizeof bytes; i++) {
        ck_assert_uint_ne(hash_buffer(0, bytes, i), hash);
        bytes[i] = 1;
        ck_assert_uint_ne(hash_buffer(0, bytes, sizeof bytes), hash);
        bytes[i] = 0;
    }
    ck_assert_uint_eq(hash_buffer(0, bytes, sizeof bytes), hash);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("hash_table");
    TCase *tcase = tcase_create("hash_table");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, entries_are_found_until_they_are_removed);
    tcase_add_test(tcase, insertion_succeeds_without_memory);
    tcase_add_test(tcase, equal_hashes_are_found_newest_first);
    tcase_add_test(tcase, iteration_allows_removing_the_current_entry);
    tcase_add_test(tcase, a_bucket_scan_misses_nothing_while_the_table_grows);
    tcase_add_test(tcase,
                   a_buffer_hash_depends_on_the_seed_the_size_and_each_byte);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
