/* The buffers of direct I/O, and the blocks that a node receives into them. */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <check.h>
#include <grpc/slice.h>

#include "common/clock.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/block/block_state.h"
#include "storaged/block/direct_buf.h"
#include "storaged/block/service/block_service.h"
#include "storaged/memory_budget.h"
#include "tests/lib/block_fixture.h"
#include "tests/lib/express_hook.h"
#include "tests/run_suite.h"

constexpr uint64_t CLUSTER = 77;
constexpr int PATIENCE_MS = 100000;
constexpr unsigned N_BUFS = 8;

static struct block_store *store;
static struct block_service *service;
static struct rpc_server *server;
static struct rpc_client *client;
static struct rpc_peer *peer;

static atomic_uint n_copies;    /* of blocks, into a direct buffer */
static atomic_uint n_heap_puts; /* that an express connection has received */
static atomic_uint n_express_puts;

typeof(direct_buf_new) __real_direct_buf_new, __wrap_direct_buf_new;
typeof(grpc_slice_malloc) __real_grpc_slice_malloc, __wrap_grpc_slice_malloc;

struct buf *__wrap_direct_buf_new(void)
{
    n_copies++;
    return __real_direct_buf_new();
}

grpc_slice __wrap_grpc_slice_malloc(size_t size)
{
    n_heap_puts += size >= DIRECT_LENGTH_MIN;
    return __real_grpc_slice_malloc(size);
}

static struct rpc_binding real_put;

static void count_put(struct rpc_request *request, void *context)
{
    n_express_puts += express_hook_is_serving();
    real_put.handler(request, context);
}

static void start_node(void)
{
    struct block_service_options options = { .cluster = CLUSTER };
    struct rpc_bindings bindings = { .n = 0 };
    struct errmsg msg = { "" };

    fixture_setup();
    direct_buf_set_limit(N_BUFS * (uint64_t)DIRECT_BUF_SIZE);
    express_hook_is_on = true;
    options.store = store = fixture_open();
    ck_assert_int_eq(block_service_new(&options, &service), 0);
    block_service_bind(service, &bindings);
    for (size_t i = 0; i < bindings.n; i++) {
        if (bindings.items[i].method == &rpc_block_put_block) {
            real_put = bindings.items[i];
            bindings.items[i].handler = count_put;
        }
    }
    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" },
                       bindings.items, bindings.n, 1, &server, &msg),
        0);
    ck_assert_int_eq(rpc_server_start(server), 0);
    errmsg_set(&msg, "127.0.0.1:%d", rpc_server_port(server));
    ck_assert_int_eq(rpc_client_new(true, &client), 0);
    ck_assert_int_eq(rpc_client_peer(client, msg.text, &peer), 0);
}

static void stop_node(void)
{
    rpc_client_free(client);
    rpc_server_stop(server, 1000);
    rpc_server_free(server);
    block_service_free(service);
    block_store_close(store);
    fixture_teardown();
}

/* The put is direct however slow the disk is. */
static void put(const struct block_key *key, uint32_t length)
{
    uint32_t checksums[RECORD_UNITS_MAX];
    uint8_t object[OBJECT_ID_SIZE];
    Gabion__BlockKey wire_key = GABION__BLOCK_KEY__INIT;
    Gabion__PutBlockRequest request = GABION__PUT_BLOCK_REQUEST__INIT;
    struct rpc_call call = { RPC_CALL(rpc_block_put_block, &request),
                             .lane = RPC_DATA, .payload = buf_new(length),
                             .payload_size = length,
                             .deadline_ms = clock_mono_ms() + PATIENCE_MS };
    struct buf *payload = call.payload;

    fixture_fill(key, 0, length, payload->data);
    checksum_compute(payload->data, length, checksums);
    object_id_encode(&key->object, object);
    wire_key.object = (ProtobufCBinaryData){ sizeof object, object };
    request.cluster = CLUSTER;
    request.key = &wire_key;
    request.length = length;
    request.n_checksum = checksum_units(length);
    request.checksum = checksums;
    store->direct.paused_until_ms = 0;
    n_copies = n_heap_puts = n_express_puts = 0;
    ck_assert_int_eq(rpc_call_sync(client, peer, &call), 0);
    ck_assert_int_eq(((const Gabion__PutBlockReply *)call.reply)->error, 0);
    rpc_call_clear(&call);
    buf_unref(payload);
}

/* Store a new block over an express connection, and read it back. Only a busy
 * caller has one. */
static void put_express(uint32_t length)
{
    static uint64_t serial;
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;
    struct block_key key;

    do {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        do {
            key = fixture_key(++serial, 0, 0);
            put(&key, 1);
        } while (n_express_puts == 0 && clock_mono_ms() < end_ms);
        key = fixture_key(++serial, 0, 0);
        put(&key, length);
    } while (n_express_puts == 0);
    ck_assert_int_eq(fixture_check(store, &key, 0, length), 0);
}

START_TEST(a_block_is_written_from_where_it_was_received)
{
    static const uint32_t lengths[] = { RECORD_PAYLOAD_MAX, DIRECT_LENGTH_MIN,
                                        RECORD_PAYLOAD_MAX - 1, 700001 };

    for (unsigned i = 0; i < 2 * N_BUFS; i++) {
        put_express(lengths[i % 4]);
        ck_assert_uint_eq(n_copies, 0);
        ck_assert_uint_eq(n_heap_puts, 0);
    }
}
END_TEST

START_TEST(slow_senders_leave_buffers_for_other_blocks)
{
    struct buf *held[N_BUFS];
    size_t offset;

    for (unsigned i = 0; i < N_BUFS; i++) {
        held[i] = direct_buf_place(RECORD_PAYLOAD_MAX, &offset);
        ck_assert_int_eq(held[i] != nullptr, i < N_BUFS / 2);
    }
    put_express(RECORD_PAYLOAD_MAX);
    ck_assert_uint_eq(n_heap_puts, 1);
    ck_assert_uint_eq(n_copies, 1);
    for (unsigned i = 0; i < N_BUFS; i++) {
        buf_unref(held[i]);
    }
}
END_TEST

static bool is_resident(uint8_t *page)
{
    unsigned char state[1];

    ck_assert_int_eq(
        mincore(page - (uintptr_t)page % (size_t)getpagesize(), 1, state), 0);
    return (state[0] & 1) != 0;
}

/* The buffer `_i` stays in use. */
START_TEST(buffers_keep_their_memory_only_through_a_short_pause)
{
    int64_t start_ms = clock_mono_ms();
    struct buf *bufs[N_BUFS];
    uint8_t *last;

    for (unsigned i = 0; i < N_BUFS; i++) {
        bufs[i] = direct_buf_new();
        memset(bufs[i]->data, 1, DIRECT_BUF_SIZE);
    }
    last = bufs[N_BUFS - 1]->data;
    for (int i = 0; i < (int)N_BUFS; i++) {
        buf_unref(i != _i ? bufs[i] : nullptr);
    }
    direct_buf_trim(start_ms + 10000);
    ck_assert(is_resident(last));
    direct_buf_trim(clock_mono_ms() + 30000);
    ck_assert(!is_resident(last));
    if (_i >= 0) {
        ck_assert_ptr_null(memchr(bufs[_i]->data, 0, DIRECT_BUF_SIZE));
        buf_unref(bufs[_i]);
    }
}
END_TEST

/* The test calls the step of the budget's job itself. */
static worker_step *budget_step;
static _Atomic int64_t skipped_ms;

typeof(clock_mono_ms) __real_clock_mono_ms, __wrap_clock_mono_ms;
typeof(worker_start_shared) __real_worker_start_shared,
    __wrap_worker_start_shared;

int64_t __wrap_clock_mono_ms(void)
{
    return __real_clock_mono_ms() + skipped_ms;
}

int __wrap_worker_start_shared(struct worker *worker,
                               const char *name,
                               worker_step *step,
                               void *context,
                               int64_t pause_ms)
{
    if (strcmp(name, "memory") != 0) {
        return __real_worker_start_shared(worker, name, step, context,
                                          pause_ms);
    }
    budget_step = step;
    return 0;
}

static void pass_seconds(struct memory_budget *budget, int n)
{
    for (int i = 0; i < n; i++) {
        skipped_ms += 1000;
        (void)budget_step(budget);
    }
}

START_TEST(an_idle_node_returns_its_buffers)
{
    struct memory_budget budget;
    struct buf *buf;
    uint8_t *data;

    ck_assert_int_eq(memory_budget_start(&budget, 256u << 20), 0);
    buf = direct_buf_new();
    data = memset(buf->data, 1, DIRECT_BUF_SIZE);
    buf_unref(buf);
    pass_seconds(&budget, 5);
    ck_assert(is_resident(data));
    pass_seconds(&budget, 100);
    ck_assert(!is_resident(data));
    memory_budget_stop(&budget);
    skipped_ms = 0;
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("direct_buf");
    TCase *puts = tcase_create("puts");
    TCase *memory = tcase_create("memory");

    /* The budget must start before any database is opened. */
    tcase_add_test(memory, an_idle_node_returns_its_buffers);
    tcase_set_timeout(memory, 60);
    tcase_add_loop_test(
        memory, buffers_keep_their_memory_only_through_a_short_pause, -1, 3);
    suite_add_tcase(suite, memory);
    tcase_add_checked_fixture(puts, start_node, stop_node);
    tcase_set_timeout(puts, 200);
    tcase_add_test(puts, a_block_is_written_from_where_it_was_received);
    tcase_add_test(puts, slow_senders_leave_buffers_for_other_blocks);
    suite_add_tcase(suite, puts);
    return run_suite(suite);
}
