/* With which nodes a node compares its disk. */
#include <check.h>

#include "common/object/disk_class.h"
#include "common/rpc/path/path_watch.h"
#include "storaged/health/pace_peers.h"
#include "tests/run_suite.h"

constexpr unsigned N_NODES = 9;

/* A node's entry stands in for its peer. */
static struct cluster_node nodes[N_NODES];

typeof(path_watch_find) __wrap_path_watch_find;
typeof(path_watch_distance_us) __wrap_path_watch_distance_us;
typeof(rpc_client_node) __wrap_rpc_client_node;

struct rpc_peer *__wrap_path_watch_find(struct rpc_client *,
                                        uint32_t node,
                                        bool *ret_is_sound)
{
    *ret_is_sound = true;
    return (void *)&nodes[node - 1];
}

uint32_t __wrap_path_watch_distance_us(struct rpc_client *, uint32_t node)
{
    return node;
}

int __wrap_rpc_client_node(struct rpc_client *,
                           uint32_t node,
                           const char *,
                           struct rpc_peer **ret_peer)
{
    *ret_peer = (void *)&nodes[node - 1];
    return 0;
}

START_TEST(a_disk_is_compared_within_its_class)
{
    static char address[] = "127.0.0.1:1";
    const struct cluster_map map = { .nodes = nodes, .n_nodes = N_NODES };
    struct pace_peers peers = { 0 };

    for (uint32_t i = 0; i < N_NODES; i++) {
        nodes[i] =
            (struct cluster_node){ .id = i + 1,
                                   .address = address,
                                   .disk_class = i % 3 == 0 ? DISK_CLASS_SSD
                                                            : DISK_CLASS_HDD };
    }
    pace_peers_choose(&peers, &map, nodes[_i].id);
    ck_assert_uint_eq(peers.n, _i % 3 == 0 ? 2 : 5);
    for (size_t i = 0; i < peers.n; i++) {
        const struct cluster_node *node = (void *)peers.list[i];

        ck_assert_uint_eq(node->disk_class, nodes[_i].disk_class);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("pace_peers");
    TCase *tc = tcase_create("pace_peers");

    tcase_add_loop_test(tc, a_disk_is_compared_within_its_class, 0, N_NODES);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
