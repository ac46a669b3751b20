/* The list of the objects that a shard has recently committed. */
#include <errno.h>
#include <stdlib.h>

#include <check.h>

#include "storaged/meta/db/recent_objects.h"
#include "tests/run_suite.h"

START_TEST(the_recent_objects_are_listed_completely_or_not_at_all)
{
    struct recent_objects recent;
    struct object_id *ids;
    int64_t begin_ms;
    size_t n;

    recent_objects_init(&recent);
    begin_ms = recent.complete_ms;
    ck_assert_int_eq(recent_objects_list(&recent, begin_ms - 1, &ids, &n),
                     -ERANGE);
    for (uint64_t serial = RECENT_OBJECTS_MAX; serial > 0; serial--) {
        recent_objects_add(&recent, &(struct object_id){ 1, serial });
    }
    ck_assert_int_eq(recent_objects_list(&recent, begin_ms, &ids, &n), 0);
    ck_assert_uint_eq(n, RECENT_OBJECTS_MAX);
    ck_assert_uint_eq(ids[0].serial, 1);
    free(ids);
    recent_objects_add(&recent, &(struct object_id){ 2, 1 });
    ck_assert_int_eq(recent_objects_list(&recent, begin_ms, &ids, &n), -ERANGE);
    recent_objects_close(&recent);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("recent_objects");
    TCase *tcase = tcase_create("recent_objects");

    tcase_add_test(tcase,
                   the_recent_objects_are_listed_completely_or_not_at_all);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
