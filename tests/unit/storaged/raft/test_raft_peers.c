/* Two nodes, 1 and 2, and strangers. Messages carry their number as the term of
 * a TIMEOUT_NOW.
 *
 * `test_raft_peers serve` is node 2 in a process of its own, which can be
 * stopped by a signal. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/rpc/rpc_stream.h"
#include "proto/services.pb-c.h"
#include "storaged/raft/raft_message.h"
#include "storaged/raft/rpc/raft_peers.h"
#include "tests/run_suite.h"

#define CLUSTER  0x99u
#define N(array) (sizeof(array) / sizeof *(array))

/* Generous, for machines under load; nothing waits this long when all is well.
 */
#define SOON_MS 20000

extern char **environ;

/* A node and what it has received. */
struct world_node {
    uint32_t id;
    struct rpc_client *client; /* owned */
    struct rpc_server *server; /* owned; NULL when down */
    struct raft_peers *peers;  /* owned; NULL when down */
    char address[32];
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t changed;
    bool is_holding; /* receive() waits */
    uint64_t n_frames;
    uint64_t n_messages;
    uint64_t bytes; /* of entries */
    uint64_t first; /* number since it was started; 0: none yet */
    uint64_t last;
    uint32_t from; /* node that sent the last one */
    bool is_disordered;
};

static struct world_node one;
static struct world_node two;

/* -------------------------------------------------------------------- nodes
 */

static void note_message(struct world_node *node,
                         const Gabion__RaftMessage *message)
{
    node->n_messages++;
    node->from = message->from_node;
    if (message->body_case == GABION__RAFT_MESSAGE__BODY_TIMEOUT_NOW) {
        uint64_t number = message->timeout_now->term;

        node->first = node->first == 0 ? number : node->first;
        node->is_disordered = node->is_disordered || number <= node->last;
        node->last = number;
    } else {
        const Gabion__RaftAppendEntries *body = message->append_entries;

        for (size_t i = 0; i < body->n_entry; i++) {
            node->bytes += body->entry[i]->data.len;
        }
    }
}

static void on_receive(void *context, Gabion__RaftFrame *frame)
{
    struct world_node *node = context;

    (void)pthread_mutex_lock(&node->lock);
    while (node->is_holding) {
        (void)pthread_cond_wait(&node->changed, &node->lock);
    }
    node->n_frames++;
    for (size_t i = 0; i < frame->n_message; i++) {
        note_message(node, frame->message[i]);
    }
    (void)pthread_cond_broadcast(&node->changed);
    (void)pthread_mutex_unlock(&node->lock);
    gabion__raft_frame__free_unpacked(frame, NULL);
}

/* Usable outside of Check's tests, as is try_open_node(). */
static int try_start_node(struct world_node *node,
                          const char *listen,
                          struct errmsg *msg)
{
    struct raft_peers_config config = { CLUSTER, node->id, node->client,
                                        on_receive, node };
    int64_t end = clock_mono_ms() + SOON_MS;
    int rc;

    node->first = 0;
    /* The port may be in use for a moment after the last server. */
    do {
        rc = rpc_server_new(&(struct rpc_guard){ .listen = listen }, NULL, 0, 2,
                            &node->server, msg);
    } while (rc == -EADDRINUSE && clock_mono_ms() < end);
    if (rc == 0) {
        rc = raft_peers_new(&config, &node->peers);
    }
    if (rc == 0) {
        rc = raft_peers_serve(node->peers, node->server);
    }
    if (rc == 0) {
        rc = rpc_server_start(node->server);
    }
    if (rc == 0) {
        (void)snprintf(node->address, sizeof node->address, "127.0.0.1:%d",
                       rpc_server_port(node->server));
    }
    return rc;
}

static void start_node(struct world_node *node, const char *listen)
{
    struct errmsg msg = { "" };
    int rc = try_start_node(node, listen, &msg);

    ck_assert_msg(rc == 0, "%d %s", rc, msg.text);
}

static void stop_peers(struct world_node *node)
{
    raft_peers_free(node->peers);
    node->peers = NULL;
}

static void stop_server(struct world_node *node)
{
    rpc_server_stop(node->server, SOON_MS);
    rpc_server_free(node->server);
    node->server = NULL;
}

static void stop_node(struct world_node *node)
{
    if (node->server != NULL) {
        raft_peers_stop(node->peers);
        stop_server(node);
        stop_peers(node);
    }
}

static int try_open_node(struct world_node *node,
                         uint32_t id,
                         struct errmsg *msg)
{
    int rc;

    memset(node, 0, sizeof *node);
    node->id = id;
    (void)pthread_mutex_init(&node->lock, NULL);
    (void)pthread_cond_init(&node->changed, NULL);
    rc = rpc_client_new(false, &node->client);
    return rc == 0 ? try_start_node(node, "127.0.0.1:0", msg) : rc;
}

static void open_node(struct world_node *node, uint32_t id)
{
    struct errmsg msg = { "" };
    int rc = try_open_node(node, id, &msg);

    ck_assert_msg(rc == 0, "%d %s", rc, msg.text);
}

static void close_node(struct world_node *node)
{
    stop_node(node);
    rpc_client_free(node->client);
    ck_assert(!node->is_disordered);
    (void)pthread_cond_destroy(&node->changed);
    (void)pthread_mutex_destroy(&node->lock);
}

/* Wait until a counter of the node's is at least `value`. */
static void await(struct world_node *node,
                  const uint64_t *counter,
                  uint64_t value)
{
    struct timespec end;
    int rc = 0;

    (void)clock_gettime(CLOCK_MONOTONIC, &end);
    end.tv_sec += SOON_MS / 1000;
    (void)pthread_mutex_lock(&node->lock);
    while (*counter < value && rc == 0) {
        rc = pthread_cond_clockwait(&node->changed, &node->lock,
                                    CLOCK_MONOTONIC, &end);
    }
    ck_assert_uint_ge(*counter, value);
    (void)pthread_mutex_unlock(&node->lock);
}

static void hold(struct world_node *node, bool is_holding)
{
    (void)pthread_mutex_lock(&node->lock);
    node->is_holding = is_holding;
    (void)pthread_cond_broadcast(&node->changed);
    (void)pthread_mutex_unlock(&node->lock);
}

/* Nothing signals what is waited for with this. */
static void breathe(int64_t end_ms)
{
    const struct timespec moment = { .tv_nsec = 1000000 };

    ck_assert_int_lt(clock_mono_ms(), end_ms);
    (void)nanosleep(&moment, NULL);
}

static void await_up(struct world_node *node, uint32_t to, bool is_up)
{
    int64_t end = clock_mono_ms() + SOON_MS;

    while (raft_peers_is_up(node->peers, to) != is_up) {
        breathe(end);
    }
}

/* Tell the node where both are, or with `address` that node 2 is there. */
static int set_map(struct world_node *node, char *address)
{
    struct cluster_node nodes[] = {
        { .id = 1, .address = one.address },
        { .id = 2, .address = address != NULL ? address : two.address },
    };
    struct cluster_map map = { .id = CLUSTER, .nodes = nodes, .n_nodes = 2 };

    return raft_peers_set_map(node->peers, &map);
}

static void setup(void)
{
    buf_tune_malloc();
    open_node(&one, 1);
    open_node(&two, 2);
}

static void teardown(void)
{
    close_node(&one);
    close_node(&two);
}

static void connect_both(void)
{
    ck_assert_int_eq(set_map(&one, NULL), 0);
    ck_assert_int_eq(set_map(&two, NULL), 0);
    await_up(&one, 2, true);
    await_up(&two, 1, true);
}

/* ----------------------------------------------------------------- messages
 */

struct small_message {
    Gabion__RaftMessage message;
    Gabion__RaftTimeoutNow body;
};

static Gabion__RaftMessage *init_small(struct small_message *small,
                                       uint32_t from_node,
                                       uint64_t number)
{
    gabion__raft_message__init(&small->message);
    gabion__raft_timeout_now__init(&small->body);
    small->message.group = 3;
    small->message.from = 11;
    small->message.to = 12;
    small->message.from_node = from_node;
    small->message.body_case = GABION__RAFT_MESSAGE__BODY_TIMEOUT_NOW;
    small->message.timeout_now = &small->body;
    small->body.term = number;
    return &small->message;
}

static void send_small(struct world_node *node, uint32_t to, uint64_t number)
{
    struct small_message small;
    Gabion__RaftMessage *message = init_small(&small, node->id, number);

    raft_peers_send(node->peers, to, &message, 1);
}

struct big_message {
    Gabion__RaftMessage message;
    Gabion__RaftAppendEntries body;
    Gabion__RaftEntry entry;
    Gabion__RaftEntry *entries[1];
};

/* One entry with `data`, borrowed. */
static Gabion__RaftMessage *init_big(struct big_message *big,
                                     uint8_t *data,
                                     size_t size)
{
    struct small_message small;

    big->message = *init_small(&small, 1, 1);
    big->message.body_case = GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES;
    big->message.append_entries = &big->body;
    gabion__raft_append_entries__init(&big->body);
    gabion__raft_entry__init(&big->entry);
    big->entries[0] = &big->entry;
    big->body.term = 1;
    big->body.prev_log_index = 1;
    big->body.prev_log_term = 1;
    big->body.n_entry = 1;
    big->body.entry = big->entries;
    big->entry.term = 1;
    big->entry.kind = ENTRY_OPS;
    big->entry.data.data = data;
    big->entry.data.len = size;
    return &big->message;
}

/* ---------------------------------------------------------------- strangers
 */

/* A stream to node 1 that says what it likes. */
struct stranger {
    struct rpc_streams *streams; /* owned */
    struct rpc_stream *stream;   /* owned */
    struct buf *opening;         /* owned */
};

static int repeat_opening(void *context, struct buf **ret_frame)
{
    *ret_frame = buf_ref(context);
    return 0;
}

/* Takes `opening`. */
static void open_stranger(struct stranger *stranger, struct buf *opening)
{
    struct rpc_stream_config config = { .method = rpc_raft_messages.path,
                                        .opening = repeat_opening,
                                        .context = opening };

    stranger->opening = opening;
    ck_assert_int_eq(rpc_streams_new(two.client, &stranger->streams), 0);
    ck_assert_int_eq(rpc_client_peer(two.client, one.address, &config.peer), 0);
    ck_assert_int_eq(
        rpc_stream_open(stranger->streams, &config, &stranger->stream), 0);
}

static void close_stranger(struct stranger *stranger)
{
    rpc_stream_close(stranger->stream);
    rpc_streams_free(stranger->streams);
    buf_unref(stranger->opening);
}

static struct rpc_stream_status stranger_status(struct stranger *stranger)
{
    struct rpc_stream_status status;

    rpc_stream_get_status(stranger->stream, &status);
    return status;
}

static void await_stranger(struct stranger *stranger, bool is_up)
{
    int64_t end = clock_mono_ms() + SOON_MS;

    while (stranger_status(stranger).is_up != is_up) {
        breathe(end);
    }
}

/* Whether it is refused: it comes again, and is never up. */
static void await_refused(struct stranger *stranger)
{
    int64_t end = clock_mono_ms() + SOON_MS;

    while (stranger_status(stranger).n_opened < 3) {
        ck_assert(!stranger_status(stranger).is_up);
        breathe(end);
    }
}

static struct buf *pack_opening(uint64_t cluster,
                                uint32_t from,
                                uint32_t to,
                                uint64_t stream)
{
    struct raft_opening opening = { cluster, from, to, stream };
    struct buf *data;

    ck_assert_int_eq(raft_opening_pack(&opening, &data), 0);
    return data;
}

static struct buf *text_frame(const char *text)
{
    struct buf *frame = buf_new(strlen(text));

    ck_assert_ptr_nonnull(frame);
    memcpy(frame->data, text, frame->size);
    return frame;
}

/* Sends and drops the reference. */
static void stranger_send(struct stranger *stranger, struct buf *frame)
{
    ck_assert_int_eq(rpc_stream_send(stranger->stream, frame), 0);
    buf_unref(frame);
}

static struct buf *pack_small(uint64_t cluster, uint32_t from, uint64_t number)
{
    struct small_message small;
    Gabion__RaftMessage *message = init_small(&small, from, number);
    struct buf *frame;

    ck_assert_int_eq(raft_frame_pack(cluster, &message, 1, &frame), 0);
    return frame;
}

/* -------------------------------------------------------------------- tests
 */

START_TEST(nodes_talk_both_ways_in_order)
{
    connect_both();
    for (uint64_t i = 1; i <= 1000; i++) {
        send_small(&one, 2, i);
        send_small(&two, 1, i);
    }
    await(&one, &one.n_messages, 1000);
    await(&two, &two.n_messages, 1000);
    ck_assert_uint_eq(one.last, 1000);
    ck_assert_uint_eq(two.last, 1000);
    ck_assert_uint_eq(one.from, 2);
    ck_assert_uint_eq(two.from, 1);
}
END_TEST

START_TEST(many_messages_travel_in_frames_of_a_megabyte)
{
    enum {
        COUNT = 50,
        SIZE = 100000
    };
    static uint8_t data[SIZE];
    static struct big_message big[COUNT];
    Gabion__RaftMessage *messages[COUNT];

    connect_both();
    for (size_t i = 0; i < COUNT; i++) {
        messages[i] = init_big(&big[i], data, SIZE);
    }
    raft_peers_send(one.peers, 2, messages, COUNT);
    await(&two, &two.n_messages, COUNT);
    ck_assert_uint_eq(two.n_frames, 5);
    ck_assert_uint_eq(two.bytes, COUNT * SIZE);
}
END_TEST

START_TEST(the_longest_entry_arrives)
{
    const size_t size = RAFT_DATA_MAX;
    uint8_t *data = calloc(1, size);
    struct big_message big;
    Gabion__RaftMessage *message = init_big(&big, data, size);

    ck_assert_ptr_nonnull(data);
    connect_both();
    raft_peers_send(one.peers, 2, &message, 1);
    await(&two, &two.n_messages, 1);
    ck_assert_uint_eq(two.bytes, size);
    free(data);
}
END_TEST

START_TEST(a_node_that_is_back_is_heard_and_hears)
{
    connect_both();
    send_small(&one, 2, 1);
    await(&two, &two.n_messages, 1);
    stop_node(&two);
    await_up(&one, 2, false);
    send_small(&one, 2, 2);
    start_node(&two, two.address);
    ck_assert_int_eq(set_map(&two, NULL), 0);
    await_up(&one, 2, true);
    await_up(&two, 1, true);
    send_small(&one, 2, 3);
    send_small(&two, 1, 1);
    await(&two, &two.n_messages, 2);
    await(&one, &one.n_messages, 1);
    ck_assert_uint_eq(two.first, 3);
}
END_TEST

START_TEST(nodes_that_move_are_followed)
{
    struct world_node moved;

    connect_both();
    open_node(&moved, 2);
    ck_assert_int_eq(set_map(&one, moved.address), 0);
    await_up(&one, 2, true);
    send_small(&one, 2, 1);
    await(&moved, &moved.n_messages, 1);
    ck_assert_uint_eq(two.n_messages, 0);
    ck_assert_int_eq(set_map(&one, NULL), 0);
    await_up(&one, 2, true);
    send_small(&one, 2, 2);
    await(&two, &two.n_messages, 1);
    ck_assert_int_eq(set_map(&one, (char[]){ "nonsense" }), -EINVAL);
    ck_assert(!raft_peers_is_up(one.peers, 2));
    send_small(&one, 2, 3);
    close_node(&moved);
}
END_TEST

/* The address of a node is that of another one now. */
START_TEST(a_node_in_the_place_of_another_refuses)
{
    struct world_node other;
    int64_t end = clock_mono_ms() + 300;

    open_node(&other, 7);
    ck_assert_int_eq(set_map(&one, other.address), 0);
    while (clock_mono_ms() < end) {
        ck_assert(!raft_peers_is_up(one.peers, 2));
        breathe(end + SOON_MS);
    }
    close_node(&other);
}
END_TEST

START_TEST(bad_openings_are_refused)
{
    struct buf *openings[] = {
        pack_opening(CLUSTER + 1, 2, 1, 5),
        pack_opening(CLUSTER, 2, 3, 5),
        pack_opening(CLUSTER, 0, 1, 5),
        pack_opening(CLUSTER, 1, 1, 5),
        pack_opening(CLUSTER, 65536, 1, 5),
        text_frame("nonsense"),
        text_frame(""),
        pack_small(CLUSTER, 2, 1),
    };

    for (size_t i = 0; i < N(openings); i++) {
        struct stranger stranger;

        open_stranger(&stranger, openings[i]);
        await_refused(&stranger);
        close_stranger(&stranger);
    }
    ck_assert_uint_eq(one.n_frames, 0);
}
END_TEST

START_TEST(bad_frames_end_the_stream)
{
    struct buf *frames[] = {
        text_frame("nonsense"), pack_small(CLUSTER + 1, 2, 1),
        pack_small(CLUSTER, 3, 1), /* of another node */
        pack_small(CLUSTER, 2, 0), /* no such term */
    };

    for (size_t i = 0; i < N(frames); i++) {
        struct stranger stranger;

        open_stranger(&stranger, pack_opening(CLUSTER, 2, 1, 5 + i));
        await_stranger(&stranger, true);
        stranger_send(&stranger, frames[i]);
        await_stranger(&stranger, false);
        close_stranger(&stranger);
    }
    ck_assert_uint_eq(one.n_frames, 0);
}
END_TEST

START_TEST(only_the_newest_stream_of_a_node_is_heard)
{
    const uint64_t process = (uint64_t)7 << 32;
    struct stranger old;
    struct stranger new;
    struct stranger restarted;

    open_stranger(&old, pack_opening(CLUSTER, 2, 1, process + 5));
    await_stranger(&old, true);
    stranger_send(&old, pack_small(CLUSTER, 2, 1));
    await(&one, &one.n_messages, 1);
    open_stranger(&new, pack_opening(CLUSTER, 2, 1, process + 6));
    await_stranger(&new, true);
    stranger_send(&old, pack_small(CLUSTER, 2, 100));
    await_stranger(&old, false);
    await_refused(&old);
    stranger_send(&new, pack_small(CLUSTER, 2, 2));
    await(&one, &one.n_messages, 2);
    ck_assert_uint_eq(one.last, 2);
    /* Another process of the node, whatever its number. */
    open_stranger(&restarted, pack_opening(CLUSTER, 2, 1, 1));
    await_stranger(&restarted, true);
    stranger_send(&new, pack_small(CLUSTER, 2, 100));
    await_stranger(&new, false);
    stranger_send(&restarted, pack_small(CLUSTER, 2, 3));
    await(&one, &one.n_messages, 3);
    ck_assert_uint_eq(one.last, 3);
    close_stranger(&restarted);
    close_stranger(&new);
    close_stranger(&old);
}
END_TEST

START_TEST(everything_stops_in_any_order)
{
    connect_both();
    send_small(&one, 2, 1);
    await(&two, &two.n_messages, 1);
    if (_i % 2 == 0) {
        raft_peers_stop(two.peers);
        send_small(&one, 2, 2);
        send_small(&two, 1, 2);
        stop_server(&two);
    } else {
        stop_server(&two);
        raft_peers_stop(two.peers);
    }
    ck_assert_uint_eq(two.n_messages, 1);
    stop_peers(&two);
    if (_i < 2) {
        stop_server(&one);
        stop_peers(&one);
    }
}
END_TEST

static void *set_maps(void *is_over)
{
    while (!__atomic_load_n((bool *)is_over, __ATOMIC_ACQUIRE)) {
        ck_assert_int_eq(set_map(&one, NULL), 0);
    }
    return NULL;
}

START_TEST(maps_that_come_at_the_end_are_passed_over)
{
    bool is_over = false;
    pthread_t thread;

    connect_both();
    ck_assert_int_eq(pthread_create(&thread, NULL, set_maps, &is_over), 0);
    raft_peers_stop(one.peers);
    __atomic_store_n(&is_over, true, __ATOMIC_RELEASE);
    (void)pthread_join(thread, NULL);
    ck_assert(!raft_peers_is_up(one.peers, 2));
}
END_TEST

START_TEST(a_slow_node_costs_no_more_than_its_queue)
{
    enum {
        SIZE = 1000000,
        COUNT = 100
    };
    static uint8_t data[SIZE];
    struct big_message big;
    Gabion__RaftMessage *message = init_big(&big, data, SIZE);

    connect_both();
    hold(&two, true);
    for (size_t i = 0; i < COUNT; i++) {
        raft_peers_send(one.peers, 2, &message, 1);
    }
    hold(&two, false);
    await(&two, &two.n_messages, 32);
    send_small(&two, 1, 1);
    await(&one, &one.n_messages, 1);
    ck_assert_uint_lt(two.n_messages, COUNT);
}
END_TEST

/* ------------------------------------------------------------ other processes
 */

static pid_t spawn_node(char *address, size_t size)
{
    char *const argv[] = { (char[]){ "test_raft_peers" }, (char[]){ "serve" },
                           NULL };
    posix_spawn_file_actions_t actions;
    FILE *output;
    pid_t pid;
    int fds[2];

    ck_assert_int_eq(pipe(fds), 0);
    ck_assert_int_eq(posix_spawn_file_actions_init(&actions), 0);
    ck_assert_int_eq(posix_spawn_file_actions_adddup2(&actions, fds[1], 1), 0);
    ck_assert_int_eq(
        posix_spawn(&pid, "/proc/self/exe", &actions, NULL, argv, environ), 0);
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)close(fds[1]);
    output = fdopen(fds[0], "r");
    ck_assert_ptr_nonnull(output);
    ck_assert_ptr_nonnull(fgets(address, (int)size, output));
    address[strcspn(address, "\n")] = '\0';
    (void)fclose(output);
    return pid;
}

/* Serve until killed, or the test has died. */
static int serve(void)
{
    struct errmsg msg = { "" };

    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 ||
        try_open_node(&two, 2, &msg) != 0) {
        return 1;
    }
    (void)printf("%s\n", two.address);
    (void)fflush(stdout);
    (void)pause();
    return 0;
}

START_TEST(a_silent_node_counts_as_down_until_it_speaks)
{
    int64_t begin = clock_mono_ms();
    char address[64];
    pid_t pid = spawn_node(address, sizeof address);

    ck_assert_int_eq(set_map(&one, address), 0);
    await_up(&one, 2, true);
    ck_assert_int_eq(kill(pid, SIGSTOP), 0);
    begin = clock_mono_ms();
    while (raft_peers_is_up(one.peers, 2)) {
        send_small(&one, 2, 1);
        breathe(begin + SOON_MS);
    }
    send_small(&one, 2, 1); /* would never return if it waited for the node */
    ck_assert_int_eq(kill(pid, SIGCONT), 0);
    await_up(&one, 2, true);
    ck_assert_int_eq(kill(pid, SIGKILL), 0);
    ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
    await_up(&one, 2, false);
}
END_TEST

int main(int argc, char **argv)
{
    Suite *suite;
    TCase *tc;

    if (argc == 2 && strcmp(argv[1], "serve") == 0) {
        return serve();
    }
    suite = suite_create("raft_peers");
    tc = tcase_create("peers");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_set_timeout(tc, 100);
    tcase_add_test(tc, nodes_talk_both_ways_in_order);
    tcase_add_test(tc, many_messages_travel_in_frames_of_a_megabyte);
    tcase_add_test(tc, the_longest_entry_arrives);
    tcase_add_test(tc, a_node_that_is_back_is_heard_and_hears);
    tcase_add_test(tc, nodes_that_move_are_followed);
    tcase_add_test(tc, a_node_in_the_place_of_another_refuses);
    tcase_add_test(tc, bad_openings_are_refused);
    tcase_add_test(tc, bad_frames_end_the_stream);
    tcase_add_test(tc, only_the_newest_stream_of_a_node_is_heard);
    tcase_add_loop_test(tc, everything_stops_in_any_order, 0, 4);
    tcase_add_loop_test(tc, maps_that_come_at_the_end_are_passed_over, 0, 10);
    tcase_add_test(tc, a_slow_node_costs_no_more_than_its_queue);
    tcase_add_test(tc, a_silent_node_counts_as_down_until_it_speaks);
    suite_add_tcase(suite, tc);
    /* gRPC's backup poller would hide a client that does not poll. */
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread exists yet */
    (void)setenv("GRPC_CLIENT_CHANNEL_BACKUP_POLL_INTERVAL_MS", "0", 1);
    return run_suite(suite);
}
