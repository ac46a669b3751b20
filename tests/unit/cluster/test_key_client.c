/* Getting a key from nodes of which some have it, and some are silent. */
#include <errno.h>

#include <check.h>

#include "cluster/calls/key_client.h"
#include "common/clock.h"
#include "common/rpc/rpc_server.h"
#include "proto/services.pb-c.h"
#include "tests/lib/host_dirs.h"
#include "tests/run_suite.h"

#define NODES 4u

/* Longer than any test should take. */
#define LONG_MS 20000

/* What a node answers; SILENT: it is not there. */
enum answer {
    SILENT = -1,
    HAS_IT = 0
};

static struct cluster_map *map;
static struct rpc_client *client;
static struct rpc_server *servers[NODES];
static int answers[NODES]; /* an enum answer, or an errno */
static unsigned n_asked;   /* atomic */

static void serve(struct rpc_request *rpc, void *context)
{
    static uint8_t key[CIPHER_KEY_SIZE] = { 7 };
    int *answer = context;
    Gabion__GetKeyReply reply;

    (void)__atomic_add_fetch(&n_asked, 1, __ATOMIC_RELAXED);
    gabion__get_key_reply__init(&reply);
    reply.error = *answer;
    if (*answer == EAGAIN) { /* it hears of the key meanwhile */
        *answer = ENOKEY;
    } else if (*answer == HAS_IT) {
        reply.key = (ProtobufCBinaryData){ sizeof key, key };
    }
    rpc_reply(rpc, &reply.base, NULL, 0, 0);
}

static void setup(void)
{
    n_asked = 0;
    make_hosts(NODES);
    map = make_map(7, NODES, "copies:1");
    ck_assert_int_eq(rpc_client_new(false, &client), 0);
}

static void teardown(void)
{
    rpc_client_free(client);
    for (size_t i = 0; i < NODES; i++) {
        if (servers[i] != NULL) {
            rpc_server_stop(servers[i], 0);
        }
        rpc_server_free(servers[i]);
        servers[i] = NULL;
    }
    cluster_map_unref(map);
    remove_hosts();
}

/* Ask for a key when the nodes answer so. */
static int get(const int nodes[NODES], int64_t patience_ms)
{
    const struct key_query query = { .number = 1,
                                     .deadline_ms =
                                         clock_mono_ms() + patience_ms };
    struct errmsg msg = { "" };
    struct cipher_key key;

    for (size_t i = 0; i < NODES; i++) {
        const struct rpc_binding method = {
            .method = &rpc_cluster_get_key,
            .handler = serve,
            .context = &answers[i],
        };

        answers[i] = nodes[i];
        if (nodes[i] != SILENT) {
            ck_assert_int_eq(
                rpc_server_new(&(struct rpc_guard){ .listen = addresses[i] },
                               &method, 1, 1, &servers[i], &msg),
                0);
            ck_assert_int_eq(rpc_server_start(servers[i]), 0);
        }
    }
    return key_client_get(client, map, &query, &key, &msg);
}

START_TEST(one_of_the_nodes_has_it)
{
    const int nodes[NODES] = { SILENT, SILENT, ENOKEY, HAS_IT };

    ck_assert_int_eq(get(nodes, LONG_MS), 0);
}
END_TEST

START_TEST(what_no_node_has_is_asked_for_once)
{
    const int nodes[NODES] = { ENOKEY, ENOKEY, ENOKEY, ENOKEY };

    ck_assert_int_eq(get(nodes, LONG_MS), -ENOKEY);
    ck_assert_uint_eq(n_asked, NODES);
}
END_TEST

START_TEST(who_has_not_heard_of_it_is_asked_again)
{
    const int nodes[NODES] = { ENOKEY, EAGAIN, ENOKEY, ENOKEY };

    ck_assert_int_eq(get(nodes, LONG_MS), -ENOKEY);
    ck_assert_uint_gt(n_asked, NODES);
}
END_TEST

START_TEST(silence_is_no_refusal)
{
    const int nodes[NODES] = { SILENT, SILENT, SILENT, SILENT };
    int rc = get(nodes, 0);

    ck_assert(rc == -EHOSTUNREACH || rc == -ETIMEDOUT);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("key_client");
    TCase *tcase = tcase_create("key_client");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, one_of_the_nodes_has_it);
    tcase_add_test(tcase, what_no_node_has_is_asked_for_once);
    tcase_add_test(tcase, who_has_not_heard_of_it_is_asked_again);
    tcase_add_test(tcase, silence_is_no_refusal);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
