#include <check.h>

#include "tests/run_suite.h"

#include "client/file/sync_route.h"

/* Returns how many of `n` calls used objects. Every 50th of those stalls. */
static int run(struct sync_route *route,
               int n,
               int64_t inline_ns,
               int64_t object_ns)
{
    int n_objects = 0;

    for (int i = 0; i < n; i++) {
        if (sync_route_uses_objects(route)) {
            sync_route_note(route,
                            n_objects++ % 50 == 0 ? 20 * object_ns : object_ns);
        } else {
            sync_route_note(route, inline_ns);
        }
    }
    return n_objects;
}

START_TEST(a_file_finds_the_faster_route)
{
    struct sync_route route = { 0 };

    ck_assert_int_eq(run(&route, 16, 9000, 5000), 0);
    ck_assert_int_gt(run(&route, 10000, 9000, 5000), 9700);
    ck_assert_int_lt(run(&route, 10000, 9000, 50000), 30);
}
END_TEST

START_TEST(a_stall_of_inline_calls_is_forgotten)
{
    struct sync_route route = { 0 };

    sync_route_note(&route, 100000000);
    ck_assert_int_lt(run(&route, 10000, 2000, 50000), 1100);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("sync_route");
    TCase *tc = tcase_create("sync_route");

    tcase_add_test(tc, a_file_finds_the_faster_route);
    tcase_add_test(tc, a_stall_of_inline_calls_is_forgotten);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
