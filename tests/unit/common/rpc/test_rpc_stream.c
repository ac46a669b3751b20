/* Streams of frames, both ends. A frame begins with a struct mark. */
#include <errno.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/rpc/rpc_caller.h"
#include "common/rpc/rpc_message.h"
#include "common/rpc/rpc_server.h"
#include "common/rpc/rpc_stream.h"
#include "proto/block.pb-c.h"
#include "tests/lib/express_hook.h"
#include "tests/lib/identity_files.h"
#include "tests/run_suite.h"

#define METHOD   "/gabion.Test/Frames"
#define N(array) (sizeof(array) / sizeof *(array))

/* Generous, for machines under load; nothing waits this long when all is well.
 */
#define SOON_MS 20000

struct mark {
    uint64_t connection; /* openings: counts them; frames: 0 */
    uint64_t number;     /* frames: counts them */
};

/* A server of streams, and what it has seen. */
static struct {
    struct rpc_server *server; /* owned; NULL when down */
    char address[32];
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t changed;
    bool is_holding;   /* frame() waits */
    int opened_error;  /* for opened() to return */
    int frame_error;   /* for frame() to return */
    uint64_t n_opened; /* streams */
    uint64_t n_closed;
    uint64_t n_frames; /* without the openings */
    uint64_t bytes;
    uint64_t connection; /* of the last opening */
    uint64_t first;      /* frame after the last opening; 0: none yet */
    uint64_t last;       /* frame */
    bool is_disordered;  /* a number that is not higher than the last */
    bool is_corrupt;
    _Atomic bool was_express; /* the last frame */
} hub;

static struct rpc_client *client;
static struct rpc_streams *streams;
static struct rpc_stream *stream;
static uint64_t connections;

/* ---------------------------------------------------------------- the server
 */

static int on_opened(void *context, void **ret_state)
{
    int rc;

    (void)pthread_mutex_lock(&hub.lock);
    rc = hub.opened_error;
    hub.n_opened += rc == 0;
    (void)pthread_cond_broadcast(&hub.changed);
    (void)pthread_mutex_unlock(&hub.lock);
    *ret_state = context;
    return rc;
}

static void note_frame(const uint8_t *data, size_t size)
{
    struct mark mark;

    if (size < sizeof mark) {
        hub.is_corrupt = true;
        return;
    }
    memcpy(&mark, data, sizeof mark);
    /* Every byte after the mark is its number. */
    if (size > sizeof mark &&
        (data[sizeof mark] != (uint8_t)mark.number ||
         memcmp(data + sizeof mark, data + sizeof mark + 1,
                size - sizeof mark - 1) != 0)) {
        hub.is_corrupt = true;
    }
    hub.bytes += size;
    hub.was_express = express_hook_is_serving();
    if (mark.connection != 0) {
        hub.is_disordered =
            hub.is_disordered || mark.connection <= hub.connection;
        hub.connection = mark.connection;
        hub.first = 0;
        return;
    }
    hub.n_frames++;
    hub.first = hub.first == 0 ? mark.number : hub.first;
    hub.is_disordered = hub.is_disordered || mark.number <= hub.last;
    hub.last = mark.number;
}

static int on_frame(void *state, const uint8_t *data, size_t size)
{
    int rc;

    ck_assert_ptr_eq(state, &hub);
    (void)pthread_mutex_lock(&hub.lock);
    while (hub.is_holding) {
        (void)pthread_cond_wait(&hub.changed, &hub.lock);
    }
    rc = hub.frame_error;
    note_frame(data, size);
    (void)pthread_cond_broadcast(&hub.changed);
    (void)pthread_mutex_unlock(&hub.lock);
    return rc;
}

static void on_closed(void *state)
{
    ck_assert_ptr_eq(state, &hub);
    (void)pthread_mutex_lock(&hub.lock);
    hub.n_closed++;
    (void)pthread_cond_broadcast(&hub.changed);
    (void)pthread_mutex_unlock(&hub.lock);
}

static void start_guarded(const struct rpc_guard *guard)
{
    static const struct rpc_method frames = { .path = METHOD };
    const struct rpc_stream_binding method = { &frames, on_opened, on_frame,
                                               on_closed, &hub };
    struct errmsg msg = { "" };
    int64_t end = clock_mono_ms() + SOON_MS;
    int rc;

    /* The port may be in use for a moment after the last server. */
    do {
        rc = rpc_server_new(guard, NULL, 0, 2, &hub.server, &msg);
    } while (rc == -EADDRINUSE && clock_mono_ms() < end);
    ck_assert_msg(rc == 0, "%s", msg.text);
    ck_assert_int_eq(rpc_server_add_stream(hub.server, &method), 0);
    ck_assert_int_eq(rpc_server_start(hub.server), 0);
    (void)snprintf(hub.address, sizeof hub.address, "127.0.0.1:%d",
                   rpc_server_port(hub.server));
}

static void start_server(const char *listen)
{
    start_guarded(&(struct rpc_guard){ .listen = listen });
}

static void stop_server(void)
{
    rpc_server_stop(hub.server, SOON_MS);
    rpc_server_free(hub.server);
    hub.server = NULL;
    ck_assert_uint_eq(hub.n_opened, hub.n_closed);
}

static void hold(bool is_holding)
{
    (void)pthread_mutex_lock(&hub.lock);
    hub.is_holding = is_holding;
    (void)pthread_cond_broadcast(&hub.changed);
    (void)pthread_mutex_unlock(&hub.lock);
}

static void fail_with(int opened_error, int frame_error)
{
    (void)pthread_mutex_lock(&hub.lock);
    hub.opened_error = opened_error;
    hub.frame_error = frame_error;
    (void)pthread_mutex_unlock(&hub.lock);
}

/* Wait until a counter of the hub is at least `value`. */
static void await(const uint64_t *counter, uint64_t value)
{
    struct timespec end;
    uint64_t reached;
    int rc = 0;

    (void)clock_gettime(CLOCK_MONOTONIC, &end);
    end.tv_sec += SOON_MS / 1000;
    (void)pthread_mutex_lock(&hub.lock);
    while (*counter < value && rc == 0) {
        rc = pthread_cond_clockwait(&hub.changed, &hub.lock, CLOCK_MONOTONIC,
                                    &end);
    }
    reached = *counter;
    (void)pthread_mutex_unlock(&hub.lock);
    ck_assert_uint_ge(reached, value);
}

/* ---------------------------------------------------------------- the client
 */

static struct buf *make_frame(struct mark mark, size_t size)
{
    struct buf *frame = buf_new(size);

    ck_assert_ptr_nonnull(frame);
    ck_assert_uint_ge(size, sizeof mark);
    memcpy(frame->data, &mark, sizeof mark);
    memset(frame->data + sizeof mark, (uint8_t)mark.number, size - sizeof mark);
    return frame;
}

static int make_opening(void *context, struct buf **ret_frame)
{
    struct mark mark = { ++*(uint64_t *)context, 0 };

    *ret_frame = make_frame(mark, sizeof mark);
    return 0;
}

static int send_numbered(uint64_t number, size_t size)
{
    struct buf *frame = make_frame((struct mark){ 0, number }, size);
    int rc = rpc_stream_send(stream, frame);

    buf_unref(frame);
    return rc;
}

static struct rpc_stream_status status(void)
{
    struct rpc_stream_status now;

    rpc_stream_get_status(stream, &now);
    return now;
}

/* Let other threads run for a moment while a condition is waited for that
 * nobody signals. */
static void breathe(int64_t end_ms)
{
    const struct timespec moment = { .tv_nsec = 1000000 };

    ck_assert_int_lt(clock_mono_ms(), end_ms);
    (void)nanosleep(&moment, NULL);
}

static void await_up(bool is_up)
{
    int64_t end = clock_mono_ms() + SOON_MS;

    while (status().is_up != is_up) {
        breathe(end);
    }
}

/* Send, however full the queue is. */
static void send_surely(uint64_t number, size_t size)
{
    int64_t end = clock_mono_ms() + SOON_MS;
    int rc;

    while ((rc = send_numbered(number, size)) == -EAGAIN) {
        breathe(end);
    }
    ck_assert_int_eq(rc, 0);
}

static void open_stream(size_t queue_max)
{
    struct rpc_stream_config config = { .method = METHOD,
                                        .queue_max = queue_max,
                                        .opening = make_opening,
                                        .context = &connections };

    ck_assert_int_eq(rpc_client_peer(client, hub.address, &config.peer), 0);
    ck_assert_int_eq(rpc_stream_open(streams, &config, &stream), 0);
}

static void close_stream(void)
{
    rpc_stream_close(stream);
    stream = NULL;
}

static void start_client(bool polls)
{
    ck_assert_int_eq(rpc_client_new(polls, &client), 0);
    ck_assert_int_eq(rpc_streams_new(client, &streams), 0);
}

static void stop_client(void)
{
    rpc_stream_close(stream);
    stream = NULL;
    rpc_streams_free(streams);
    rpc_client_free(client);
}

static void setup(void)
{
    buf_tune_malloc();
    memset(&hub, 0, sizeof hub);
    connections = 0;
    express_hook_is_on = false;
    (void)pthread_mutex_init(&hub.lock, NULL);
    (void)pthread_cond_init(&hub.changed, NULL);
    start_server("127.0.0.1:0");
    start_client(false);
}

static void teardown(void)
{
    hold(false); /* after a failed test */
    stop_client();
    if (hub.server != NULL) {
        stop_server();
    }
    ck_assert(!hub.is_corrupt);
    ck_assert(!hub.is_disordered);
    (void)pthread_cond_destroy(&hub.changed);
    (void)pthread_mutex_destroy(&hub.lock);
}

/* -------------------------------------------------------------------- tests
 */

START_TEST(frames_arrive_in_order)
{
    open_stream(0);
    await_up(true);
    for (uint64_t i = 1; i <= 3000; i++) {
        send_surely(i, sizeof(struct mark) + i * 7919 % 20000);
    }
    await(&hub.n_frames, 3000);
    ck_assert_uint_eq(hub.last, 3000);
    ck_assert_uint_eq(hub.n_opened, 1);
    ck_assert_uint_eq(status().n_dropped, 0);
}
END_TEST

START_TEST(each_connection_begins_with_its_opening)
{
    open_stream(0);
    await_up(true);
    ck_assert_int_eq(send_numbered(1, 100), 0);
    await(&hub.n_frames, 1);
    ck_assert_uint_eq(hub.connection, 1);
    fail_with(0, -EINVAL);
    ck_assert_int_eq(send_numbered(2, 100), 0);
    await(&hub.n_closed, 1);
    fail_with(0, 0);
    await(&hub.connection, 2);
    await_up(true);
    ck_assert_int_eq(send_numbered(3, 100), 0);
    await(&hub.n_frames, 3);
    ck_assert_uint_eq(hub.first, 3);
}
END_TEST

START_TEST(the_longest_frame_arrives)
{
    open_stream(0);
    await_up(true);
    ck_assert_int_eq(send_numbered(1, RPC_STREAM_FRAME_MAX + 1), -EMSGSIZE);
    ck_assert_int_eq(send_numbered(2, RPC_STREAM_FRAME_MAX), 0);
    ck_assert_int_eq(send_numbered(3, sizeof(struct mark)), 0);
    await(&hub.n_frames, 2);
    ck_assert_uint_eq(hub.first, 2);
    ck_assert_uint_eq(hub.last, 3);
    ck_assert_uint_eq(status().n_dropped, 1);
}
END_TEST

START_TEST(frames_are_dropped_while_it_is_not_up)
{
    stop_server();
    open_stream(0);
    ck_assert_int_eq(send_numbered(1, 100), -EHOSTUNREACH);
    ck_assert_uint_eq(status().n_dropped, 1);
    start_server(hub.address);
    await_up(true);
    ck_assert_int_eq(send_numbered(2, 100), 0);
    await(&hub.n_frames, 1);
    ck_assert_uint_eq(hub.first, 2);
}
END_TEST

/* With a client that polls by itself and one that leaves it to the server. */
START_TEST(a_server_that_is_back_is_found)
{
    int64_t down;

    stop_client();
    start_client(_i == 1);
    open_stream(0);
    await_up(true);
    stop_server();
    await_up(false);
    /* Long enough for pauses between attempts to grow. */
    for (down = clock_mono_ms(); clock_mono_ms() - down < 1500;) {
        breathe(down + SOON_MS);
    }
    start_server(hub.address);
    await_up(true);
}
END_TEST

START_TEST(nothing_of_an_old_connection_arrives_on_a_new_one)
{
    uint64_t number = 0;

    open_stream(0);
    await_up(true);
    hold(true);
    while (send_numbered(++number, 100000) == 0) {
    }
    ck_assert_uint_gt(status().queued_bytes, (size_t)20 << 20);
    fail_with(0, -EINVAL);
    hold(false);
    await(&hub.n_closed, 1);
    fail_with(0, 0);
    await_up(false);
    await_up(true);
    ck_assert_uint_eq(status().queued_bytes, 0);
    ck_assert_int_eq(send_numbered(number + 1, 100), 0);
    await(&hub.last, number + 1);
    ck_assert_uint_eq(hub.first, number + 1);
}
END_TEST

START_TEST(the_queue_is_bounded)
{
    const size_t queue_max = 1 << 20;
    uint64_t number = 0;
    uint64_t n_full = 0;

    open_stream(queue_max);
    await_up(true);
    hold(true);
    /* The socket's and gRPC's own buffers fill up before the queue does. */
    while (n_full < 100) {
        if (send_numbered(++number, 10000) != 0) {
            n_full++;
            number--;
        }
        ck_assert_uint_le(status().queued_bytes, queue_max);
    }
    ck_assert_uint_eq(status().n_dropped, n_full);
    hold(false);
    await(&hub.n_frames, number);
    ck_assert_uint_eq(hub.last, number);
    ck_assert_uint_eq(hub.n_frames, number);
}
END_TEST

START_TEST(a_client_that_is_refused_is_never_up)
{
    fail_with(_i == 0 ? -EACCES : 0, _i == 0 ? 0 : -EINVAL);
    open_stream(0);
    while (status().n_opened < 4) {
        ck_assert(!status().is_up);
        ck_assert_int_eq(send_numbered(1, 100), -EHOSTUNREACH);
    }
    fail_with(0, 0);
    await_up(true);
}
END_TEST

START_TEST(servers_stop_under_open_streams_at_once)
{
    int64_t begin;

    open_stream(0);
    await_up(true);
    for (uint64_t i = 1; i <= 100; i++) {
        send_surely(i, 50000);
    }
    begin = clock_mono_ms();
    stop_server();
    ck_assert_int_lt(clock_mono_ms() - begin, SOON_MS / 2);
    ck_assert_uint_eq(hub.n_closed, 1);
    close_stream();
}
END_TEST

START_TEST(streams_close_in_any_state)
{
    open_stream(0);
    close_stream();
    open_stream(0);
    await_up(true);
    hold(true);
    for (uint64_t i = 1; i <= 100; i++) {
        ck_assert_int_eq(send_numbered(i, 100000), 0);
    }
    close_stream();
    hold(false);
    await(&hub.n_closed, 1);
    stop_server();
    open_stream(0);
    close_stream();
}
END_TEST

/* A frame of size 0 reaches the server, too. */
START_TEST(calls_that_are_no_streams_are_refused)
{
    Gabion__SyncBlocksRequest request = GABION__SYNC_BLOCKS_REQUEST__INIT;
    static const struct rpc_method unary = {
        .path = METHOD,
        .request_type = &gabion__sync_blocks_request__descriptor,
        .reply_type = &gabion__sync_blocks_reply__descriptor
    };
    struct rpc_call call = { .method = &unary,
                             .request = &request.base,
                             .deadline_ms = clock_mono_ms() + SOON_MS };
    struct rpc_peer *peer;

    fail_with(0, -EINVAL);
    ck_assert_int_eq(rpc_client_peer(client, hub.address, &peer), 0);
    ck_assert_int_eq(rpc_call_sync(client, peer, &call), -EINVAL);
    rpc_call_clear(&call);
    fail_with(0, 0);
    call.deadline_ms = clock_mono_ms() + SOON_MS;
    ck_assert_int_eq(rpc_call_sync(client, peer, &call), -EPROTO);
    rpc_call_clear(&call);
    await(&hub.n_closed, 2);
    hub.is_corrupt = false;
}
END_TEST

#define N_SENDERS 4

static void *send_many(void *context)
{
    uint64_t *n_sent = context;

    for (unsigned i = 0; i < 2000; i++) {
        *n_sent += send_numbered(i + 1, 200) == 0;
    }
    return NULL;
}

START_TEST(threads_may_send_at_once)
{
    pthread_t threads[N_SENDERS];
    uint64_t n_sent[N_SENDERS] = { 0 };
    uint64_t sum = 0;

    open_stream(0);
    await_up(true);
    for (size_t i = 0; i < N(threads); i++) {
        ck_assert_int_eq(
            pthread_create(&threads[i], NULL, send_many, &n_sent[i]), 0);
    }
    for (size_t i = 0; i < N(threads); i++) {
        (void)pthread_join(threads[i], NULL);
        sum += n_sent[i];
    }
    ck_assert_uint_eq(sum, N_SENDERS * 2000);
    await(&hub.n_frames, sum);
    hub.is_disordered = false;
}
END_TEST

/* ----------------------------------------------------------------- with TLS */

static _Atomic uint64_t refused_node;
static uint64_t calling_node; /* under hub.lock, like the addresses */
static char direct_address[RPC_CALLER_ADDRESS_SIZE];
static char relayed_addresses[2][RPC_CALLER_ADDRESS_SIZE];

/* rpc_guard.admit */
static int admit(void *context,
                 const struct rpc_caller *caller,
                 const struct rpc_method *method,
                 struct errmsg *why)
{
    struct rpc_caller relayed = *caller;

    (void)context;
    (void)method;
    (void)why;
    (void)pthread_mutex_lock(&hub.lock);
    calling_node = caller->role.id;
    rpc_caller_address(caller, direct_address);
    relayed.forwarded_from = "ipv6:%5Bfe80::1%2512%5D:7"; /* by release 0.3 */
    rpc_caller_address(&relayed, relayed_addresses[0]);
    relayed.forwarded_from = "ipv6:[fe80::1%12]:7";
    rpc_caller_address(&relayed, relayed_addresses[1]);
    (void)pthread_mutex_unlock(&hub.lock);
    return caller->role.id == refused_node ? -EACCES : 0;
}

static void become(const char *role)
{
    struct identity *identity = identity_make("ours", role);

    ck_assert_int_eq(rpc_client_set_identity(client, identity), 0);
    identity_unref(identity);
}

static void open_secure_stream(const char *host)
{
    struct rpc_guard guard = { .listen = hub.address, .admit = admit };

    stop_server();
    refused_node = 0;
    guard.identity = identity_make("ours", "node/1");
    (void)snprintf(hub.address, sizeof hub.address, "%s:0", host);
    start_guarded(&guard);
    identity_unref(guard.identity);
    (void)snprintf(hub.address, sizeof hub.address, "%s:%d", host,
                   rpc_server_port(hub.server));
    become("node/2");
    open_stream(0);
    await_up(true);
}

static bool has_ipv6(void)
{
    struct sockaddr_in6 at = { .sin6_family = AF_INET6,
                               .sin6_addr = IN6ADDR_LOOPBACK_INIT };
    int fd = socket(AF_INET6, SOCK_STREAM, 0);
    bool is_bound = bind(fd, (struct sockaddr *)&at, sizeof at) == 0;

    (void)close(fd);
    return is_bound;
}

/* Open a stream, and with `is_express` keep it busy until it has moved. Returns
 * the number of the last frame. */
static uint64_t open_busy_stream(bool is_express)
{
    int64_t end_ms = clock_mono_ms() + (int64_t)4 * SOON_MS;
    uint64_t number = 0;

    express_hook_is_on = is_express;
    open_secure_stream(is_express && has_ipv6() ? "[::1]" : "127.0.0.1");
    while (is_express && !hub.was_express) {
        for (int i = 0; i < 10; i++) {
            send_surely(++number, 1000);
        }
        breathe(end_ms);
    }
    await(&hub.n_frames, number);
    return number;
}

START_TEST(a_busy_stream_moves_and_loses_no_frame)
{
    uint64_t number = open_busy_stream(true);

    hold(true);
    send_surely(++number, 100); /* the server reads no further than this */
    send_surely(++number, RPC_STREAM_FRAME_MAX);
    send_surely(++number, 100);
    ck_assert_uint_gt(status().queued_bytes, 0);
    hold(false);
    await(&hub.n_frames, number);
    ck_assert_uint_eq(status().queued_bytes, 0);
    ck_assert_uint_eq(status().n_dropped, 0);
    ck_assert(hub.was_express);
}
END_TEST

START_TEST(a_stream_outlasts_its_express_connection)
{
    uint64_t number = open_busy_stream(true);
    uint64_t connection = hub.connection;

    ck_assert_int_eq(shutdown(express_hook_last_fd, SHUT_RDWR), 0);
    await(&hub.connection, connection + 1);
    await_up(true);
    send_surely(++number, 100);
    await(&hub.n_frames, number);
}
END_TEST

START_TEST(a_stream_leaves_a_connection_without_progress)
{
    uint64_t number = open_busy_stream(true);
    uint64_t n_opened = status().n_opened;
    int64_t end_ms = clock_mono_ms() + SOON_MS;

    hold(true);
    while (status().n_opened == n_opened) {
        (void)send_numbered(++number, 100);
        breathe(end_ms);
    }
    hold(false);
    await_up(true);
}
END_TEST

START_TEST(a_stream_ends_with_the_rights_of_its_caller)
{
    uint64_t number = open_busy_stream(_i == 1);
    int64_t end_ms;

    refused_node = 2;
    end_ms = clock_mono_ms() + SOON_MS;
    for (uint64_t i = number + 1; status().is_up; i++) {
        (void)send_numbered(i, 100);
        breathe(end_ms);
    }
}
END_TEST

START_TEST(a_stream_moves_to_a_new_certificate)
{
    uint64_t number = open_busy_stream(_i == 1);

    become("node/3");
    await(&calling_node, 3);
    await_up(true);
    send_surely(++number, 100);
    await(&hub.n_frames, number);
}
END_TEST

START_TEST(addresses_are_not_percent_encoded)
{
    const char *host = has_ipv6() ? "[::1]" : "127.0.0.1";
    char expected[2 * RPC_CALLER_ADDRESS_SIZE];

    open_secure_stream(host);
    (void)pthread_mutex_lock(&hub.lock);
    ck_assert_msg(strstr(direct_address, host) != NULL, "%s", direct_address);
    (void)snprintf(expected, sizeof expected, "ipv6:[fe80::1%%12]:7,via=%s",
                   direct_address);
    ck_assert_str_eq(relayed_addresses[0], expected);
    ck_assert_str_eq(relayed_addresses[1], expected);
    (void)pthread_mutex_unlock(&hub.lock);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rpc_stream");
    TCase *tc = tcase_create("streams");

    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_set_timeout(tc, 100);
    tcase_add_test(tc, frames_arrive_in_order);
    tcase_add_test(tc, each_connection_begins_with_its_opening);
    tcase_add_test(tc, the_longest_frame_arrives);
    tcase_add_test(tc, frames_are_dropped_while_it_is_not_up);
    tcase_add_loop_test(tc, a_server_that_is_back_is_found, 0, 2);
    tcase_add_test(tc, nothing_of_an_old_connection_arrives_on_a_new_one);
    tcase_add_test(tc, the_queue_is_bounded);
    tcase_add_loop_test(tc, a_client_that_is_refused_is_never_up, 0, 2);
    tcase_add_test(tc, servers_stop_under_open_streams_at_once);
    tcase_add_test(tc, streams_close_in_any_state);
    tcase_add_test(tc, calls_that_are_no_streams_are_refused);
    tcase_add_test(tc, threads_may_send_at_once);
    suite_add_tcase(suite, tc);
    tc = tcase_create("tls");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_checked_fixture(tc, identity_files_make, identity_files_remove);
    tcase_set_timeout(tc, 100);
    tcase_add_loop_test(tc, a_stream_ends_with_the_rights_of_its_caller, 0, 2);
    tcase_add_loop_test(tc, a_stream_moves_to_a_new_certificate, 0, 2);
    tcase_add_test(tc, a_busy_stream_moves_and_loses_no_frame);
    tcase_add_test(tc, a_stream_outlasts_its_express_connection);
    tcase_add_test(tc, a_stream_leaves_a_connection_without_progress);
    tcase_add_test(tc, addresses_are_not_percent_encoded);
    suite_add_tcase(suite, tc);
    /* gRPC's backup poller would hide a client that does not poll. */
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread exists yet */
    (void)setenv("GRPC_CLIENT_CHANNEL_BACKUP_POLL_INTERVAL_MS", "0", 1);
    return run_suite(suite);
}
