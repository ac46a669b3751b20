/* What it costs to show that a leader leads: `bench_read_check [seconds per
 * figure]`.
 *
 * A mount's thread asks a leader, which asks one of two voters: each a process
 * of its own, on loopback. `ping` is the same call without the check. Not a
 * test: nothing is judged. */
#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/clock.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/raft/rpc/read_check.h"

#define N_NODES       3u /* node 1 leads */
#define N_READERS_MAX 64u
#define N_SAMPLES_MAX 1000000
#define N_GROUPS      16u

/* -------------------------------------------------------------------- nodes */

static struct rpc_peer *peers[N_NODES + 1]; /* by node; of a leader */
static uint32_t self;

static int view(void *context, uint32_t group, struct raft_view *ret_view)
{
    (void)context;
    memset(ret_view, 0, sizeof *ret_view);
    ret_view->replica = self * 1000 + group;
    ret_view->is_leader = self == 1;
    ret_view->term = 1;
    ret_view->n_voters = N_NODES - 1;
    for (uint32_t i = 0; i < N_NODES - 1; i++) {
        ret_view->voters[i] =
            (struct raft_member){ (2 + i) * 1000 + group, 2 + i, MEMBER_VOTER };
    }
    return 0;
}

static struct rpc_peer *find_peer(void *context, uint32_t node)
{
    (void)context;
    return peers[node];
}

struct read {
    struct read_request request;
    struct rpc_request *rpc;
};

static void reply(struct rpc_request *rpc, int rc)
{
    Gabion__SyncBlocksReply message;

    gabion__sync_blocks_reply__init(&message);
    message.instance = 1;
    message.error = -rc;
    rpc_reply(rpc, &message.base, NULL, 0, 0);
}

static void on_ready(struct read_request *request)
{
    struct read *read = (struct read *)request;

    reply(read->rpc, request->rc);
    free(read);
}

/* `cluster` is the group + 1; 0: a ping. */
static void on_sync(struct rpc_request *rpc, void *context)
{
    const Gabion__SyncBlocksRequest *message =
        (const void *)rpc_request_message(rpc);
    struct read_check *const *check = context;
    struct read *read;

    if (message->cluster == 0) {
        reply(rpc, 0);
        return;
    }
    read = malloc(sizeof *read);
    if (read == NULL) {
        abort();
    }
    read->rpc = rpc;
    read->request.group = (uint32_t)message->cluster - 1;
    read->request.ready = on_ready;
    read_check_submit(*check, &read->request);
}

/* Serve until stdin ends. `addresses` are those of the nodes 2 and up, for the
 * leader. */
static int serve(uint32_t node, char **addresses)
{
    struct read_check_config config = {
        .cluster = 1, .node = node, .view = view, .peer = find_peer
    };
    struct read_check *check;
    struct rpc_bindings bindings = {
        { { &rpc_block_sync_blocks, on_sync, &check } }, 1
    };
    struct rpc_server *server;
    struct errmsg msg;
    char byte;

    self = node;
    if (rpc_client_new(false, &config.rpc) != 0 ||
        read_check_new(&config, &check) != 0) {
        abort();
    }
    for (uint32_t i = 0; addresses[i] != NULL; i++) {
        if (rpc_client_peer(config.rpc, addresses[i], &peers[2 + i]) != 0) {
            abort();
        }
    }
    read_check_bind(check, &bindings);
    if (rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" },
                       bindings.items, bindings.n, 1, &server, &msg) != 0 ||
        rpc_server_start(server) != 0 || read_check_start(check, server) != 0) {
        abort();
    }
    printf("%d\n", rpc_server_port(server));
    (void)fflush(stdout);
    while (read(STDIN_FILENO, &byte, 1) > 0) {
    }
    read_check_stop(check);
    rpc_server_stop(server, 0);
    rpc_server_free(server);
    read_check_free(check);
    rpc_client_free(config.rpc);
    return EXIT_SUCCESS;
}

/* ----------------------------------------------------------------- spawning */

struct node {
    pid_t pid;
    int stop_fd; /* it ends when this is closed */
    clockid_t cpu;
    char address[32];
};

static struct node nodes[N_NODES + 1]; /* by id */

static void spawn(uint32_t id)
{
    char program[] = "/proc/self/exe";
    char verb[] = "serve";
    char number[16];
    char *argv[8] = { program, verb, number };
    posix_spawn_file_actions_t actions;
    struct node *node = &nodes[id];
    char line[32] = "";
    int in[2];
    int out[2];

    (void)snprintf(number, sizeof number, "%u", (unsigned)id);
    for (uint32_t i = 2; id == 1 && i <= N_NODES; i++) {
        argv[1 + i] = nodes[i].address;
    }
    if (pipe2(in, O_CLOEXEC) != 0 || pipe2(out, O_CLOEXEC) != 0) {
        abort();
    }
    (void)posix_spawn_file_actions_init(&actions);
    (void)posix_spawn_file_actions_adddup2(&actions, in[0], STDIN_FILENO);
    (void)posix_spawn_file_actions_adddup2(&actions, out[1], STDOUT_FILENO);
    if (posix_spawn(&node->pid, program, &actions, NULL, argv, environ) != 0) {
        abort();
    }
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)close(in[0]);
    (void)close(out[1]);
    node->stop_fd = in[1];
    if (read(out[0], line, sizeof line - 1) <= 0 ||
        clock_getcpuclockid(node->pid, &node->cpu) != 0) {
        abort();
    }
    (void)close(out[0]);
    (void)snprintf(node->address, sizeof node->address, "127.0.0.1:%ld",
                   strtol(line, NULL, 10));
}

/* ------------------------------------------------------------------ measuring
 */

static int64_t samples[N_SAMPLES_MAX];
static size_t n_samples;

struct reader {
    struct rpc_call call;
    int64_t start_ns;
};

static void start(struct rpc_queue *queue,
                  struct rpc_peer *leader,
                  struct reader *reader,
                  uint64_t order)
{
    Gabion__SyncBlocksRequest request;

    gabion__sync_blocks_request__init(&request);
    request.cluster = order;
    reader->call = (struct rpc_call){
        RPC_CALL(rpc_block_sync_blocks, &request),
        .deadline_ms = clock_mono_ms() + 5000,
    };
    reader->start_ns = clock_mono_ns();
    rpc_call_start(queue, leader, &reader->call);
    reader->call.request = NULL;
}

static void finish(struct reader *reader)
{
    const Gabion__SyncBlocksReply *message = (const void *)reader->call.reply;

    if (reader->call.rc != 0 || message->error != 0) {
        (void)fprintf(stderr, "read failed: %s\n", err_text(reader->call.rc));
        abort();
    }
    if (n_samples < N_SAMPLES_MAX) {
        samples[n_samples++] = clock_mono_ns() - reader->start_ns;
    }
    rpc_call_clear(&reader->call);
}

static double cpu_us(clockid_t id)
{
    struct timespec now = { 0 };

    (void)clock_gettime(id, &now);
    return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

static double voters_us(void)
{
    double sum = 0;

    for (uint32_t id = 2; id <= N_NODES; id++) {
        sum += cpu_us(nodes[id].cpu);
    }
    return sum;
}

static int compare(const void *a, const void *b)
{
    const int64_t *x = a;
    const int64_t *y = b;

    return (*x > *y) - (*x < *y);
}

static void run(struct rpc_queue *queue,
                struct rpc_peer *leader,
                const char *name,
                size_t n_readers,
                uint64_t n_groups,
                int64_t duration_ms)
{
    static struct reader readers[N_READERS_MAX];
    double leader_us = cpu_us(nodes[1].cpu);
    double others_us = voters_us();
    int64_t start_ms = clock_mono_ms();
    double seconds;
    uint64_t n = 0;

    n_samples = 0;
    for (size_t i = 0; i < n_readers; i++) {
        start(queue, leader, &readers[i], n_groups == 0 ? 0 : i % n_groups + 1);
    }
    while (clock_mono_ms() - start_ms < duration_ms) {
        (void)rpc_queue_wait(queue, INT64_MAX);
        for (size_t i = 0; i < n_readers; i++) {
            if (readers[i].call.is_finished) {
                finish(&readers[i]);
                start(queue, leader, &readers[i],
                      n_groups == 0 ? 0 : n++ % n_groups + 1);
            }
        }
    }
    seconds = (double)(clock_mono_ms() - start_ms) / 1e3;
    leader_us = cpu_us(nodes[1].cpu) - leader_us;
    others_us = voters_us() - others_us;
    for (size_t i = 0; i < n_readers; i++) {
        while (!readers[i].call.is_finished) {
            (void)rpc_queue_wait(queue, INT64_MAX);
        }
        finish(&readers[i]);
    }
    qsort(samples, n_samples, sizeof *samples, compare);
    printf("%-6s %2zu readers %8.0f /s  p50 %6.1f us p99 %6.1f us  "
           "CPU us/op leader %5.1f voters %5.1f\n",
           name, n_readers, (double)n_samples / seconds,
           (double)samples[n_samples / 2] / 1e3,
           (double)samples[n_samples * 99 / 100] / 1e3,
           leader_us / (double)n_samples, others_us / (double)n_samples);
    (void)fflush(stdout);
}

int main(int argc, char **argv)
{
    static const size_t n_readers[] = { 1, 8, 32 };
    struct rpc_client *client;
    struct rpc_queue *queue;
    struct rpc_peer *leader;
    int64_t duration_ms = 2000;

    buf_tune_malloc();
    if (argc > 2 && strcmp(argv[1], "serve") == 0) {
        return serve((uint32_t)strtoul(argv[2], NULL, 10), argv + 3);
    }
    if (argc > 1) {
        duration_ms = (int64_t)strtoul(argv[1], NULL, 10) * 1000;
    }
    for (uint32_t id = N_NODES; id >= 1; id--) {
        spawn(id);
    }
    if (rpc_client_new(true, &client) != 0 ||
        rpc_client_peer(client, nodes[1].address, &leader) != 0) {
        abort();
    }
    queue = rpc_client_thread_queue(client);
    run(queue, leader, "warm", 8, N_GROUPS, 300);
    for (size_t i = 0; i < sizeof n_readers / sizeof *n_readers; i++) {
        run(queue, leader, "ping", n_readers[i], 0, duration_ms);
        run(queue, leader, "read", n_readers[i], N_GROUPS, duration_ms);
    }
    rpc_client_free(client);
    for (uint32_t id = 1; id <= N_NODES; id++) {
        (void)close(nodes[id].stop_fd);
        (void)waitpid(nodes[id].pid, NULL, 0);
    }
    return EXIT_SUCCESS;
}
