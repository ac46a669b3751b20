/* The shard: requests, their order, entries; reads; its end. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>

#include <check.h>

#include "common/clock.h"
#include "tests/lib/shard_world.h"
#include "tests/run_suite.h"

#define THREADS 8u
#define CREATES 100u

static struct shard_world world;

static void setup(void)
{
    shard_world_init(&world);
    shard_world_start(&world);
}

static void teardown(void)
{
    shard_world_close(&world);
}

static void hold(void)
{
    __atomic_store_n(&world.holds, true, __ATOMIC_SEQ_CST);
}

static void release(void)
{
    __atomic_store_n(&world.holds, false, __ATOMIC_SEQ_CST);
    (void)sem_post(&world.go);
}

/* Run the function in all threads, each with its number. */
static void in_threads(void *(*function)(void *context))
{
    pthread_t threads[THREADS];

    for (uintptr_t i = 0; i < THREADS; i++) {
        ck_assert_int_eq(pthread_create(&threads[i], NULL, function, (void *)i),
                         0);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        (void)pthread_join(threads[i], NULL);
    }
}

/* ---------------------------------------------------------------- requests */

static void *create_files(void *context)
{
    uint64_t number = (uint64_t)(uintptr_t)context;
    uint64_t session = shard_world_session(&world);
    uint64_t ino = shard_world_reserve(&world, session, 2, CREATES);
    struct sent sent;
    char name[32];

    for (unsigned i = 0; i < CREATES; i++) {
        (void)snprintf(name, sizeof name, "f%" PRIu64 "-%u", number, i);
        op_create(&sent.box, session, 3 + i, name, ino + i);
        ck_assert_int_eq(sent_run(&sent, world.shard), 0);
        ck_assert_uint_eq(shard_world_lookup(&world, name), ino + i);
    }
    return NULL;
}

START_TEST(many_threads_get_the_results_of_their_ops_and_read_them)
{
    in_threads(create_files);
}
END_TEST

/* Create and unlink the same name again and again without waiting: every op
 * succeeds only when all are applied in order. */
static void *create_and_unlink(void *context)
{
    uint64_t number = (uint64_t)(uintptr_t)context;
    uint64_t session = shard_world_session(&world);
    uint64_t ino = shard_world_reserve(&world, session, 2, CREATES);
    struct sent *sent = calloc(CREATES, sizeof *sent);
    char name[32];

    (void)snprintf(name, sizeof name, "same%" PRIu64, number);
    for (unsigned i = 0; i < CREATES; i++) {
        if (i % 2 == 0) {
            op_create(&sent[i].box, session, 3 + i, name, ino + i);
        } else {
            op_unlink(&sent[i].box, session, 3 + i, name);
        }
        sent_start(&sent[i], world.shard);
    }
    for (unsigned i = 0; i < CREATES; i++) {
        ck_assert_int_eq(sent_finish(&sent[i]), 0);
    }
    free(sent);
    return NULL;
}

START_TEST(ops_of_a_session_are_applied_in_order)
{
    in_threads(create_and_unlink);
}
END_TEST

/* One entry is being applied and another one in the log: the rest waits. */
START_TEST(what_waits_becomes_few_entries_and_few_are_in_flight)
{
    uint64_t session = shard_world_session(&world);
    uint64_t ino = shard_world_reserve(&world, session, 2, 1000);
    struct sent *sent = calloc(1000, sizeof *sent);
    struct shard_stats before, after;
    uint64_t first, last_before, last;
    char name[32];

    shard_get_stats(world.shard, &before);
    shard_world_log(&world, &first, &last_before);
    hold();
    for (unsigned i = 0; i < 1000; i++) {
        (void)snprintf(name, sizeof name, "w%u", i);
        op_create(&sent[i].box, session, 3 + i, name, ino + i);
        sent_start(&sent[i], world.shard);
        if (i == 0) {
            ck_assert(sem_wait_ms(&world.entered, 60000));
        }
    }
    do { /* the second one is on its way to the log */
        shard_world_log(&world, &first, &last);
    } while (last - last_before < SHARD_IN_FLIGHT);
    ck_assert_uint_eq(last - last_before, SHARD_IN_FLIGHT);
    release();
    for (unsigned i = 0; i < 1000; i++) {
        ck_assert_int_eq(sent_finish(&sent[i]), 0);
    }
    shard_get_stats(world.shard, &after);
    /* The two, SHARD_OPS_MAX, and what is left. */
    ck_assert_uint_eq(after.entries - before.entries, 4);
    ck_assert_uint_eq(after.ops - before.ops, 1000);
    free(sent);
}
END_TEST

START_TEST(in_a_pause_requests_wait_and_reads_go_on)
{
    uint64_t session = shard_world_session(&world);
    uint64_t ino = shard_world_reserve(&world, session, 2, 1);
    uint64_t applied;
    struct sent sent;

    shard_pause(world.shard, true);
    ck_assert(shard_is_idle(world.shard));
    applied = shard_applied(world.shard);
    op_create(&sent.box, session, 3, "later", ino);
    sent_start(&sent, world.shard);
    ck_assert_uint_eq(shard_world_lookup(&world, "later"), 0);
    ck_assert(shard_is_idle(world.shard));
    ck_assert_uint_eq(shard_applied(world.shard), applied);
    shard_pause(world.shard, false);
    ck_assert_int_eq(sent_finish(&sent), 0);
    ck_assert_uint_eq(shard_world_lookup(&world, "later"), ino);
}
END_TEST

START_TEST(finishes_pass_a_pause_on_request_and_its_last_op_comes_first)
{
    uint64_t session = shard_world_session(&world);
    uint64_t ino = shard_world_reserve(&world, session, 2, 2);
    uint64_t applied = shard_applied(world.shard);
    Gabion__TxnFinish body = GABION__TXN_FINISH__INIT;
    struct sent waiting;
    struct sent finish;
    struct sent first;

    shard_pause(world.shard, true);
    op_create(&waiting.box, session, 3, "name", ino);
    sent_start(&waiting, world.shard);
    body.coordinator = 1;
    body.number = 1;
    gabion__op__init(&finish.box.op);
    finish.box.pointer = &finish.box.op;
    finish.box.op.body_case = GABION__OP__BODY_TXN_FINISH;
    finish.box.op.txn_finish = &body;
    sent_start(&finish, world.shard);
    ck_assert(shard_is_idle(world.shard));
    ck_assert_uint_eq(shard_applied(world.shard), applied);
    shard_pass_finishes(world.shard);
    ck_assert_int_eq(sent_finish(&finish), 0);
    ck_assert_uint_eq(shard_world_lookup(&world, "name"), 0);

    op_create(&first.box, session, 4, "name", ino + 1);
    first.box.op.acked = 0;
    sent_prepare(&first);
    shard_resume_with(world.shard, &first.request);
    ck_assert_int_eq(sent_finish(&first), 0);
    (void)sent_finish(&waiting);
    ck_assert_uint_eq(shard_world_lookup(&world, "name"), ino + 1);
}
END_TEST

/* An op that takes about `size` bytes; its result does not matter. */
static void set_large(struct sent *sent,
                      Gabion__SetXattr *body,
                      uint64_t session,
                      uint64_t sequence,
                      uint8_t *bytes,
                      size_t size)
{
    op_init(&sent->box, session, sequence);
    gabion__set_xattr__init(body);
    body->ino = 1;
    body->name = (ProtobufCBinaryData){ 6, (uint8_t *)sent->box.name };
    (void)snprintf(sent->box.name, sizeof sent->box.name, "user.%u",
                   (unsigned)sequence % 10);
    body->value = (ProtobufCBinaryData){ size, bytes };
    sent->box.op.body_case = GABION__OP__BODY_SET_XATTR;
    sent->box.op.set_xattr = body;
}

START_TEST(an_entry_is_bounded_in_bytes)
{
    enum {
        PART = RAFT_DATA_MAX / 8 * 3 /* two of them fit */
    };
    uint64_t session = shard_world_session(&world);
    uint8_t *bytes = calloc(1, RAFT_DATA_MAX);
    Gabion__SetXattr bodies[6];
    struct sent sent[6];
    struct shard_stats before, after;

    set_large(&sent[5], &bodies[5], session, 2, bytes, RAFT_DATA_MAX);
    ck_assert_int_eq(sent_run(&sent[5], world.shard), -EINVAL);

    shard_get_stats(world.shard, &before);
    hold();
    for (unsigned i = 0; i < 5; i++) {
        set_large(&sent[i], &bodies[i], session, 2 + i, bytes,
                  i < 2 ? 10 : PART);
        sent_start(&sent[i], world.shard);
        if (i == 0) {
            ck_assert(sem_wait_ms(&world.entered, 60000));
        }
    }
    release();
    for (unsigned i = 0; i < 5; i++) {
        (void)sent_finish(&sent[i]);
        ck_assert_int_eq(sent[i].rc, 0);
    }
    shard_get_stats(world.shard, &after);
    ck_assert_uint_eq(after.entries - before.entries, 4);
    free(bytes);
}
END_TEST

START_TEST(a_request_without_ops_is_done_after_earlier_ones)
{
    uint64_t session = shard_world_session(&world);
    struct sent reserve, empty;

    hold();
    op_reserve(&reserve.box, session, 2, 1);
    sent_start(&reserve, world.shard);
    ck_assert(sem_wait_ms(&world.entered, 60000));
    empty = (struct sent){ .n_done = 0 };
    (void)sem_init(&empty.done, 0, 0);
    empty.request = reserve.request;
    empty.request.n_ops = 0;
    empty.request.data = NULL;
    empty.request.context = &empty;
    shard_submit(world.shard, &empty.request);
    ck_assert_uint_eq(__atomic_load_n(&empty.n_done, __ATOMIC_SEQ_CST), 0);
    release();
    ck_assert_int_eq(sent_finish(&reserve), 0);
    ck_assert_int_eq(sent_finish(&empty), 0);
}
END_TEST

static uint64_t ids[THREADS][CREATES];

static void *open_sessions(void *context)
{
    uint64_t *mine = ids[(uintptr_t)context];

    for (unsigned i = 0; i < CREATES; i++) {
        mine[i] = shard_world_session(&world);
    }
    return NULL;
}

START_TEST(session_numbers_are_never_given_twice)
{
    uint64_t highest = 0;
    struct sent sent;

    in_threads(open_sessions);
    for (unsigned i = 0; i < THREADS; i++) {
        for (unsigned j = 0; j < CREATES; j++) {
            ck_assert(j == 0 || ids[i][j] > ids[i][j - 1]);
            highest = ids[i][j] > highest ? ids[i][j] : highest;
        }
    }
    ck_assert_uint_le(highest, THREADS * CREATES); /* so none was given twice */
    op_close(&sent.box, highest, 2);
    ck_assert_int_eq(sent_run(&sent, world.shard), 0);
    shard_world_stop(&world);
    shard_world_start(&world);
    ck_assert_uint_gt(shard_world_session(&world), highest);
}
END_TEST

START_TEST(run_answers_the_error_of_the_op)
{
    uint64_t session = shard_world_session(&world);
    struct op_box box;
    int error = -1;

    op_reserve(&box, session, 2, 1);
    ck_assert_int_eq(shard_run(world.shard, &box.op, &error), 0);
    ck_assert_int_eq(error, 0);
    op_unlink(&box, session, 3, "nothing");
    ck_assert_int_eq(shard_run(world.shard, &box.op, &error), 0);
    ck_assert_int_eq(error, ENOENT);
}
END_TEST

/* ----------------------------------------------------------- not the leader */

START_TEST(without_leading_requests_and_reads_are_refused)
{
    struct meta_reader *reader;
    struct sent sent;

    shard_world_close(&world);
    shard_world_init(&world);
    world.has_others = true;
    shard_world_start(&world);
    op_open(&sent.box);
    ck_assert_int_eq(sent_run(&sent, world.shard), -EREMCHG);
    ck_assert_uint_eq(sent.n_done, 1);
    ck_assert_int_eq(shard_world_read(&world), -EREMCHG);
    ck_assert_uint_eq(shard_leader_node(world.shard), 0);
    /* The database can be looked at all the same. */
    ck_assert_int_eq(shard_reader_take(world.shard, &reader), 0);
    shard_reader_release(world.shard, reader);
}
END_TEST

/* --------------------------------------------------------------------- end */

START_TEST(after_stop_requests_and_reads_are_refused)
{
    uint64_t session = shard_world_session(&world);
    struct meta_reader *reader;
    struct sent sent;

    shard_stop(world.shard);
    op_reserve(&sent.box, session, 2, 1);
    ck_assert_int_eq(sent_run(&sent, world.shard), -ECANCELED);
    ck_assert_int_eq(shard_world_read(&world), -EREMCHG);
    ck_assert_int_eq(shard_reader_take(world.shard, &reader), -EREMCHG);
    ck_assert_ptr_null(shard_hold(world.shard));
}
END_TEST

static void *stop_shard(void *context)
{
    shard_stop(context);
    return NULL;
}

/* Some are in flight, some in the queue; those that were answered with success
 * have happened. */
START_TEST(stop_ends_each_request_once)
{
    uint64_t session = shard_world_session(&world);
    uint64_t ino = shard_world_reserve(&world, session, 2, 50);
    struct sent *sent = calloc(50, sizeof *sent);
    pthread_t thread;
    char name[32];

    hold();
    for (unsigned i = 0; i < 50; i++) {
        (void)snprintf(name, sizeof name, "q%u", i);
        op_create(&sent[i].box, session, 3 + i, name, ino + i);
        sent_start(&sent[i], world.shard);
    }
    ck_assert(sem_wait_ms(&world.entered, 60000));
    ck_assert_int_eq(pthread_create(&thread, NULL, stop_shard, world.shard), 0);
    (void)sent_finish(&sent[49]); /* it is being stopped */
    release();
    (void)pthread_join(thread, NULL);
    for (unsigned i = 0; i < 50; i++) {
        ck_assert_uint_eq(__atomic_load_n(&sent[i].n_done, __ATOMIC_SEQ_CST),
                          1);
        ck_assert(sent[i].rc == 0 || sent[i].rc == -ECANCELED);
    }
    shard_world_stop(&world);
    shard_world_start(&world);
    for (unsigned i = 0; i < 50; i++) {
        if (sent[i].rc == 0) {
            (void)snprintf(name, sizeof name, "q%u", i);
            ck_assert_uint_eq(shard_world_lookup(&world, name), ino + i);
        }
    }
    free(sent);
}
END_TEST

/* Under requests and reads from all sides. */
static void *submit_until_refused(void *context)
{
    uint64_t session = shard_world_session(&world);
    struct sent sent;
    int rc = 0;

    (void)context;
    (void)sem_post(&world.entered);
    for (unsigned i = 0; rc == 0; i++) {
        op_reserve(&sent.box, session, 2 + i, 1);
        rc = sent_run(&sent, world.shard);
        ck_assert_uint_eq(sent.n_done, 1);
        (void)shard_world_read(&world);
    }
    ck_assert_int_eq(rc, -ECANCELED);
    return NULL;
}

START_TEST(it_can_be_stopped_at_any_time)
{
    pthread_t threads[THREADS];

    for (unsigned round = 0; round < 5; round++) {
        for (unsigned i = 0; i < THREADS; i++) {
            ck_assert_int_eq(
                pthread_create(&threads[i], NULL, submit_until_refused, NULL),
                0);
        }
        for (unsigned i = 0; i < THREADS; i++) {
            ck_assert(sem_wait_ms(&world.entered, 60000));
        }
        shard_stop(world.shard);
        for (unsigned i = 0; i < THREADS; i++) {
            (void)pthread_join(threads[i], NULL);
        }
        shard_world_stop(&world);
        shard_world_start(&world);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shard");
    TCase *tcase = tcase_create("shard");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 100);
    tcase_add_test(tcase,
                   many_threads_get_the_results_of_their_ops_and_read_them);
    tcase_add_test(tcase, ops_of_a_session_are_applied_in_order);
    tcase_add_test(tcase, what_waits_becomes_few_entries_and_few_are_in_flight);
    tcase_add_test(tcase, in_a_pause_requests_wait_and_reads_go_on);
    tcase_add_test(
        tcase, finishes_pass_a_pause_on_request_and_its_last_op_comes_first);
    tcase_add_test(tcase, an_entry_is_bounded_in_bytes);
    tcase_add_test(tcase, a_request_without_ops_is_done_after_earlier_ones);
    tcase_add_test(tcase, session_numbers_are_never_given_twice);
    tcase_add_test(tcase, run_answers_the_error_of_the_op);
    tcase_add_test(tcase, without_leading_requests_and_reads_are_refused);
    tcase_add_test(tcase, after_stop_requests_and_reads_are_refused);
    tcase_add_test(tcase, stop_ends_each_request_once);
    tcase_add_test(tcase, it_can_be_stopped_at_any_time);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
