/* How long metadata operations take over RPC: creates, which are log entries,
 * and reads of attributes, which are not.
 *
 * usage: bench_meta DIR [SECONDS [NODES]]
 *
 * The shard has a replica on each of NODES nodes (1), all in this process and
 * on one disk. Each line: what, clients, operations per second, latency p50 and
 * p99 in microseconds. Every client waits for its answer before it asks again.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "tests/lib/meta_ops.h"
#include "tests/lib/metadata_world.h"

#define CLIENTS_MAX 64u
#define SAMPLES_MAX (1u << 18)

static struct metadata_world world;
static uint32_t leader;
static int64_t end_ns;
static unsigned run_number;

struct worker {
    pthread_t thread;
    unsigned number;
    bool reads;
    uint64_t session;
    uint64_t sequence;
    int64_t *samples_ns; /* owned */
    size_t n;
};

static void die(const char *what)
{
    (void)fprintf(stderr, "bench_meta: %s\n", what);
    _exit(1);
}

static uint64_t submit(struct op_box *box)
{
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    ProtobufCMessage *message;
    const Gabion__SubmitReply *reply;
    uint64_t ino;

    request.cluster = WORLD_CLUSTER;
    request.op = &box->pointer;
    request.n_op = 1;
    if (metadata_world_call(&world, leader, &rpc_meta_submit, &request.base,
                            &message) != 0) {
        die("the call failed");
    }
    reply = (const Gabion__SubmitReply *)message;
    if (reply->error != 0 || reply->result[0]->error != 0) {
        die(err_text(reply->error != 0 ? reply->error
                                       : reply->result[0]->error));
    }
    ino = reply->result[0]->ino;
    protobuf_c_message_free_unpacked(message, NULL);
    return ino;
}

static void read_attr(void)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    ProtobufCMessage *message;

    request.cluster = WORLD_CLUSTER;
    request.ino = 1;
    if (metadata_world_call(&world, leader, &rpc_meta_get_attr, &request.base,
                            &message) != 0 ||
        ((const Gabion__AttrReply *)message)->error != 0) {
        die("the read failed");
    }
    protobuf_c_message_free_unpacked(message, NULL);
}

static void create(struct worker *worker, uint64_t first)
{
    struct op_box box;
    char name[64];

    (void)snprintf(name, sizeof name, "file-%u-%u-%zu", run_number,
                   worker->number, worker->n);
    op_create(&box, worker->session, ++worker->sequence, name,
              first + worker->n);
    box.op.acked = worker->sequence - 1;
    (void)submit(&box);
}

static void *work(void *context)
{
    struct worker *worker = context;
    struct op_box box;
    uint64_t first;

    op_reserve(&box, worker->session, ++worker->sequence, SAMPLES_MAX);
    first = submit(&box);
    while (worker->n < SAMPLES_MAX && clock_mono_ns() < end_ns) {
        int64_t start_ns = clock_mono_ns();

        if (worker->reads) {
            read_attr();
        } else {
            create(worker, first);
        }
        worker->samples_ns[worker->n++] = clock_mono_ns() - start_ns;
    }
    return NULL;
}

static int compare(const void *a, const void *b)
{
    int64_t left = *(const int64_t *)a;
    int64_t right = *(const int64_t *)b;

    return (left > right) - (left < right);
}

static void run(bool reads, unsigned n_workers, int seconds)
{
    static struct worker workers[CLIENTS_MAX];
    int64_t *all = calloc((size_t)n_workers * SAMPLES_MAX, sizeof *all);
    size_t n = 0;

    if (all == NULL) {
        die("out of memory");
    }
    run_number++;
    for (unsigned i = 0; i < n_workers; i++) {
        struct op_box box;

        workers[i] =
            (struct worker){ .number = i, .reads = reads, .sequence = 1 };
        workers[i].samples_ns = calloc(SAMPLES_MAX, sizeof(int64_t));
        op_open(&box);
        workers[i].session = submit(&box);
    }
    end_ns = clock_mono_ns() + seconds * 1000000000ll;
    for (unsigned i = 0; i < n_workers; i++) {
        (void)pthread_create(&workers[i].thread, NULL, work, &workers[i]);
    }
    for (unsigned i = 0; i < n_workers; i++) {
        (void)pthread_join(workers[i].thread, NULL);
        memcpy(all + n, workers[i].samples_ns, workers[i].n * sizeof(int64_t));
        n += workers[i].n;
        free(workers[i].samples_ns);
    }
    qsort(all, n, sizeof *all, compare);
    (void)printf("%-7s clients %2u  %7.0f/s  p50 %5ld us  p99 %6ld us\n",
                 reads ? "getattr" : "create", n_workers, (double)n / seconds,
                 all[n / 2] / 1000, all[n * 99 / 100] / 1000);
    free(all);
}

/* Until the leader is where it will be left in peace. */
static void settle(void)
{
    uint32_t preferred = world.map->shards[0].replicas[0];

    do {
        (void)usleep(10000);
        leader = metadata_world_leader(&world, 0);
    } while (leader != preferred);
}

int main(int argc, char **argv)
{
    static const unsigned clients[] = { 1, 8, 64 };
    int seconds = argc > 2 ? (int)strtol(argv[2], NULL, 10) : 3;
    unsigned n_nodes = argc > 3 ? (unsigned)strtoul(argv[3], NULL, 10) : 1;

    buf_tune_malloc();
    if (argc < 2 || n_nodes == 0 || n_nodes > WORLD_NODES_MAX) {
        die("usage: bench_meta DIR [SECONDS [NODES]]");
    }
    metadata_world_init(&world, argv[1], n_nodes, 1);
    for (uint32_t i = 1; i <= n_nodes; i++) {
        metadata_world_start(&world, i);
    }
    settle();
    for (unsigned reads = 0; reads < 2; reads++) {
        for (size_t i = 0; i < sizeof clients / sizeof clients[0]; i++) {
            run(reads, clients[i], seconds);
        }
    }
    metadata_world_close(&world);
    return 0;
}
