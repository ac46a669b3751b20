#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "common/buf.h"
#include "common/clock.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_message.h"
#include "common/rpc/rpc_metrics.h"
#include "common/rpc/rpc_server.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "tests/lib/rpc_world.h"
#include "tests/run_suite.h"

/* ------------------------------------------------------------- round trips */

static const size_t sizes[] = { 0, 1, 4095, 256 << 10, 1 << 20 };

START_TEST(payload_arrives_whole)
{
    size_t size = sizes[(size_t)_i / 2];
    enum rpc_lane lane = _i % 2 == 0 ? RPC_CONTROL : RPC_DATA;
    struct buf *buf = buf_new(size + 1);

    ck_assert_ptr_nonnull(buf);
    rpc_fill(buf->data, size);
    ck_assert_int_eq(rpc_put(peer, lane, buf, size), 0);
    ck_assert_int_eq(rpc_get(peer, lane, size), 0);
    rpc_unref_last(buf);
}
END_TEST

START_TEST(a_handler_may_answer_from_another_thread)
{
    for (int i = 0; i < 50; i++) {
        ck_assert_int_eq(rpc_sync(ORDER_DEFER, SOON_MS), 0);
    }
}
END_TEST

static const struct {
    int refused;
    int seen;
} refusals[] = { { EINVAL, -EINVAL }, { EACCES, -EACCES }, { ENOSYS, -ENOSYS },
                 { ENOMEM, -EAGAIN }, { EAGAIN, -EAGAIN }, { EIO, -EPROTO } };

START_TEST(a_refusal_reaches_the_caller)
{
    ck_assert_int_eq(
        rpc_sync(ORDER_REFUSE + (uint64_t)refusals[_i].refused, SOON_MS),
        refusals[_i].seen);
    ck_assert(rpc_peer_is_up(peer));
}
END_TEST

START_TEST(an_unknown_method_is_ENOSYS)
{
    for (int i = 0; i < 5; i++) {
        Gabion__ScrubRequest request = GABION__SCRUB_REQUEST__INIT;
        struct rpc_call call = { RPC_CALL(rpc_block_scrub, &request),
                                 .deadline_ms = clock_mono_ms() + SOON_MS };

        ck_assert_int_eq(rpc_call_sync(client, peer, &call), -ENOSYS);
        ck_assert_ptr_null(call.reply);
        rpc_call_clear(&call);
    }
}
END_TEST

START_TEST(an_answer_of_another_type_is_EPROTO)
{
    Gabion__SyncBlocksRequest request = GABION__SYNC_BLOCKS_REQUEST__INIT;
    struct rpc_method method = rpc_block_sync_blocks;
    struct rpc_call call = { .method = &method,
                             .request = &request.base,
                             .deadline_ms = clock_mono_ms() + SOON_MS };

    method.reply_type = &gabion__block_key__descriptor;
    ck_assert_int_eq(rpc_call_sync(client, peer, &call), -EPROTO);
    ck_assert_ptr_null(call.reply);
    rpc_call_clear(&call);
}
END_TEST

START_TEST(a_message_too_large_is_EMSGSIZE)
{
    struct buf *buf = buf_new(RPC_MESSAGE_SIZE_MAX);

    ck_assert_ptr_nonnull(buf);
    memset(buf->data, 1, buf->size);
    ck_assert_int_eq(rpc_put(peer, RPC_DATA, buf, RPC_MESSAGE_SIZE_MAX),
                     -EMSGSIZE);
    ck_assert_int_eq(rpc_put(peer, RPC_DATA, buf, RPC_MESSAGE_SIZE_MAX - 4096),
                     0);
    ck_assert_int_eq(rpc_get(peer, RPC_DATA, RPC_MESSAGE_SIZE_MAX), -EMSGSIZE);
    ck_assert_int_eq(rpc_get(peer, RPC_DATA, RPC_MESSAGE_SIZE_MAX - 4096), 0);
    buf_unref(buf);
}
END_TEST

START_TEST(peers_are_made_once)
{
    struct rpc_peer *again;

    ck_assert_int_eq(rpc_client_peer(client, world.address, &again), 0);
    ck_assert_ptr_eq(again, peer);
    ck_assert_str_eq(rpc_peer_address(again), world.address);
    ck_assert_int_eq(rpc_client_peer(client, "nonsense", &again), -EINVAL);
}
END_TEST

/* ---------------------------------------------------- deadlines and cancel */

START_TEST(a_missed_deadline_is_ETIMEDOUT)
{
    int64_t start = clock_mono_ms();

    ck_assert_int_eq(rpc_sync(ORDER_HOLD, 150), -ETIMEDOUT);
    ck_assert_int_ge(clock_mono_ms() - start, 150);
    ck_assert_int_lt(clock_mono_ms() - start, SOON_MS);
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, -1), -ETIMEDOUT);
    ck_assert(rpc_peer_is_up(peer));
}
END_TEST

START_TEST(cancelling_ends_a_call)
{
    int n_done = 0;
    struct rpc_call call = { .done = rpc_count_done, .context = &n_done };

    rpc_start_sync(queue, peer, &call, ORDER_HOLD, clock_mono_ms() + SOON_MS);
    world_await_held(&world, 1);
    rpc_call_cancel(&call);
    rpc_call_cancel(&call);
    rpc_await(&call);
    ck_assert_int_eq(call.rc, -ECANCELED);
    ck_assert_int_eq(n_done, 1);
    rpc_call_cancel(&call);
    rpc_call_clear(&call);
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), 0);
}
END_TEST

START_TEST(freeing_a_queue_ends_its_calls)
{
    int n_done = 0;
    struct rpc_call calls[3];
    struct rpc_queue *own;

    ck_assert_int_eq(rpc_queue_new(client, &own), 0);
    for (size_t i = 0; i < N(calls); i++) {
        calls[i] =
            (struct rpc_call){ .done = rpc_count_done, .context = &n_done };
        rpc_start_sync(own, peer, &calls[i], ORDER_HOLD,
                       clock_mono_ms() + SOON_MS);
    }
    world_await_held(&world, N(calls));
    rpc_queue_free(own);
    ck_assert_int_eq(n_done, N(calls));
    for (size_t i = 0; i < N(calls); i++) {
        ck_assert_int_eq(calls[i].rc, -ECANCELED);
        rpc_call_clear(&calls[i]);
    }
}
END_TEST

static void start_again(struct rpc_call *call)
{
    int *n_left = call->context;

    rpc_call_clear(call);
    if ((*n_left)-- > 0) {
        rpc_start_sync(queue, peer, call, ORDER_ANSWER,
                       clock_mono_ms() + SOON_MS);
    }
}

START_TEST(done_may_start_the_call_again)
{
    int n_left = 5;
    struct rpc_call call = { .done = start_again, .context = &n_left };

    rpc_start_sync(queue, peer, &call, ORDER_ANSWER, clock_mono_ms() + SOON_MS);
    rpc_await(&call);
    ck_assert_int_eq(n_left, -1);
}
END_TEST

START_TEST(waiting_for_nothing_times_out)
{
    int64_t start = clock_mono_ms();

    ck_assert_int_eq(rpc_queue_wait(queue, start + 50), -ETIMEDOUT);
    ck_assert_int_ge(clock_mono_ms() - start, 49);
    ck_assert_int_eq(rpc_queue_wait(queue, 0), -ETIMEDOUT);
}
END_TEST

/* ----------------------------------------------------------------- fan-out */

START_TEST(any_4_of_6_servers_are_enough)
{
    struct world worlds[6];
    struct rpc_call calls[6] = { 0 };
    int n_done = 0;

    for (size_t i = 0; i < N(worlds); i++) {
        struct rpc_peer *to;

        world_open(&worlds[i]);
        ck_assert_int_eq(rpc_client_peer(client, worlds[i].address, &to), 0);
        calls[i].done = rpc_count_done;
        calls[i].context = &n_done;
        rpc_start_sync(queue, to, &calls[i], i < 2 ? ORDER_HOLD : ORDER_ANSWER,
                       clock_mono_ms() + SOON_MS);
    }
    while (n_done < 4) {
        ck_assert_int_eq(rpc_queue_wait(queue, clock_mono_ms() + SOON_MS), 0);
    }
    for (size_t i = 0; i < N(calls); i++) {
        ck_assert_int_eq(calls[i].is_finished, i >= 2);
        rpc_call_cancel(&calls[i]);
        rpc_await(&calls[i]);
        ck_assert_int_eq(calls[i].rc, i < 2 ? -ECANCELED : 0);
        rpc_call_clear(&calls[i]);
    }
    ck_assert_int_eq(n_done, 6);
    for (size_t i = 0; i < N(worlds); i++) {
        world_close(&worlds[i]);
    }
}
END_TEST

START_TEST(many_threads_share_a_peer)
{
    struct loader loaders[8] = { 0 };

    for (size_t i = 0; i < N(loaders); i++) {
        loaders[i].n_calls = 300;
        ck_assert_int_eq(
            pthread_create(&loaders[i].thread, NULL, rpc_load, &loaders[i]), 0);
    }
    for (size_t i = 0; i < N(loaders); i++) {
        ck_assert_int_eq(pthread_join(loaders[i].thread, NULL), 0);
        ck_assert_int_eq(loaders[i].bad_rc, 0);
        ck_assert_uint_eq(loaders[i].n_ok, loaders[i].n_calls);
    }
}
END_TEST

/* ------------------------------------------------------------------- set-up */

/* ------------------------------------------------ calls on a server's poller
 */

/* A call on the queue of `world`, told of under world.lock. */
struct post {
    struct rpc_call call;
    pthread_t thread; /* that ran `done` */
    bool has_ended;
};

static void on_posted(struct rpc_call *call)
{
    struct post *post = call->context;

    (void)pthread_mutex_lock(&world.lock);
    post->thread = pthread_self();
    post->has_ended = true;
    (void)pthread_cond_broadcast(&world.changed);
    (void)pthread_mutex_unlock(&world.lock);
}

static int post_sync(struct rpc_queue *on,
                     struct rpc_peer *to,
                     struct post *post,
                     uint64_t order)
{
    Gabion__SyncBlocksRequest request = GABION__SYNC_BLOCKS_REQUEST__INIT;

    request.cluster = order;
    *post = (struct post){
        .call = { RPC_CALL(rpc_block_sync_blocks, &request),
                  .deadline_ms = clock_mono_ms() + SOON_MS, .done = on_posted,
                  .context = post },
    };
    return rpc_call_post(on, to, &post->call);
}

static void await_post(struct post *post)
{
    (void)pthread_mutex_lock(&world.lock);
    while (!post->has_ended) {
        (void)pthread_cond_wait(&world.changed, &world.lock);
    }
    (void)pthread_mutex_unlock(&world.lock);
}

static void *post_many(void *context)
{
    for (int i = 0; i < 200; i++) {
        struct post post;

        ck_assert_int_eq(post_sync(context, peer, &post, ORDER_ANSWER), 0);
        await_post(&post);
        ck_assert_int_eq(post.call.rc, 0);
        rpc_call_clear(&post.call);
    }
    return NULL;
}

START_TEST(a_poller_runs_what_any_thread_posts)
{
    struct rpc_queue *shared;
    pthread_t threads[4];
    struct post post;

    ck_assert_int_eq(rpc_server_queue(world.server, client, &shared), 0);
    ck_assert_int_eq(post_sync(shared, peer, &post, ORDER_ANSWER), 0);
    await_post(&post);
    ck_assert_int_eq(post.call.rc, 0);
    ck_assert(!pthread_equal(post.thread, pthread_self()));
    rpc_call_clear(&post.call);
    for (size_t i = 0; i < N(threads); i++) {
        ck_assert_int_eq(pthread_create(&threads[i], NULL, post_many, shared),
                         0);
    }
    for (size_t i = 0; i < N(threads); i++) {
        (void)pthread_join(threads[i], NULL);
    }
    rpc_queue_free(shared);
}
END_TEST

START_TEST(freeing_a_pollers_queue_ends_its_calls)
{
    struct rpc_queue *shared;
    struct post posts[3];

    ck_assert_int_eq(rpc_server_queue(world.server, client, &shared), 0);
    for (size_t i = 0; i < N(posts); i++) {
        ck_assert_int_eq(post_sync(shared, peer, &posts[i], ORDER_HOLD), 0);
    }
    world_await_held(&world, N(posts));
    rpc_queue_free(shared);
    for (size_t i = 0; i < N(posts); i++) {
        ck_assert(posts[i].has_ended);
        ck_assert_int_eq(posts[i].call.rc, -ECANCELED);
        rpc_call_clear(&posts[i].call);
    }
}
END_TEST

static bool abort_at_once(void *context)
{
    (void)context;
    return true;
}

static bool never_abort(void *context)
{
    (void)context;
    return false;
}

static int long_poll(uint64_t order, rpc_should_abort *should_abort)
{
    Gabion__SyncBlocksRequest request = GABION__SYNC_BLOCKS_REQUEST__INIT;
    struct rpc_call call = {
        RPC_CALL(rpc_block_sync_blocks, &request),
        .deadline_ms = clock_mono_ms() + SOON_MS,
    };
    int rc;

    request.cluster = order;
    rc = rpc_call_long_poll(client, peer, &call, should_abort, NULL);
    ck_assert((rc == 0) == (call.reply != NULL));
    rpc_call_clear(&call);
    return rc;
}

START_TEST(a_long_poll_gets_its_reply_or_is_aborted)
{
    if (_i == 1) {
        rpc_server_run_long_polls(world.server, client);
    }
    ck_assert_int_eq(long_poll(ORDER_DEFER, never_abort), 0);
    ck_assert_int_eq(long_poll(ORDER_HOLD, abort_at_once), -ECANCELED);
}
END_TEST

/* More than the periodic checks can reach before a call times out. */
#define N_CHECKS 20u

static unsigned n_checks;

/* Each check requests the next one. */
static bool abort_after_requested_checks(void *context)
{
    (void)context;
    rpc_client_check_long_polls(client);
    return ++n_checks >= N_CHECKS;
}

static bool abort_after_a_second(void *context)
{
    static int64_t first_ms;

    (void)context;
    first_ms = n_checks == 0 ? clock_mono_ms() : first_ms;
    if (clock_mono_ms() - first_ms >= 1000) {
        return true;
    }
    n_checks++;
    return false;
}

START_TEST(a_long_poll_is_checked_on_request_and_otherwise_rarely)
{
    n_checks = 0;
    ck_assert_int_eq(long_poll(ORDER_HOLD, abort_after_a_second), -ECANCELED);
    ck_assert_uint_le(n_checks, 2);
    n_checks = 0;
    ck_assert_int_eq(long_poll(ORDER_HOLD, abort_after_requested_checks),
                     -ECANCELED);
}
END_TEST

START_TEST(a_post_that_cannot_start_is_told_at_once)
{
    struct rpc_queue *shared;
    Gabion__PutBlockRequest request = GABION__PUT_BLOCK_REQUEST__INIT;
    struct post post = {
        .call = { RPC_CALL(rpc_block_put_block, &request),
                  .deadline_ms = clock_mono_ms() + SOON_MS, .done = on_posted,
                  .context = &post },
    };

    request.data.len = 64 << 20;
    request.data.data = calloc(1, request.data.len);
    ck_assert_ptr_nonnull(request.data.data);
    ck_assert_int_eq(rpc_server_queue(world.server, client, &shared), 0);
    ck_assert_int_eq(rpc_call_post(shared, peer, &post.call), -EMSGSIZE);
    rpc_queue_free(shared);
    ck_assert(!post.has_ended);
    free(request.data.data);
}
END_TEST

START_TEST(a_port_in_use_is_told)
{
    struct rpc_server *second;
    struct errmsg msg = { "" };
    char expected[128];

    (void)snprintf(expected, sizeof expected,
                   "cannot listen on %s: the port is in use by another program",
                   world.address);
    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = world.address }, NULL, 0,
                       1, &second, &msg),
        -EADDRINUSE);
    ck_assert_str_eq(msg.text, expected);
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), 0);
}
END_TEST

static void on_any(struct rpc_request *request, void *context)
{
    (void)context;
    rpc_reject(request, -ENOSYS, "never served");
}

START_TEST(bad_arguments_are_EINVAL)
{
    static const struct rpc_binding twice[] = {
        { &rpc_block_get_block, on_any, NULL },
        { &rpc_block_get_block, on_any, NULL },
    };
    struct rpc_server *server;
    struct errmsg msg = { "" };

    ck_assert_int_eq(rpc_server_new(&(struct rpc_guard){ .listen = "nonsense" },
                                    NULL, 0, 1, &server, &msg),
                     -EINVAL);
    ck_assert_str_eq(
        msg.text,
        "cannot listen on nonsense: invalid address, expected host:port");
    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" }, NULL, 0,
                       0, &server, &msg),
        -EINVAL);
    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" }, twice, 2,
                       1, &server, &msg),
        -EINVAL);
}
END_TEST

START_TEST(a_server_never_started_can_be_freed)
{
    struct rpc_server *server;

    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" }, NULL, 0,
                       2, &server, NULL),
        0);
    ck_assert_int_gt(rpc_server_port(server), 0);
    rpc_server_free(server);
    rpc_server_free(NULL);
    rpc_client_free(NULL);
}
END_TEST

/* ---------------------------------------------------------------- counting */

static void check_has(const char *page, const char *line)
{
    ck_assert_msg(strstr(page, line) != NULL, "no %s in\n%s", line, page);
}

START_TEST(both_sides_count_calls_and_their_errors)
{
    char *text = NULL;
    size_t size = 0;
    FILE *page = open_memstream(&text, &size);

    ck_assert_ptr_nonnull(page);
    ck_assert_int_eq(rpc_sync(ORDER_ANSWER, SOON_MS), 0);
    ck_assert_int_eq(rpc_sync(ORDER_DEFER, SOON_MS), 0);
    ck_assert_int_eq(rpc_sync(ORDER_REFUSE + EACCES, SOON_MS), -EACCES);
    rpc_metrics_write_client(page, client);
    rpc_metrics_write_server(page, world.server);
    ck_assert_int_eq(fclose(page), 0);
    check_has(text, "gabion_rpc_sent_seconds_count{method=\"SyncBlocks\"} 3\n");
    check_has(text, "gabion_rpc_sent_errors_total{method=\"SyncBlocks\","
                    "error=\"EACCES\"} 1\n");
    check_has(text,
              "gabion_rpc_served_seconds_count{method=\"SyncBlocks\"} 3\n");
    check_has(text, "gabion_rpc_served_errors_total{method=\"SyncBlocks\","
                    "error=\"EACCES\"} 1\n");
    ck_assert_ptr_null(strstr(text, "PutBlock"));
    free(text);
}
END_TEST

START_TEST(an_answer_may_tell_of_an_error)
{
    Gabion__SyncBlocksRequest request;
    Gabion__SyncBlocksReply reply;

    gabion__sync_blocks_reply__init(&reply);
    reply.error = ENOSPC;
    ck_assert_int_eq(rpc_metrics_error(&reply.base), ENOSPC);
    gabion__sync_blocks_request__init(&request);
    request.cluster = ENOSPC;
    ck_assert_int_eq(rpc_metrics_error(&request.base), 0);
}
END_TEST

static Suite *suite(void)
{
    Suite *s = suite_create("rpc");
    TCase *tc = tcase_create("rpc");

    tcase_add_checked_fixture(tc, rpc_setup, rpc_teardown);
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, payload_arrives_whole, 0, (int)(2 * N(sizes)));
    tcase_add_test(tc, a_handler_may_answer_from_another_thread);
    tcase_add_loop_test(tc, a_refusal_reaches_the_caller, 0, (int)N(refusals));
    tcase_add_test(tc, an_unknown_method_is_ENOSYS);
    tcase_add_test(tc, an_answer_of_another_type_is_EPROTO);
    tcase_add_test(tc, a_message_too_large_is_EMSGSIZE);
    tcase_add_test(tc, peers_are_made_once);
    tcase_add_test(tc, a_missed_deadline_is_ETIMEDOUT);
    tcase_add_test(tc, cancelling_ends_a_call);
    tcase_add_test(tc, freeing_a_queue_ends_its_calls);
    tcase_add_test(tc, done_may_start_the_call_again);
    tcase_add_test(tc, waiting_for_nothing_times_out);
    tcase_add_test(tc, many_threads_share_a_peer);
    tcase_add_test(tc, any_4_of_6_servers_are_enough);
    tcase_add_test(tc, a_poller_runs_what_any_thread_posts);
    tcase_add_test(tc, freeing_a_pollers_queue_ends_its_calls);
    tcase_add_loop_test(tc, a_long_poll_gets_its_reply_or_is_aborted, 0, 2);
    tcase_add_test(tc, a_long_poll_is_checked_on_request_and_otherwise_rarely);
    tcase_add_test(tc, a_post_that_cannot_start_is_told_at_once);
    tcase_add_test(tc, a_port_in_use_is_told);
    tcase_add_test(tc, bad_arguments_are_EINVAL);
    tcase_add_test(tc, a_server_never_started_can_be_freed);
    tcase_add_test(tc, both_sides_count_calls_and_their_errors);
    tcase_add_test(tc, an_answer_may_tell_of_an_error);
    suite_add_tcase(s, tc);
    return s;
}

int main(void)
{
    return run_suite(suite());
}
