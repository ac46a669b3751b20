#include <errno.h>

#include <check.h>

#include "ctl/util/host_alias.h"
#include "tests/run_suite.h"

/* The third node is new. No name needs a name server. */
static struct {
    char addresses[3][16];
    uint32_t zone;
    int rc;
} cases[] = {
    { { "127.0.0.1:1", "127.0.0.2:1", "127.0.0.3:1" }, 0, 0 },
    { { "127.0.0.1:1", "127.0.0.2:1", "localhost:2" }, 0, -EINVAL },
    { { "127.0.0.1:1", "127.0.0.2:1", "localhost:2" }, 7, 0 },
    { { "127.0.0.1:1", "127.0.0.2:1", "127.0.1.1:2" }, 0, -EINVAL },
    { { "127.0.0.1:1", "127.0.0.2:1", "127.2:2" }, 0, -EINVAL },
    { { "127.0.0.1:1", "localhost:2", "LOCALHOST:3" }, 0, 0 },
    { { "127.0.0.1:1", "localhost:2", "127.0.0.2:1" }, 0, 0 },
};

START_TEST(only_a_new_spelling_of_a_known_host_is_refused)
{
    struct cluster_node nodes[3];
    struct errmsg msg = { "" };

    for (size_t i = 0; i < 3; i++) {
        nodes[i] = (struct cluster_node){ .address = cases[_i].addresses[i],
                                          .zone = cases[_i].zone };
    }
    ck_assert_int_eq(host_alias_check(nodes, 2, 3, &msg), cases[_i].rc);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("host_alias");
    TCase *tcase = tcase_create("host_alias");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, only_a_new_spelling_of_a_known_host_is_refused,
                        0, sizeof cases / sizeof *cases);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
