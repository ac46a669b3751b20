/* The stubs, their routes and the search for a leader, against a fake node. */
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <check.h>

#include "cluster/calls/routes.h"
#include "common/rpc/rpc_server.h"
#include "tests/run_suite.h"

constexpr int PATIENCE_MS = 60000;
constexpr unsigned MISSING = 9; /* an inode, and a node */

static struct rpc_server *server;
static struct cluster_map *map;
static struct leader_call call;
static struct errmsg msg;
static uint32_t replier;
static atomic_int n_calls;
static atomic_int n_refusals;
static atomic_bool has_circle;

/* Return the request's inode, with its cluster as size and shard as owner. */
static void serve(struct rpc_request *rpc, void *)
{
    const Gabion__GetAttrRequest *request =
        (const void *)rpc_request_message(rpc);
    Gabion__Attr attr = GABION__ATTR__INIT;
    Gabion__AttrReply reply;

    gabion__attr_reply__init(&reply);
    attr.ino = request->ino;
    attr.size = request->cluster;
    attr.uid = request->shard;
    reply.attr = &attr;
    if (++n_calls <= n_refusals) {
        reply.error = EREMCHG;
        reply.leader = has_circle ? (unsigned)n_calls % 2 + 1 : MISSING;
    } else if (request->ino == MISSING) {
        reply.error = ENOENT;
        reply.detail = stub_text("no such inode");
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

/* All nodes of the map are the one server. */
static void load_map(bool has_two_nodes)
{
    char path[] = "/tmp/gabion-test-routes-XXXXXX";
    int fd = mkstemp(path);

    (void)dprintf(fd,
                  "[cluster]\nid=0123456789abcdef\npolicy=copies:1\nshards=2\n"
                  "[node 1]\naddress=127.0.0.1:%d\n",
                  rpc_server_port(server));
    if (has_two_nodes) {
        (void)dprintf(fd, "[node 2]\naddress=localhost:%d\n",
                      rpc_server_port(server));
    }
    (void)close(fd);
    ck_assert_int_eq(cluster_map_load(path, &map, &msg), 0);
    (void)unlink(path);
}

static void setup(void)
{
    const struct rpc_binding method = { &rpc_meta_get_attr, serve, nullptr };

    n_calls = 0;
    n_refusals = 0;
    has_circle = false;
    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" }, &method,
                       1, 1, &server, &msg),
        0);
    ck_assert_int_eq(rpc_server_start(server), 0);
    load_map(false);
    call = (struct leader_call){ .map = map,
                                 .shard = 1,
                                 .timeout_ms = PATIENCE_MS,
                                 .attempt_ms = PATIENCE_MS,
                                 .replier = &replier,
                                 .msg = &msg };
    ck_assert_int_eq(rpc_client_new(true, &call.rpc), 0);
}

static void teardown(void)
{
    rpc_client_free(call.rpc);
    cluster_map_unref(map);
    rpc_server_stop(server, 0);
    rpc_server_free(server);
}

START_TEST(omitted_strings_are_empty)
{
    Gabion__AddNodeRequest request =
        ADD_NODE_REQUEST(.zone_name = stub_text("a"));

    ck_assert_str_eq(request.address, "");
    ck_assert_str_eq(request.zone_name, "a");
}
END_TEST

START_TEST(addressed_request_reaches_the_leader_despite_false_hints)
{
    Gabion__AttrReply *reply;

    n_refusals = 2;
    ck_assert_int_eq(CALL_GET_ATTR(to_leader(&call), &reply, .ino = 7), 0);
    ck_assert_int_eq(n_calls, 3);
    ck_assert_uint_eq(reply->attr->ino, 7);
    ck_assert_uint_eq(reply->attr->size, map->id);
    ck_assert_uint_eq(reply->attr->uid, 1);
    gabion__attr_reply__free_unpacked(reply, nullptr);
}
END_TEST

START_TEST(error_of_the_leader_is_final_and_leaves_no_reply)
{
    Gabion__AttrReply stale;
    Gabion__AttrReply *reply = &stale;

    ck_assert_int_eq(CALL_GET_ATTR(to_leader(&call), &reply, .ino = MISSING),
                     -ENOENT);
    ck_assert_ptr_null(reply);
    ck_assert_int_eq(n_calls, 1);
    ck_assert_uint_eq(replier, 1);
    ck_assert_str_eq(msg.text, "no such inode");
}
END_TEST

START_TEST(search_ends_at_the_deadline)
{
    n_refusals = INT32_MAX;
    call.timeout_ms = 120;
    call.unreachable_text = "no leader";
    ck_assert_int_eq(CALL_GET_ATTR(to_leader(&call), nullptr, .ino = 7),
                     -EHOSTUNREACH);
    ck_assert_int_le(n_calls, 3); /* it has rested between them */
    ck_assert_uint_eq(replier, 0);
    ck_assert_str_eq(msg.text, "no leader");
}
END_TEST

START_TEST(search_rests_in_a_circle_of_hints)
{
    cluster_map_unref(map);
    load_map(true);
    has_circle = true;
    n_refusals = INT32_MAX;
    call.map = map;
    call.timeout_ms = 500;
    ck_assert_int_eq(CALL_GET_ATTR(to_leader(&call), nullptr, .ino = 7),
                     -EHOSTUNREACH);
    ck_assert_int_le(n_calls, 15);
}
END_TEST

static bool has_called(void *)
{
    return n_calls > 0;
}

START_TEST(abort_prevents_only_the_next_attempt)
{
    n_refusals = _i;
    call.should_abort = has_called;
    ck_assert_int_eq(CALL_GET_ATTR(to_leader(&call), nullptr, .ino = 7),
                     _i == 0 ? 0 : -ECANCELED);
    ck_assert_int_eq(n_calls, 1);
}
END_TEST

START_TEST(node_gets_one_attempt)
{
    struct node_call node =
        NODE_CALL(call.rpc, map->id, 1, map->nodes->address, PATIENCE_MS);

    n_refusals = 1;
    ck_assert_int_eq(CALL_GET_ATTR(to_node(&node), nullptr, .ino = 7),
                     -EREMCHG);
    ck_assert(node.has_replied);
    ck_assert_int_eq(CALL_READ_LINK(to_node(&node), nullptr, .ino = 7),
                     -ENOSYS);
    ck_assert(!node.has_replied);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("routes");
    TCase *tcase = tcase_create("routes");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, omitted_strings_are_empty);
    tcase_add_test(tcase,
                   addressed_request_reaches_the_leader_despite_false_hints);
    tcase_add_test(tcase, error_of_the_leader_is_final_and_leaves_no_reply);
    tcase_add_test(tcase, search_ends_at_the_deadline);
    tcase_add_test(tcase, search_rests_in_a_circle_of_hints);
    tcase_add_loop_test(tcase, abort_prevents_only_the_next_attempt, 0, 2);
    tcase_add_test(tcase, node_gets_one_attempt);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
