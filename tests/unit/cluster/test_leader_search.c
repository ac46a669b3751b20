#include <check.h>

#include "cluster/calls/leader_search.h"
#include "tests/run_suite.h"

constexpr unsigned N_CALLS = 6;

/* The replicas are on nodes 1 and up. */
static const struct {
    unsigned n_replicas;
    uint32_t presumed;
    uint32_t hints[5]; /* by node */
    uint32_t called[N_CALLS];
} cases[] = {
    { 1, 0, { 0 }, { 1, 1, 1, 1, 1, 1 } },
    { 3, 0, { 0 }, { 1, 2, 3, 1, 2, 3 } },
    { 3, 1, { 0 }, { 1, 2, 3, 1, 2, 3 } },
    { 3, 4, { 0 }, { 4, 1, 2, 3, 1, 2 } },
    { 3, 0, { [1] = 1 }, { 1, 2, 3, 1, 2, 3 } },
    { 3, 0, { [1] = 3 }, { 1, 3, 2, 3, 1, 3 } },
    { 2, 0, { [1] = 4 }, { 1, 4, 2, 1, 4, 2 } },
};

START_TEST(hints_are_followed_and_hide_no_replica)
{
    const struct cluster_shard shard = { .replicas = { 1, 2, 3 },
                                         .n_replicas = cases[_i].n_replicas };
    struct leader_search search = { .node = cases[_i].presumed };

    for (size_t i = 0; i < N_CALLS; i++) {
        uint32_t node = leader_search_node(&search, &shard);
        bool is_followed;

        ck_assert_uint_eq(node, cases[_i].called[i]);
        is_followed =
            leader_search_advance(&search, &shard, cases[_i].hints[node]);
        ck_assert(is_followed == (search.node == cases[_i].hints[node]));
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("leader_search");
    TCase *tcase = tcase_create("leader_search");

    tcase_add_loop_test(tcase, hints_are_followed_and_hide_no_replica, 0,
                        sizeof cases / sizeof *cases);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
