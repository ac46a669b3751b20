/* Calls stay behind the write-backs of mapped pages. A socket stands in for the
 * device, and the test plays the kernel. */
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <check.h>

#include "fusefs/ops/channel.h"
#include "fusefs/ops/intake.h"
#include "fusefs/ops/writebacks.h"
#include "tests/run_suite.h"

constexpr int N_WORKERS = 4;
constexpr unsigned N_SLOTS = 2;
constexpr unsigned FILE_NODE = 5;
constexpr unsigned LOCK_NODE = 6;

/* Long enough for a call that is not held back to be served, most times. */
constexpr int SETTLE_MS = 30;

struct request {
    struct fuse_in_header header;
    union {
        struct fuse_write_in write;
        struct fuse_lk_in lock;
        char name[8];
    };
};

static int device[2]; /* the kernel's end, and the client's */
static struct channel channel;
static pthread_t workers[N_WORKERS];
static uint64_t last_unique;
static _Atomic bool is_ended;
static _Atomic bool stalls_writes; /* between reading and noting them */
static _Atomic bool is_locked;     /* the inode of FILE_NODE */
static _Atomic bool is_probing;
static _Atomic uint64_t served[1u << 8]; /* by number: whether it has been */

static void ignore(int)
{
}

static bool is_mapped(void *, uint64_t node)
{
    return node == FILE_NODE || node == 0;
}

static void probe(void *, uint64_t node)
{
    ck_assert_uint_eq(node, FILE_NODE);
    while (is_locked) {
        is_probing = true;
        (void)poll(nullptr, 0, 1);
    }
}

static bool has_name(void *, uint64_t node, uint64_t parent, const char *name)
{
    return node == FILE_NODE && parent == FUSE_ROOT_ID &&
           strcmp(name, "file") == 0;
}

static bool has_ended(void *)
{
    return is_ended;
}

/* A worker that the scheduler has stopped right after read(2). */
static void read_slowly(struct request *request)
{
    while (intake_read(channel.intake, device[1], request, sizeof *request) <
           0) {
    }
    served[0] = true;
    while (stalls_writes) {
        (void)poll(nullptr, 0, 1);
    }
    ck_assert_int_eq(writebacks_add(channel.writebacks, &request->header, true),
                     0);
    intake_noted(channel.intake, request->header.unique);
}

static void *run_slow_reader(void *unused)
{
    struct request request;

    read_slowly(&request);
    return unused;
}

/* The test sends the replies. */
static void *work(void *unused)
{
    struct request request;
    ssize_t n;

    while ((n = channel_read(&channel, device[1], &request, sizeof request)) !=
           0) {
        if (n > 0) {
            writebacks_await(channel.writebacks);
            served[request.header.unique] = true;
        }
    }
    return unused;
}

static void open_channel(int64_t stall_ms)
{
    struct sigaction action = { .sa_handler = ignore };
    struct writebacks_config config = { .n_slots = N_SLOTS,
                                        .stall_ms = stall_ms,
                                        .may_be_mapped = is_mapped,
                                        .probe = probe,
                                        .has_name = has_name,
                                        .has_ended = has_ended };

    ck_assert_int_eq(sigaction(SIGUSR1, &action, nullptr), 0);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, device), 0);
    channel = (struct channel){ .intake = nullptr };
    ck_assert_int_eq(intake_new(nullptr, &channel.intake), 0);
    config.intake = channel.intake;
    config.device = device[1];
    ck_assert_int_eq(writebacks_new(&config, &channel.writebacks), 0);
    last_unique = 0;
    is_ended = false;
    is_probing = false;
    for (size_t i = 0; i < sizeof served / sizeof *served; i++) {
        served[i] = false;
    }
}

static void start_workers(void)
{
    for (int i = 0; i < N_WORKERS; i++) {
        ck_assert_int_eq(pthread_create(&workers[i], nullptr, work, nullptr),
                         0);
    }
}

static void teardown(void)
{
    is_ended = true;
    (void)close(device[0]);
    for (int i = 0; i < N_WORKERS; i++) {
        (void)pthread_join(workers[i], nullptr);
    }
    (void)close(device[1]);
    writebacks_free(channel.writebacks);
    intake_free(channel.intake);
}

static uint64_t queue(struct request request, uint32_t opcode, uint64_t node)
{
    last_unique += 2;
    request.header = (struct fuse_in_header){ .len = sizeof request,
                                              .opcode = opcode,
                                              .unique = last_unique,
                                              .nodeid = node };
    ck_assert_int_eq(write(device[0], &request, sizeof request),
                     sizeof request);
    return last_unique;
}

static uint64_t queue_call(uint32_t opcode, uint64_t node)
{
    struct request request = { .lock.lk.type = F_UNLCK };

    return queue(request, opcode, node);
}

static uint64_t queue_writeback(void)
{
    struct request request = { .write.write_flags = FUSE_WRITE_CACHE };

    return queue(request, FUSE_WRITE, FILE_NODE);
}

static uint64_t await_served(uint64_t unique)
{
    while (!served[unique]) {
        (void)poll(nullptr, 0, 1);
    }
    return unique;
}

static bool is_held_back(uint64_t unique)
{
    (void)poll(nullptr, 0, SETTLE_MS);
    return !served[unique];
}

static void reply(uint64_t unique)
{
    struct fuse_out_header header = { .unique = await_served(unique) };
    struct iovec part = { &header, sizeof header };

    ck_assert_int_gt(channel_writev(&channel, device[1], &part, 1), 0);
    ck_assert_int_gt(read(device[0], &header, sizeof header), 0);
}

static const struct {
    uint32_t opcode;
    uint32_t node;
    bool waits;
} calls[] = {
    { FUSE_SETLK, LOCK_NODE, true },     { FUSE_FLUSH, LOCK_NODE, true },
    { FUSE_RENAME, FUSE_ROOT_ID, true }, { FUSE_WRITE, LOCK_NODE, false },
    { FUSE_GETATTR, FILE_NODE, true },   { FUSE_LSEEK, FILE_NODE, true },
    { FUSE_GETATTR, LOCK_NODE, false },  { FUSE_LOOKUP, FUSE_ROOT_ID, false },
};

START_TEST(only_dependent_calls_wait)
{
    uint64_t writeback;
    uint64_t call;

    open_channel(INT32_MAX);
    start_workers();
    writeback = queue_writeback();
    call = queue(
        (struct request){ .lock.lk.type =
                              calls[_i].opcode == FUSE_SETLK ? F_UNLCK : 0 },
        calls[_i].opcode, calls[_i].node);
    if (calls[_i].waits) {
        ck_assert(is_held_back(call));
        reply(writeback);
    }
    await_served(call);
}
END_TEST

START_TEST(a_call_waits_for_a_writeback_that_has_only_been_read)
{
    pthread_t slow;
    uint64_t writeback;
    uint64_t call;

    open_channel(INT32_MAX);
    stalls_writes = true;
    ck_assert_int_eq(pthread_create(&slow, nullptr, run_slow_reader, nullptr),
                     0);
    writeback = queue_writeback();
    await_served(0);
    start_workers();
    call = queue_call(FUSE_SETLK, LOCK_NODE);
    ck_assert(is_held_back(call));
    stalls_writes = false;
    (void)pthread_join(slow, nullptr);
    ck_assert(is_held_back(call));
    served[writeback] = true;
    reply(writeback);
    await_served(call);
}
END_TEST

START_TEST(a_withdrawn_request_holds_up_no_call)
{
    open_channel(INT32_MAX);
    start_workers();
    reply(queue_call(FUSE_SETLK, LOCK_NODE));
    last_unique += 2;
    reply(queue_call(FUSE_SETLK, LOCK_NODE));
}
END_TEST

/* The kernel queues the next request within the reply that frees its slot. */
START_TEST(a_call_waits_for_a_writeback_that_has_no_slot)
{
    uint64_t reads[N_SLOTS];
    uint64_t writeback;
    uint64_t call;

    open_channel(INT32_MAX);
    start_workers();
    reply(queue_call(FUSE_SETLK, LOCK_NODE));
    for (size_t i = 0; i < N_SLOTS; i++) {
        reads[i] = await_served(queue_call(FUSE_READ, LOCK_NODE));
    }
    call = queue_call(FUSE_SETLK, LOCK_NODE);
    ck_assert(is_held_back(call));
    writeback = queue_writeback();
    for (size_t i = 0; i < N_SLOTS; i++) {
        reply(reads[i]);
    }
    ck_assert(is_held_back(call));
    reply(writeback);
    await_served(call);
}
END_TEST

START_TEST(a_call_waits_for_the_second_writeback_of_a_page)
{
    uint64_t first;
    uint64_t second;
    uint64_t call;

    open_channel(INT32_MAX);
    start_workers();
    first = queue_writeback();
    call = queue_call(FUSE_SETLK, LOCK_NODE);
    ck_assert(is_held_back(call));
    second = queue_writeback();
    reply(first);
    ck_assert(is_held_back(call));
    reply(second);
    await_served(call);
}
END_TEST

static void *run_reply(void *unique)
{
    reply(*(const uint64_t *)unique);
    return nullptr;
}

/* A write-back ends, and the thread that closes its file has not woken yet. */
static pthread_t end_writeback_during_close(void)
{
    static uint64_t writeback;
    pthread_t worker;

    open_channel(INT32_MAX);
    start_workers();
    writeback = queue_writeback();
    is_locked = true;
    ck_assert_int_eq(pthread_create(&worker, nullptr, run_reply, &writeback),
                     0);
    while (!is_probing) {
        (void)poll(nullptr, 0, 1);
    }
    return worker;
}

START_TEST(a_call_waits_for_a_writeback_that_a_close_holds)
{
    pthread_t worker = end_writeback_during_close();
    uint64_t call = queue_call(FUSE_SETLK, _i == 0 ? LOCK_NODE : FILE_NODE);
    uint64_t held;

    ck_assert(is_held_back(call));
    ck_assert(!channel_pause(&channel));
    held = queue_writeback();
    is_locked = false;
    (void)pthread_join(worker, nullptr);
    ck_assert(is_held_back(call));
    reply(held);
    await_served(call);
}
END_TEST

/* The probe returns only after such a call's reply. */
START_TEST(a_call_with_the_inode_lock_ends_the_doubt)
{
    static const struct {
        uint32_t opcode;
        uint32_t node;
    } holders[] = { { FUSE_FSYNC, FILE_NODE },
                    { FUSE_SETATTR, FILE_NODE },
                    { FUSE_UNLINK, FUSE_ROOT_ID } };
    pthread_t worker = end_writeback_during_close();
    uint64_t call = queue_call(FUSE_SETLK, LOCK_NODE);

    ck_assert(is_held_back(call));
    await_served(queue((struct request){ .name = "file" }, holders[_i].opcode,
                       holders[_i].node));
    await_served(call);
    is_locked = false;
    (void)pthread_join(worker, nullptr);
}
END_TEST

START_TEST(direct_io_in_all_slots_starves_no_call)
{
    uint64_t reads[N_SLOTS];
    uint64_t call;

    open_channel(INT32_MAX);
    start_workers();
    for (size_t i = 0; i < N_SLOTS; i++) {
        reads[i] = await_served(queue_call(FUSE_READ, LOCK_NODE));
    }
    call = queue_call(FUSE_SETLK, LOCK_NODE);
    for (size_t i = 0; is_held_back(call); i++) {
        uint64_t next = await_served(queue_call(FUSE_READ, LOCK_NODE));

        ck_assert_uint_lt(i, 100);
        reply(reads[i % N_SLOTS]);
        reads[i % N_SLOTS] = next;
    }
}
END_TEST

START_TEST(stalled_slots_hold_up_no_call)
{
    open_channel(1);
    start_workers();
    for (size_t i = 0; i < N_SLOTS; i++) {
        await_served(queue_writeback());
    }
    reply(queue_call(FUSE_SETLK, LOCK_NODE));
}
END_TEST

START_TEST(a_stalled_writeback_delays_only_calls_on_its_file)
{
    uint64_t writeback;
    uint64_t call;

    open_channel(1);
    start_workers();
    writeback = queue_writeback();
    call = queue_call(FUSE_SETLK, FILE_NODE);
    await_served(queue_call(FUSE_SETLK, LOCK_NODE));
    ck_assert(is_held_back(call));
    reply(writeback);
    await_served(call);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("writebacks");
    TCase *tcase = tcase_create("writebacks");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_loop_test(tcase, only_dependent_calls_wait, 0,
                        (int)(sizeof calls / sizeof *calls));
    tcase_add_test(tcase, a_call_waits_for_a_writeback_that_has_only_been_read);
    tcase_add_test(tcase, a_withdrawn_request_holds_up_no_call);
    tcase_add_test(tcase, a_call_waits_for_a_writeback_that_has_no_slot);
    tcase_add_test(tcase, a_call_waits_for_the_second_writeback_of_a_page);
    tcase_add_loop_test(tcase, a_call_waits_for_a_writeback_that_a_close_holds,
                        0, 2);
    tcase_add_loop_test(tcase, a_call_with_the_inode_lock_ends_the_doubt, 0, 3);
    tcase_add_test(tcase, direct_io_in_all_slots_starves_no_call);
    tcase_add_test(tcase, a_stalled_writeback_delays_only_calls_on_its_file);
    tcase_add_test(tcase, stalled_slots_hold_up_no_call);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
