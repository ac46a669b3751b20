/* Sequence numbers and the session, against a service that dies, comes back,
 * changes its leaders and forgets sessions. */
#include <errno.h>
#include <string.h>
#include <time.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "tests/lib/meta_fake.h"
#include "tests/run_suite.h"

#include "client/meta/meta_client.h"
#include "client/meta/sequence_window.h"
#include "client/meta/session.h"

/* --------------------------------------------------------- sequence numbers */

START_TEST(acked_mark_never_passes_what_is_in_flight)
{
    struct sequence_window window;

    sequence_window_init(&window);
    ck_assert_uint_eq(sequence_window_acked(&window), 0);
    for (uint64_t i = 1; i <= 5; i++) {
        ck_assert_uint_eq(sequence_window_begin(&window), i);
    }
    sequence_window_end(&window, 2);
    sequence_window_end(&window, 5);
    ck_assert_uint_eq(sequence_window_acked(&window), 0);
    sequence_window_end(&window, 1);
    ck_assert_uint_eq(sequence_window_acked(&window), 2);
    sequence_window_end(&window, 4);
    ck_assert_uint_eq(sequence_window_acked(&window), 2);
    sequence_window_end(&window, 3);
    ck_assert_uint_eq(sequence_window_acked(&window), 5);
    ck_assert_uint_eq(sequence_window_begin(&window), 6);
    ck_assert_uint_eq(sequence_window_acked(&window), 5);
}
END_TEST

START_TEST(window_fills_and_empties)
{
    struct sequence_window window;

    sequence_window_init(&window);
    for (unsigned i = 0; i < SEQUENCE_WINDOW_SIZE; i++) {
        ck_assert(!sequence_window_is_full(&window));
        (void)sequence_window_begin(&window);
    }
    ck_assert(sequence_window_is_full(&window));
    for (uint64_t i = SEQUENCE_WINDOW_SIZE; i > 0; i--) {
        sequence_window_end(&window, i);
        ck_assert_uint_eq(sequence_window_acked(&window),
                          i > 1 ? 0 : SEQUENCE_WINDOW_SIZE);
    }
}
END_TEST

START_TEST(what_is_given_up_is_known_until_the_mark_passes_it)
{
    struct sequence_window window;

    sequence_window_init(&window);
    for (uint64_t i = 1; i <= SEQUENCE_WINDOW_SIZE; i++) {
        (void)sequence_window_begin(&window);
    }
    sequence_window_abandon(&window, 3);
    sequence_window_abandon(&window, 2);
    ck_assert_uint_eq(window.n_given_up, 2);
    ck_assert_uint_eq(sequence_window_acked(&window), 0);
    ck_assert_msg(sequence_window_is_full(&window), "they need their places");
    sequence_window_end(&window, 1);
    ck_assert_uint_eq(window.n_given_up, 0);
    ck_assert_uint_eq(sequence_window_acked(&window), 3);
    sequence_window_abandon(&window, 4);
    ck_assert_uint_eq(window.n_given_up, 0);
    ck_assert(!sequence_window_is_full(&window));
}
END_TEST

/* ----------------------------------------------------------------- fixture */

/* Only detects a hang. */
#define PATIENCE_MS 30000

static struct meta_fake fake;
static struct cluster_map *map;
static struct rpc_client *rpc;
static struct meta_client *meta;
static struct session *session;
static uint64_t open_ino; /* what the mount has open */
static bool interrupted;  /* atomic */

static bool is_open(void *context, uint64_t ino)
{
    (void)context;
    return ino == __atomic_load_n(&open_ino, __ATOMIC_RELAXED);
}

static bool is_interrupted(void)
{
    return __atomic_load_n(&interrupted, __ATOMIC_RELAXED);
}

static void connect_to_fake(size_t n_nodes,
                            size_t n_shards,
                            int64_t timeout_ms,
                            bool hard)
{
    struct meta_client_config config = { .timeout_ms = timeout_ms,
                                         .hard = hard,
                                         .is_interrupted = is_interrupted };
    struct session_config session_config = { .host = "test",
                                             .is_open = is_open };
    struct errmsg msg = { "" };

    __atomic_store_n(&interrupted, false, __ATOMIC_RELAXED);
    __atomic_store_n(&open_ino, 0, __ATOMIC_RELAXED);
    meta_fake_init(&fake, n_nodes, n_shards);
    map = meta_fake_map(&fake);
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
    config.rpc = rpc;
    config.map = map;
    ck_assert_int_eq(meta_client_new(&config, &meta), 0);
    session_config.meta = meta;
    ck_assert_msg(session_open(&session_config, &session, &msg) == 0, "%s",
                  msg.text);
}

static void set_up(void)
{
    connect_to_fake(1, 1, PATIENCE_MS, false);
}

static void tear_down(void)
{
    meta_client_stop_retrying(meta);
    (void)session_end(session);
    session_free(session);
    meta_client_free(meta);
    rpc_client_free(rpc);
    cluster_map_unref(map);
    meta_fake_close(&fake);
}

static int submit_to(uint64_t ino, struct session_result *result)
{
    Gabion__Link body = GABION__LINK__INIT;
    Gabion__Op op = GABION__OP__INIT;

    body.ino = 5;
    op.body_case = GABION__OP__BODY_LINK;
    op.link = &body;
    return session_submit(session, ino, &op, result);
}

static int submit_link(struct session_result *result)
{
    return submit_to(1, result);
}

/* Wait for a condition on the state of the fake. */
#define WAIT_UNTIL(condition)                                                  \
    do {                                                                       \
        struct timespec until;                                                 \
        (void)clock_gettime(CLOCK_REALTIME, &until);                           \
        until.tv_sec += PATIENCE_MS / 1000;                                    \
        (void)pthread_mutex_lock(&fake.lock);                                  \
        while (!(condition)) {                                                 \
            ck_assert_int_eq(                                                  \
                pthread_cond_timedwait(&fake.changed, &fake.lock, &until), 0); \
        }                                                                      \
        (void)pthread_mutex_unlock(&fake.lock);                                \
    } while (0)

struct submitter {
    pthread_t thread;
    int rc;
    struct session_result result;
};

static void *run_submitter(void *context)
{
    struct submitter *submitter = context;

    submitter->rc = submit_link(&submitter->result);
    return NULL;
}

static void start_submitter(struct submitter *submitter)
{
    ck_assert_int_eq(
        pthread_create(&submitter->thread, NULL, run_submitter, submitter), 0);
}

static int finish_submitter(struct submitter *submitter)
{
    ck_assert_int_eq(pthread_join(submitter->thread, NULL), 0);
    session_result_clear(&submitter->result);
    return submitter->rc;
}

/* ----------------------------------------------------------------- submits */

START_TEST(ops_are_numbered_and_acknowledged)
{
    struct session_result result;

    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(submit_link(&result), 0);
        session_result_clear(&result);
    }
    ck_assert_uint_eq(fake.shards[0].n_ops, 3);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_eq(fake.shards[0].ops[i].session, 101);
        ck_assert_uint_eq(fake.shards[0].ops[i].sequence,
                          i + 2); /* 1 opened it */
        ck_assert_uint_eq(fake.shards[0].ops[i].acked, i + 1);
    }
}
END_TEST

START_TEST(errors_of_ops_are_returned)
{
    struct session_result result;

    fake.op_error = EEXIST;
    ck_assert_int_eq(submit_link(&result), -EEXIST);
    ck_assert_ptr_null(result.op);
    fake.op_error = 5000;
    ck_assert_int_eq(submit_link(&result), -EPROTO);
    fake.op_error = ESTALE; /* but the session lives: about the inode */
    ck_assert_int_eq(submit_link(&result), -ESTALE);
    ck_assert_uint_eq(session_number(session), 101);
}
END_TEST

START_TEST(the_check_of_a_session_outlasts_one_heartbeat)
{
    struct session_result result;

    fake.op_error = ESTALE;
    fake.no_heartbeats_until_ms = clock_mono_ms() + 2500;
    ck_assert_int_eq(submit_link(&result), -ESTALE);
}
END_TEST

START_TEST(op_is_sent_again_when_the_service_comes_back)
{
    struct submitter submitter;

    meta_fake_stop(&fake, 1);
    start_submitter(&submitter);
    meta_fake_start(&fake, 1);
    ck_assert_int_eq(finish_submitter(&submitter), 0);
    ck_assert_uint_eq(fake.shards[0].n_ops, 1);
    ck_assert_uint_eq(fake.shards[0].ops[0].times, 1);
}
END_TEST

/* The answer gets lost with the connection: the op comes again as itself. */
START_TEST(op_without_an_answer_keeps_its_sequence)
{
    struct submitter submitter;

    fake.holds_answers = true;
    start_submitter(&submitter);
    WAIT_UNTIL(fake.n_held == 1);
    meta_fake_stop(&fake, 1);
    (void)pthread_mutex_lock(&fake.lock);
    fake.holds_answers = false;
    (void)pthread_mutex_unlock(&fake.lock);
    meta_fake_start(&fake, 1);
    ck_assert_int_eq(finish_submitter(&submitter), 0);
    ck_assert_uint_eq(fake.shards[0].n_ops, 1);
    ck_assert_uint_eq(fake.shards[0].ops[0].times, 2);
}
END_TEST

#define N_THREADS 8
#define N_ROUNDS  100

static void *submit_many(void *context)
{
    struct session_result result;

    for (unsigned i = 0; i < N_ROUNDS; i++) {
        ck_assert_int_eq(submit_link(&result), 0);
        session_result_clear(&result);
    }
    return context;
}

START_TEST(many_threads_share_the_numbers)
{
    pthread_t threads[N_THREADS];
    uint64_t sum = 0;
    uint64_t n = (uint64_t)N_THREADS * N_ROUNDS;

    for (unsigned i = 0; i < N_THREADS; i++) {
        ck_assert_int_eq(pthread_create(&threads[i], NULL, submit_many, NULL),
                         0);
    }
    for (unsigned i = 0; i < N_THREADS; i++) {
        ck_assert_int_eq(pthread_join(threads[i], NULL), 0);
    }
    ck_assert_uint_eq(fake.shards[0].n_ops, n);
    for (unsigned i = 0; i < n; i++) {
        sum += fake.shards[0].ops[i].sequence;
        ck_assert_uint_lt(fake.shards[0].ops[i].acked,
                          fake.shards[0].ops[i].sequence);
        ck_assert_uint_eq(fake.shards[0].ops[i].times, 1);
    }
    ck_assert_uint_eq(sum, n * (n + 3) / 2); /* 2 .. n + 1, each once */
}
END_TEST

/* ------------------------------------------------------------ trouble ends */

static bool is_silence(int rc)
{
    return rc == -EHOSTUNREACH || rc == -ETIMEDOUT;
}

START_TEST(calls_end_with_the_timeout)
{
    struct session_result result;
    Gabion__Attr attr;
    int64_t start_ms = clock_mono_ms();

    meta_fake_stop(&fake, 1);
    meta_fake_set_timeout(meta, 1000);
    ck_assert(is_silence(submit_link(&result)));
    ck_assert_int_ge(clock_mono_ms() - start_ms, 950);
    /* Only the first call waits for the timeout. */
    meta_fake_set_timeout(meta, PATIENCE_MS);
    ck_assert(is_silence(meta_client_get_attr(meta, 1, &attr)));
    ck_assert_int_lt(clock_mono_ms() - start_ms, PATIENCE_MS);
    meta_fake_start(&fake, 1);
    ck_assert_int_eq(meta_client_get_attr(meta, 1, &attr), 0);
    ck_assert_int_eq(submit_link(&result), 0);
    session_result_clear(&result);
    /* Nobody waits for the first op any more: it is no longer in flight. */
    ck_assert_uint_eq(fake.shards[0].ops[0].sequence, 3);
    ck_assert_uint_eq(fake.shards[0].ops[0].acked, 2);
}
END_TEST

static void set_up_hard(void)
{
    connect_to_fake(1, 1, 1000, true);
}

START_TEST(hard_calls_wait_until_interrupted)
{
    struct submitter submitter;

    meta_fake_stop(&fake, 1);
    start_submitter(&submitter);
    nanosleep(&(struct timespec){ .tv_sec = 1, .tv_nsec = 500000000 }, NULL);
    __atomic_store_n(&interrupted, true, __ATOMIC_RELAXED);
    ck_assert_int_eq(finish_submitter(&submitter), -EINTR);
}
END_TEST

/* ----------------------------------------------------------------- session */

START_TEST(lost_session_is_replaced_and_the_op_goes_on)
{
    struct session_result result;
    struct object_id id;

    session_new_object(session, 5, &id);
    ck_assert_uint_eq(id.session, 101);
    ck_assert_uint_eq(id.serial, object_serial(5, 1));
    (void)pthread_mutex_lock(&fake.lock);
    fake.shards[0].lost_session = 101;
    (void)pthread_mutex_unlock(&fake.lock);
    ck_assert_int_eq(submit_link(&result), 0);
    session_result_clear(&result);
    ck_assert_uint_eq(session_number(session), 102);
    ck_assert_uint_eq(fake.shards[0].ops[fake.shards[0].n_ops - 1].session,
                      102);
    ck_assert_uint_eq(fake.shards[0].ops[fake.shards[0].n_ops - 1].sequence, 2);
    session_new_object(session, 0, &id);
    ck_assert_uint_eq(id.session, 102);
    ck_assert_uint_eq(id.serial, 1);
}
END_TEST

/* The same number may have been given before a restore. */
START_TEST(objects_are_counted_from_a_random_value_after_a_restore)
{
    struct session_result result;
    struct object_id first;
    struct object_id second;

    (void)pthread_mutex_lock(&fake.lock);
    fake.shards[0].lost_session = 101;
    fake.shards[0].n_attached = UINT32_MAX - 1;
    (void)pthread_mutex_unlock(&fake.lock);
    ck_assert_int_eq(submit_link(&result), 0);
    session_result_clear(&result);
    session_new_object(session, 5, &first);
    session_new_object(session, 5, &second);
    ck_assert_uint_gt(first.session, UINT32_MAX);
    ck_assert_uint_eq(object_id_shard(&first), 5);
    ck_assert_uint_gt(first.serial, object_serial(5, 1000));
    ck_assert_uint_eq(second.serial, first.serial + 1);
}
END_TEST

START_TEST(keeper_notices_that_the_session_is_lost)
{
    (void)pthread_mutex_lock(&fake.lock);
    fake.shards[0].lost_session = 101;
    (void)pthread_mutex_unlock(&fake.lock);
    WAIT_UNTIL(fake.shards[0].n_attached == 2);
}
END_TEST

START_TEST(orphan_is_held_while_it_is_open)
{
    __atomic_store_n(&open_ino, 77, __ATOMIC_RELAXED);
    (void)pthread_mutex_lock(&fake.lock);
    fake.shards[0].orphan = 77;
    (void)pthread_mutex_unlock(&fake.lock);
    WAIT_UNTIL(fake.shards[0].orphans_seen == 1 && fake.shards[0].held == 77);
    __atomic_store_n(&open_ino, 0, __ATOMIC_RELAXED);
    WAIT_UNTIL(fake.shards[0].orphans_seen == 1 && fake.shards[0].held == 0);
}
END_TEST

START_TEST(inode_numbers_are_given_out_once)
{
    uint64_t last = 999;

    for (unsigned i = 0; i < 50000; i++) {
        uint64_t ino;

        ck_assert_int_eq(session_new_ino(session, 9, &ino), 0);
        ck_assert_uint_eq(ino_slot(ino), 9);
        ck_assert_uint_gt(ino_sequence(ino), last);
        last = ino_sequence(ino);
    }
    ck_assert_uint_ge(fake.shards[0].n_ops, 3);
}
END_TEST

/* ---------------------------------------------------------- several shards */

#define N_SHARDS 3u

static void set_up_shards(void)
{
    connect_to_fake(3, N_SHARDS, PATIENCE_MS, false);
}

/* An inode of the shard. */
static uint64_t ino_of(unsigned shard)
{
    return ino_make(shard * METADATA_SLOTS / N_SHARDS + 5, 5);
}

static int read_from(unsigned shard)
{
    Gabion__Attr attr;

    return meta_client_get_attr(meta, ino_of(shard), &attr);
}

static int submit_and_forget(unsigned shard)
{
    struct session_result result;
    int rc = submit_to(ino_of(shard), &result);

    session_result_clear(&result);
    return rc;
}

/* The fake's reads insist on it. */
START_TEST(a_shard_is_told_of_the_session_before_it_is_read)
{
    ck_assert_int_eq(read_from(0), 0);
    ck_assert_uint_eq(fake.shards[1].n_attached, 0);
    ck_assert_int_eq(read_from(1), 0);
    ck_assert_int_eq(read_from(1), 0);
    ck_assert_int_eq(submit_and_forget(1), 0);
    ck_assert_uint_eq(fake.shards[1].attached, 101);
    ck_assert_uint_eq(fake.shards[1].n_attached, 1);
    ck_assert_uint_eq(fake.shards[1].n_repeated, 0);
    ck_assert_uint_eq(fake.shards[2].n_attached, 0);
}
END_TEST

START_TEST(ops_are_numbered_for_each_shard)
{
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(submit_and_forget(0), 0);
        ck_assert_int_eq(submit_and_forget(2), 0);
    }
    for (unsigned shard = 0; shard < N_SHARDS; shard += 2) {
        ck_assert_uint_eq(fake.shards[shard].n_ops, 3);
        for (unsigned i = 0; i < 3; i++) {
            ck_assert_uint_eq(fake.shards[shard].ops[i].session, 101);
            ck_assert_uint_eq(fake.shards[shard].ops[i].sequence, i + 2);
            ck_assert_uint_eq(fake.shards[shard].ops[i].acked, i + 1);
        }
    }
}
END_TEST

static void *read_shard_1(void *context)
{
    ck_assert_int_eq(read_from(1), 0);
    return context;
}

START_TEST(many_threads_may_tell_of_the_session)
{
    pthread_t threads[N_THREADS];

    for (unsigned i = 0; i < N_THREADS; i++) {
        ck_assert_int_eq(pthread_create(&threads[i], NULL, read_shard_1, NULL),
                         0);
    }
    for (unsigned i = 0; i < N_THREADS; i++) {
        ck_assert_int_eq(pthread_join(threads[i], NULL), 0);
    }
    ck_assert_int_eq(submit_and_forget(1), 0);
    ck_assert_uint_eq(fake.shards[1].n_attached, 1);
    ck_assert_uint_eq(fake.shards[1].ops[0].sequence, 2);
}
END_TEST

/* The leader that has been told dies before it says so. */
START_TEST(to_tell_of_the_session_twice_is_harmless)
{
    pthread_t thread;

    fake.says_exists = _i == 1;
    fake.holds_answers = true;
    ck_assert_int_eq(pthread_create(&thread, NULL, read_shard_1, NULL), 0);
    WAIT_UNTIL(fake.n_held == 1);
    (void)pthread_mutex_lock(&fake.lock);
    fake.holds_answers = false;
    fake.shards[1].leader = 3;
    (void)pthread_mutex_unlock(&fake.lock);
    meta_fake_stop(&fake, 2);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert_uint_eq(fake.shards[1].n_attached, 1);
    ck_assert_uint_eq(fake.shards[1].n_repeated, 1);
}
END_TEST

static void *submit_to_shard_1(void *context)
{
    ck_assert_int_eq(submit_and_forget(1), 0);
    return context;
}

/* The leader has applied the op, and falls silent or dies; the next one knows
 * what came of it. */
START_TEST(an_op_is_applied_once_when_the_leader_changes)
{
    pthread_t thread;

    ck_assert_int_eq(submit_and_forget(1), 0);
    fake.holds_answers = true;
    ck_assert_int_eq(pthread_create(&thread, NULL, submit_to_shard_1, NULL), 0);
    WAIT_UNTIL(fake.shards[1].n_ops == 2);
    (void)pthread_mutex_lock(&fake.lock);
    fake.holds_answers = false;
    fake.shards[1].leader = 3;
    (void)pthread_mutex_unlock(&fake.lock);
    if (_i == 0) {
        meta_fake_silence(&fake, 2);
    } else {
        meta_fake_stop(&fake, 2);
    }
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert_uint_eq(fake.shards[1].n_ops, 2);
    ck_assert_uint_eq(fake.shards[1].ops[1].times, 2);
}
END_TEST

START_TEST(a_session_lost_at_one_shard_is_replaced_at_all)
{
    ck_assert_int_eq(submit_and_forget(1), 0);
    ck_assert_int_eq(submit_and_forget(2), 0);
    (void)pthread_mutex_lock(&fake.lock);
    fake.shards[1].lost_session = 101;
    (void)pthread_mutex_unlock(&fake.lock);
    ck_assert_int_eq(submit_and_forget(1), 0);
    ck_assert_uint_eq(session_number(session), 102);
    ck_assert_uint_eq(fake.shards[1].attached, 102);
    ck_assert_uint_eq(fake.shards[1].ops[1].session, 102);
    ck_assert_uint_eq(fake.shards[1].ops[1].sequence, 2);
    /* The keeper tells the others that have known the old one. */
    WAIT_UNTIL(fake.shards[2].attached == 102);
    ck_assert_int_eq(submit_and_forget(2), 0);
    ck_assert_uint_eq(fake.shards[2].ops[1].session, 102);
    ck_assert_uint_eq(fake.shards[2].ops[1].sequence, 2);
}
END_TEST

START_TEST(a_shard_that_refuses_a_session_gets_a_new_one)
{
    fake.shards[1].lost_session = 101;
    ck_assert_int_eq(read_from(1), 0);
    ck_assert_uint_eq(session_number(session), 102);
    fake.shards[2].lost_session = 1000; /* whatever it is told of */
    ck_assert_int_eq(read_from(2), -EIO);
}
END_TEST

static unsigned n_beats(unsigned shard)
{
    unsigned n;

    (void)pthread_mutex_lock(&fake.lock);
    n = fake.shards[shard].n_heartbeats;
    (void)pthread_mutex_unlock(&fake.lock);
    return n;
}

START_TEST(a_shard_without_a_leader_starves_no_other_of_heartbeats)
{
    unsigned beats[N_SHARDS];

    ck_assert_int_eq(read_from(1), 0);
    ck_assert_int_eq(read_from(2), 0);
    meta_fake_lead(&fake, 1, 0);
    for (unsigned i = 0; i < N_SHARDS; i++) {
        beats[i] = n_beats(i);
    }
    WAIT_UNTIL(fake.shards[0].n_heartbeats >= beats[0] + 3 &&
               fake.shards[2].n_heartbeats >= beats[2] + 3);
    beats[1] = n_beats(1);
    meta_fake_lead(&fake, 1, 1);
    WAIT_UNTIL(fake.shards[1].n_heartbeats > beats[1]);
}
END_TEST

START_TEST(orphans_are_held_at_their_shard)
{
    ck_assert_int_eq(read_from(2), 0);
    __atomic_store_n(&open_ino, ino_of(2), __ATOMIC_RELAXED);
    (void)pthread_mutex_lock(&fake.lock);
    fake.shards[2].orphan = ino_of(2);
    (void)pthread_mutex_unlock(&fake.lock);
    WAIT_UNTIL(fake.shards[2].orphans_seen == 1 &&
               fake.shards[2].held == ino_of(2));
    ck_assert_uint_eq(fake.shards[0].orphans_seen, 0);
    ck_assert_uint_eq(fake.shards[0].held, 0);
}
END_TEST

START_TEST(inode_numbers_come_from_the_shard_of_their_slot)
{
    const unsigned slots[] = { 1, 400, 1000, 401, 1001, 2 };
    const uint64_t sequences[] = { 1000, 5000, 9000, 5001, 9001, 1001 };

    fake.shards[1].next_sequence = 5000;
    fake.shards[2].next_sequence = 9000;
    for (size_t i = 0; i < sizeof slots / sizeof *slots; i++) {
        uint64_t ino;

        ck_assert_int_eq(session_new_ino(session, slots[i], &ino), 0);
        ck_assert_uint_eq(ino, ino_make(slots[i], sequences[i]));
    }
}
END_TEST

START_TEST(the_session_takes_leave_of_the_shards_that_know_it)
{
    ck_assert_int_eq(read_from(2), 0);
    ck_assert_int_eq(session_end(session), 0);
    session_free(session);
    session = NULL;
    ck_assert_uint_eq(fake.shards[0].n_closed, 1);
    ck_assert_uint_eq(fake.shards[1].n_closed, 0);
    ck_assert_uint_eq(fake.shards[2].n_closed, 1);
}
END_TEST

static void add_case(Suite *suite,
                     const char *name,
                     void (*fixture)(void),
                     const TTest *const *tests)
{
    TCase *tcase = tcase_create(name);

    tcase_set_timeout(tcase, 60);
    if (fixture != NULL) {
        tcase_add_checked_fixture(tcase, fixture, tear_down);
    }
    for (; *tests != NULL; tests++) {
        tcase_add_test(tcase, *tests);
    }
    suite_add_tcase(suite, tcase);
}

int main(void)
{
    const TTest *const pure[] = {
        acked_mark_never_passes_what_is_in_flight, window_fills_and_empties,
        what_is_given_up_is_known_until_the_mark_passes_it, NULL
    };
    const TTest *const normal[] = {
        ops_are_numbered_and_acknowledged,
        errors_of_ops_are_returned,
        the_check_of_a_session_outlasts_one_heartbeat,
        op_is_sent_again_when_the_service_comes_back,
        op_without_an_answer_keeps_its_sequence,
        many_threads_share_the_numbers,
        lost_session_is_replaced_and_the_op_goes_on,
        objects_are_counted_from_a_random_value_after_a_restore,
        keeper_notices_that_the_session_is_lost,
        orphan_is_held_while_it_is_open,
        inode_numbers_are_given_out_once,
        NULL,
    };
    const TTest *const hasty[] = { calls_end_with_the_timeout, NULL };
    const TTest *const hard[] = { hard_calls_wait_until_interrupted, NULL };
    const TTest *const shards[] = {
        a_shard_is_told_of_the_session_before_it_is_read,
        ops_are_numbered_for_each_shard,
        many_threads_may_tell_of_the_session,
        a_session_lost_at_one_shard_is_replaced_at_all,
        a_shard_that_refuses_a_session_gets_a_new_one,
        a_shard_without_a_leader_starves_no_other_of_heartbeats,
        orphans_are_held_at_their_shard,
        inode_numbers_come_from_the_shard_of_their_slot,
        the_session_takes_leave_of_the_shards_that_know_it,
        NULL,
    };
    Suite *suite = suite_create("session");
    TCase *changes = tcase_create("changes");

    add_case(suite, "sequences", NULL, pure);
    add_case(suite, "session", set_up, normal);
    add_case(suite, "timeout", set_up, hasty);
    add_case(suite, "hard", set_up_hard, hard);
    add_case(suite, "shards", set_up_shards, shards);
    tcase_set_timeout(changes, 60);
    tcase_add_checked_fixture(changes, set_up_shards, tear_down);
    tcase_add_loop_test(changes, to_tell_of_the_session_twice_is_harmless, 0,
                        2);
    tcase_add_loop_test(changes, an_op_is_applied_once_when_the_leader_changes,
                        0, 2);
    suite_add_tcase(suite, changes);
    return run_suite(suite);
}
