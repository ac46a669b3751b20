#include <stdlib.h>

#include <check.h>

#include "tests/lib/lock_model.h"
#include "tests/run_suite.h"

#include "client/lock/file_locks.h"
#include "client/lock/lock_ranges.h"

#define N_STEPS 20000u

static struct lock_range *ranges;
static struct file_lock_holder holders[2];

static Gabion__LockFile lock_of(uint64_t owner,
                                uint32_t type,
                                uint64_t first,
                                uint64_t last)
{
    Gabion__LockFile lock = GABION__LOCK_FILE__INIT;

    lock.owner = owner;
    lock.type = type;
    lock.first = first;
    lock.last = last;
    return lock;
}

static void set(uint64_t owner, uint32_t type, uint64_t first, uint64_t last)
{
    const Gabion__LockFile lock = lock_of(owner, type, first, last);

    ck_assert_int_eq(lock_ranges_set(&ranges, &lock, &holders[0]), 0);
}

static bool is_free(uint64_t owner,
                    uint32_t type,
                    uint64_t first,
                    uint64_t last)
{
    const Gabion__LockFile lock = lock_of(owner, type, first, last);

    return lock_ranges_find(ranges, &lock) == NULL;
}

static unsigned count(void)
{
    unsigned n = 0;

    for (const struct lock_range *range = ranges; range != NULL;
         range = range->next) {
        n++;
    }
    return n;
}

static void tear_down(void)
{
    lock_ranges_clear(&ranges);
    ck_assert_ptr_null(ranges);
}

START_TEST(each_byte_has_the_latest_lock_of_its_owner)
{
    struct lock_model model = { 0 };

    srand((unsigned)_i);
    for (unsigned step = 0; step < N_STEPS; step++) {
        struct lock_wish wish = lock_wish_draw();
        bool ok = lock_model_may(&model, &wish);

        ck_assert_msg(
            wish.type == FILE_LOCK_NONE ||
                is_free(wish.owner, wish.type, wish.first, wish.last) == ok,
            "seed %d step %u", _i, step);
        if (ok) {
            set(wish.owner, wish.type, wish.first, wish.last);
            lock_model_set(&model, &wish);
        }
        ck_assert_msg(count() == lock_model_count(&model), "seed %d step %u",
                      _i, step);
    }
}
END_TEST

START_TEST(a_lock_reaches_to_the_last_byte)
{
    set(1, FILE_LOCK_EXCLUSIVE, 5, INT64_MAX);
    ck_assert(!is_free(2, FILE_LOCK_SHARED, INT64_MAX, INT64_MAX));
    set(1, FILE_LOCK_NONE, INT64_MAX, INT64_MAX);
    ck_assert(is_free(2, FILE_LOCK_SHARED, INT64_MAX, INT64_MAX));
    ck_assert(!is_free(2, FILE_LOCK_SHARED, 0, INT64_MAX));
}
END_TEST

START_TEST(of_locks_in_the_way_the_first_is_told)
{
    const Gabion__LockFile wanted = lock_of(2, FILE_LOCK_EXCLUSIVE, 0, 99);

    set(1, FILE_LOCK_SHARED, 20, 29);
    set(3, FILE_LOCK_EXCLUSIVE, 10, 14);
    set(1, FILE_LOCK_EXCLUSIVE, 40, 49);
    ck_assert_uint_eq(lock_ranges_find(ranges, &wanted)->lock.first, 10);
}
END_TEST

START_TEST(locks_go_with_their_owner_or_holder)
{
    Gabion__LockFile lock = lock_of(1, FILE_LOCK_SHARED, 0, INT64_MAX);

    set(1, FILE_LOCK_SHARED, 0, 9);
    lock.whole = true;
    ck_assert_int_eq(lock_ranges_set(&ranges, &lock, &holders[1]), 0);
    ck_assert_uint_eq(count(), 2);
    lock_ranges_drop_owner(&ranges, 1);
    ck_assert_msg(count() == 1, "flock(2) goes by the holder");
    lock_ranges_drop_holder(&ranges, &holders[0]);
    ck_assert_uint_eq(count(), 1);
    lock_ranges_drop_holder(&ranges, &holders[1]);
    ck_assert_uint_eq(count(), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lock_ranges");
    TCase *tcase = tcase_create("lock_ranges");

    tcase_add_checked_fixture(tcase, NULL, tear_down);
    tcase_add_loop_test(tcase, each_byte_has_the_latest_lock_of_its_owner, 1,
                        4);
    tcase_add_test(tcase, a_lock_reaches_to_the_last_byte);
    tcase_add_test(tcase, of_locks_in_the_way_the_first_is_told);
    tcase_add_test(tcase, locks_go_with_their_owner_or_holder);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
