/* Which gets share an RPC, with nodes that reply when the test lets them; and
 * small reads of objects by way of the merger. */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/object/objio_impl.h"
#include "tests/lib/objio_world.h"
#include "tests/run_suite.h"

constexpr int64_t PATIENCE_MS = 30000;
constexpr unsigned GETS_MAX = BLOCK_MORE_MAX + 3;

struct get {
    pthread_t thread;
    struct block_op op;
    int rc;
};

static struct get_merger *merger;
static struct get all_gets[GETS_MAX];
static unsigned n_gets;
static sem_t may_reply; /* one post per RPC */
static atomic_uint n_rpcs;

static thread_local struct block_op *started;

static atomic_bool is_preempted;

/* Replaces the C library's. */
int sched_yield(void)
{
    while (is_preempted) {
        (void)usleep(1000);
    }
    return 0;
}

static void start(struct block_io *, struct block_queue *, struct block_op *op)
{
    started = op;
    n_rpcs++;
}

/* A get's result is its offset, so that results cannot be confused. */
static int wait_for_reply(struct block_io *, struct block_queue *, int64_t)
{
    while (sem_wait(&may_reply) != 0) {
    }
    started->result_length = started->offset;
    for (size_t i = 0; i < started->n_more; i++) {
        struct block_op *op = started->more[i];

        op->rc = op->node == started->node ? 0 : -EIO;
        op->result_length = op->offset;
    }
    started->done(started);
    return 0;
}

static struct block_queue *get_queue(struct block_io *io)
{
    return (struct block_queue *)io;
}

static void begin(int64_t hold_ms)
{
    static struct block_io io = { .start = start,
                                  .wait = wait_for_reply,
                                  .queue = get_queue };

    n_gets = 0;
    n_rpcs = 0;
    (void)sem_init(&may_reply, 0, 0);
    ck_assert_int_eq(get_merger_new(&io, hold_ms, &merger), 0);
}

static void *run_get(void *context)
{
    struct get *get = context;

    get->rc = get_merger_run(merger, &get->op);
    return nullptr;
}

/* Start a get, and wait for that many RPCs so far and gets that are held. */
static void add_get(uint32_t node, unsigned rpcs, unsigned held)
{
    int64_t deadline_ms = clock_mono_ms() + PATIENCE_MS;
    struct get *get = &all_gets[n_gets++];

    get->op =
        (struct block_op){ .type = BLOCK_GET, .node = node, .offset = n_gets };
    ck_assert_int_eq(pthread_create(&get->thread, nullptr, run_get, get), 0);
    while (n_rpcs != rpcs || get_merger_n_held(merger) != held) {
        ck_assert_int_lt(clock_mono_ms(), deadline_ms);
        (void)usleep(1000);
    }
}

/* Let the nodes reply. Returns the number of gets that have failed. */
static unsigned finish(void)
{
    unsigned n_failed = 0;

    for (unsigned i = 0; i < n_gets; i++) {
        (void)sem_post(&may_reply);
    }
    for (unsigned i = 0; i < n_gets; i++) {
        ck_assert_int_eq(pthread_join(all_gets[i].thread, nullptr), 0);
        ck_assert_uint_eq(all_gets[i].op.result_length, i + 1);
        n_failed += all_gets[i].rc != 0;
    }
    return n_failed;
}

static void end(void)
{
    get_merger_free(merger);
    (void)sem_destroy(&may_reply);
}

START_TEST(gets_for_a_busy_node_share_the_next_rpc)
{
    begin(2 * PATIENCE_MS);
    add_get(1, 1, 0);
    add_get(1, 1, 1);
    add_get(2, 2, 1);
    add_get(1, 2, 2);
    add_get(1, 2, 3);
    ck_assert_uint_eq(finish(), 0);
    ck_assert_uint_eq(n_rpcs, 3);
    end();
}
END_TEST

START_TEST(many_gets_share_an_rpc_for_an_idle_node)
{
    begin(2 * PATIENCE_MS);
    is_preempted = true;
    for (unsigned node = 1; node <= 4; node++) {
        add_get(node, node, 0);
    }
    add_get(5, 4, 1);
    add_get(5, 4, 2);
    is_preempted = false;
    ck_assert_uint_eq(finish(), 0);
    ck_assert_uint_eq(n_rpcs, 5);
    end();
}
END_TEST

START_TEST(a_full_batch_does_not_wait)
{
    begin(2 * PATIENCE_MS);
    for (unsigned i = 0; i <= BLOCK_MORE_MAX; i++) {
        add_get(1, 1, i);
    }
    add_get(1, 2, 0);
    add_get(1, 2, 1);
    ck_assert_uint_eq(finish(), 0);
    ck_assert_uint_eq(n_rpcs, 3);
    end();
}
END_TEST

START_TEST(a_slow_rpc_does_not_hold_up_the_next)
{
    begin(20);
    add_get(1, 1, 0);
    add_get(1, 2, 0);
    ck_assert_uint_eq(finish(), 0);
    end();
}
END_TEST

/* ------------------------------------------------------------------ objects */

static unsigned n_asked;

static bool is_cpu_bound(void)
{
    n_asked++;
    return true;
}

static struct cluster *new_busy_cluster(int64_t hedge_ms)
{
    struct cluster *c = new_cluster_with(6, &ec42, LONG_MS, hedge_ms);

    c->objio->config.is_cpu_bound = is_cpu_bound;
    write_object(c, STRIPE + 30001);
    return c;
}

START_TEST(a_small_read_takes_one_get_for_each_block)
{
    static const struct {
        uint64_t offset;
        size_t length;
        uint64_t n_blocks;
    } reads[] = { { 0, 1, 1 },
                  { UNIT + 4095, 2, 1 },
                  { UNIT - 4096, 4096, 1 },
                  { UNIT - 1, 2, 2 },
                  { STRIPE - 1, 2, 2 },
                  { 1, 16384, 1 },
                  { STRIPE + 7551, 1, 1 },
                  { STRIPE + 30000, 1, 1 } };
    struct cluster *c = new_busy_cluster(0);

    n_asked = 0;
    ck_assert_int_eq(read_range(c, reads[_i].offset, reads[_i].length), 0);
    ck_assert_uint_eq(block_fake_started(c->fake, BLOCK_GET),
                      reads[_i].n_blocks);
    ck_assert_uint_eq(n_asked, 1);
    free_cluster(c);
}
END_TEST

START_TEST(a_small_read_survives_the_failure_of_its_node)
{
    static const enum fake_mode modes[] = { FAKE_DOWN, FAKE_UNSEEN, FAKE_HUNG,
                                            FAKE_BROKEN };
    struct cluster *c = new_busy_cluster(50);

    block_fake_set_mode(c->fake, c->nodes[1], modes[_i]);
    ck_assert_int_eq(read_range(c, UNIT + 100, 5000), 0);
    ck_assert_uint_eq(n_degraded(c), 1);
    free_cluster(c);
}
END_TEST

static struct block_fake *slow_fake;
static uint32_t slow_node;
static void (*start_in_fake)(struct block_io *io,
                             struct block_queue *queue,
                             struct block_op *op);

/* The node answers from its second get on, which finds the block cached. */
static void start_and_recover(struct block_io *io,
                              struct block_queue *queue,
                              struct block_op *op)
{
    if (block_fake_started(slow_fake, BLOCK_GET) > 0) {
        block_fake_set_mode(slow_fake, slow_node, FAKE_UP);
    }
    start_in_fake(io, queue, op);
}

/* Otherwise a busy disk would make every read time out and hedge. */
START_TEST(the_time_of_a_merged_attempt_counts_as_latency)
{
    enum {
        DELAY_MS = 80
    };
    bool times_out = _i == 1;
    struct cluster *c = new_busy_cluster(times_out ? DELAY_MS : 0);

    if (times_out) { /* and only the repeated get can succeed */
        for (uint32_t i = 0; i < 6; i++) {
            block_fake_set_mode(c->fake, c->nodes[i],
                                i == 1 ? FAKE_HUNG : FAKE_DOWN);
        }
        slow_node = c->nodes[1];
        slow_fake = c->fake;
        start_in_fake = block_fake_io(c->fake)->start;
        block_fake_io(c->fake)->start = start_and_recover;
    } else {
        block_fake_set_delay(c->fake, c->nodes[1], DELAY_MS);
    }
    ck_assert_int_eq(read_range(c, UNIT + 100, 5000), 0);
    ck_assert_uint_eq(n_degraded(c), 0);
    ck_assert_uint_ge(c->objio->latency_us[0], DELAY_MS * 1000 / 16);
    free_cluster(c);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("get_merger");
    TCase *tcase = tcase_create("get_merger");

    tcase_set_timeout(tcase, 90);
    tcase_add_test(tcase, gets_for_a_busy_node_share_the_next_rpc);
    tcase_add_test(tcase, many_gets_share_an_rpc_for_an_idle_node);
    tcase_add_test(tcase, a_full_batch_does_not_wait);
    tcase_add_test(tcase, a_slow_rpc_does_not_hold_up_the_next);
    tcase_add_loop_test(tcase, a_small_read_takes_one_get_for_each_block, 0, 8);
    tcase_add_loop_test(tcase, a_small_read_survives_the_failure_of_its_node, 0,
                        4);
    tcase_add_loop_test(tcase, the_time_of_a_merged_attempt_counts_as_latency,
                        0, 2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
