/* Pausing all shards, against two fake leaders. */
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <check.h>

#include "cluster/snapshot/cluster_pause.h"
#include "common/rpc/rpc_server.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"
#include "tests/run_suite.h"

/* Shard 0 coordinates it, and shard 1 has prepared a part. */
constexpr unsigned TXN = 7;

static struct rpc_server *server;
static struct cluster_map *map;
static struct shard_calls calls;
static struct cluster_pause attempt;
static struct errmsg msg;

static struct fake {
    atomic_bool is_committed;
    atomic_int n_polls_to_finish; /* at shard 1, as the next two */
    atomic_bool has_no_leader;
    atomic_bool loses_pause; /* once */
    atomic_bool is_old;      /* it knows no flush */
    atomic_int n_flushes_to_refuse;
    atomic_bool is_paused[2];
    atomic_int n_polls;
    int n_captures;
} fake;

static void serve(struct rpc_request *rpc, void *)
{
    const Gabion__PauseRequest *request =
        (const Gabion__PauseRequest *)rpc_request_message(rpc);
    bool is_second = request->shard == 1;
    Gabion__PreparedTxn part = GABION__PREPARED_TXN__INIT;
    Gabion__PreparedTxn *parts = &part;
    uint64_t session = 42;
    Gabion__PauseReply reply;

    gabion__pause_reply__init(&reply);
    part.number = TXN;
    reply.prepared = &parts;
    reply.committed = &part.number;
    reply.late_session = &session;
    if (is_second && (fake.has_no_leader || (request->flush_ms > 0 &&
                                             fake.n_flushes_to_refuse-- > 0))) {
        reply.error = EREMCHG;
    } else if (request->flush_ms > 0 && !fake.is_old) {
        reply.n_late_session = 1;
    } else if (request->ms > 0) {
        fake.n_polls++;
        fake.is_paused[request->shard] =
            !is_second || !atomic_exchange(&fake.loses_pause, false);
        reply.n_committed = !is_second && fake.is_committed;
        reply.n_prepared = is_second && --fake.n_polls_to_finish > 0;
    } else if (!atomic_exchange(&fake.is_paused[request->shard], false)) {
        reply.error = ESTALE;
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

static int capture(struct cluster_pause *pause, struct errmsg *)
{
    ck_assert(fake.is_paused[0]);
    fake.n_captures++;
    return cluster_pause_end(pause);
}

static void setup(void)
{
    const struct rpc_binding method = { &rpc_meta_pause, serve, nullptr };
    char path[] = "/tmp/gabion-test-pause-XXXXXX";
    int fd = mkstemp(path);

    fake = (struct fake){ .n_captures = 0 };
    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" }, &method,
                       1, 1, &server, &msg),
        0);
    ck_assert_int_eq(rpc_server_start(server), 0);
    (void)dprintf(fd,
                  "[cluster]\nid=0123456789abcdef\npolicy=copies:1\nshards=2\n"
                  "[node 1]\naddress=127.0.0.1:%d\n",
                  rpc_server_port(server));
    (void)close(fd);
    ck_assert_int_eq(cluster_map_load(path, &map, &msg), 0);
    (void)unlink(path);
    calls = (struct shard_calls){ .map = map };
    ck_assert_int_eq(rpc_client_new(true, &calls.rpc), 0);
    attempt = (struct cluster_pause){ .calls = &calls, .capture = capture };
}

static void teardown(void)
{
    shard_calls_close(&calls);
    rpc_client_free(calls.rpc);
    cluster_map_unref(map);
    rpc_server_stop(server, 0);
    rpc_server_free(server);
}

START_TEST(capture_waits_only_for_committed_transactions)
{
    fake.is_committed = _i;
    fake.n_polls_to_finish = 10;
    ck_assert_int_eq(cluster_pause_run(&attempt, &msg), 0);
    ck_assert_int_eq(fake.n_polls_to_finish <= 0, _i);
}
END_TEST

START_TEST(late_mount_is_recorded_once_and_old_nodes_need_no_flush)
{
    fake.is_old = _i;
    ck_assert_int_eq(cluster_pause_run(&attempt, &msg), 0);
    ck_assert_uint_eq(attempt.n_late, _i == 0);
}
END_TEST

START_TEST(lost_pause_repeats_the_attempt)
{
    fake.loses_pause = true;
    ck_assert_int_eq(cluster_pause_run(&attempt, &msg), 0);
    ck_assert_int_ge(fake.n_polls, 4);
    ck_assert_int_ge(fake.n_captures, 1);
}
END_TEST

START_TEST(shard_without_a_leader_pauses_no_other)
{
    fake.has_no_leader = true;
    ck_assert_int_eq(cluster_pause_run(&attempt, &msg), -EHOSTUNREACH);
    ck_assert_ptr_nonnull(strstr(msg.text, "shard 1 has no leader"));
    ck_assert_int_eq(fake.n_polls, 0);
}
END_TEST

START_TEST(flush_waits_for_an_election)
{
    fake.n_flushes_to_refuse = 5;
    ck_assert_int_eq(cluster_pause_flush(calls.rpc, map, &msg), 0);
    ck_assert_int_lt(fake.n_flushes_to_refuse, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cluster_pause");
    TCase *tcase = tcase_create("cluster_pause");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, capture_waits_only_for_committed_transactions, 0,
                        2);
    tcase_add_loop_test(
        tcase, late_mount_is_recorded_once_and_old_nodes_need_no_flush, 0, 2);
    tcase_add_test(tcase, lost_pause_repeats_the_attempt);
    tcase_add_test(tcase, shard_without_a_leader_pauses_no_other);
    tcase_add_test(tcase, flush_waits_for_an_election);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
