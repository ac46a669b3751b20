/* What files can use of the nodes' space. */

#include <check.h>

#include "cluster/map/cluster_space.h"
#include "tests/run_suite.h"

#define GIB       (UINT64_C(1) << 30)
#define NODES_MAX 8u

/* Nodes by their sizes and what is left, in GiB; size 0: it never answered. */
static const struct {
    const char *what;
    struct {
        uint64_t filesystem, total, available;
    } nodes[NODES_MAX];
    uint64_t total, available; /* net, in GiB */
} clusters[] = {
    { "six alike",
      { { 1, 60, 30 },
        { 2, 60, 30 },
        { 3, 60, 30 },
        { 4, 60, 30 },
        { 5, 60, 30 },
        { 6, 60, 30 } },
      240,
      120 },
    { "six on one filesystem, asked one after the other",
      { { 1, 60, 33 },
        { 1, 60, 32 },
        { 1, 60, 30 },
        { 1, 60, 31 },
        { 1, 60, 32 },
        { 1, 60, 33 } },
      40,
      20 },
    { "the smallest of six limits the others",
      { { 1, 60, 30 },
        { 2, 60, 30 },
        { 3, 60, 30 },
        { 4, 60, 30 },
        { 5, 60, 30 },
        { 6, 10, 5 } },
      40,
      20 },
    { "with an eighth and a seventh a full one is done without",
      { { 1, 60, 30 },
        { 2, 60, 30 },
        { 3, 60, 30 },
        { 4, 60, 30 },
        { 5, 60, 30 },
        { 6, 60, 30 },
        { 7, 60, 30 },
        { 8, 60, 0 } },
      320,
      140 },
    { "one that is away is taken for one of the others",
      { { 1, 60, 30 },
        { 2, 60, 30 },
        { 3, 60, 30 },
        { 4, 60, 30 },
        { 5, 60, 30 },
        { 9, 0, 0 } },
      240,
      120 },
    { "three that are away are assumed to share the filesystem of the others",
      { { 1, 60, 30 },
        { 1, 60, 30 },
        { 1, 60, 30 },
        { 1, 0, 0 },
        { 1, 0, 0 },
        { 1, 0, 0 } },
      40,
      20 },
    { "nothing is left",
      { { 1, 60, 0 },
        { 2, 60, 0 },
        { 3, 60, 0 },
        { 4, 60, 0 },
        { 5, 60, 0 },
        { 6, 60, 0 } },
      240,
      0 },
    { "too few", { { 1, 60, 30 }, { 2, 60, 30 } }, 0, 0 },
};

static const struct objio_policy policy = { .k = 4, .m = 2 };

static size_t make_nodes(int i, struct node_space *nodes)
{
    size_t n = 0;

    while (n < NODES_MAX && clusters[i].nodes[n].filesystem != 0) {
        nodes[n] = (struct node_space){
            .node = (uint32_t)n + 1,
            .is_known = clusters[i].nodes[n].total > 0,
            .filesystem = clusters[i].nodes[n].filesystem,
            .total = clusters[i].nodes[n].total * GIB,
            .available = clusters[i].nodes[n].available * GIB,
        };
        n++;
    }
    return n;
}

START_TEST(space_is_what_whole_stripes_fit_into)
{
    struct node_space nodes[NODES_MAX];
    struct cluster_space space = { nodes, make_nodes(_i, nodes) };
    uint64_t total;
    uint64_t available;

    cluster_space_sum(&space, &policy, &total, &available);
    ck_assert_msg((total + 1024) / GIB == clusters[_i].total &&
                      (available + 1024) / GIB == clusters[_i].available,
                  "%s: %f of %f GiB", clusters[_i].what,
                  (double)available / GIB, (double)total / GIB);
}
END_TEST

START_TEST(a_node_can_be_spared_when_the_others_have_room)
{
    struct node_space nodes[NODES_MAX];
    struct cluster_space space = { nodes, make_nodes(3, nodes) };

    for (size_t i = 0; i < space.n; i++) {
        nodes[i].stored = nodes[i].total - nodes[i].available;
    }
    ck_assert(cluster_space_fits_without(&space, &policy, 8));
    for (size_t i = 0; i < space.n; i++) {
        nodes[i].available = 5 * GIB;
        nodes[i].stored = 55 * GIB;
    }
    ck_assert(!cluster_space_fits_without(&space, &policy, 8));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cluster_space");
    TCase *tcase = tcase_create("cluster_space");

    tcase_add_loop_test(tcase, space_is_what_whole_stripes_fit_into, 0,
                        (int)(sizeof clusters / sizeof *clusters));
    tcase_add_test(tcase, a_node_can_be_spared_when_the_others_have_room);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
