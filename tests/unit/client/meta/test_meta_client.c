/* Calls to shards whose leaders move, die, fall silent, and lie. */
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <string.h>
#include <time.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "tests/lib/meta_fake.h"
#include "tests/run_suite.h"

#include "client/meta/meta_client.h"

#define N_NODES  3u
#define N_SHARDS 3u

/* On a loaded machine, for what takes no time. */
#define PATIENCE_MS 20000

static struct meta_fake fake;
static struct rpc_client *rpc;
static struct meta_client *meta;
static bool interrupted; /* atomic */

static bool is_interrupted(void)
{
    return __atomic_load_n(&interrupted, __ATOMIC_RELAXED);
}

static void connect_to_fake(int64_t timeout_ms, bool hard)
{
    struct meta_client_config config = { .timeout_ms = timeout_ms,
                                         .hard = hard,
                                         .is_interrupted = is_interrupted };
    struct cluster_map *map;

    __atomic_store_n(&interrupted, false, __ATOMIC_RELAXED);
    meta_fake_init(&fake, N_NODES, N_SHARDS);
    map = meta_fake_map(&fake);
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
    config.rpc = rpc;
    config.map = map;
    ck_assert_int_eq(meta_client_new(&config, &meta), 0);
    cluster_map_unref(map);
}

static void set_up(void)
{
    connect_to_fake(PATIENCE_MS, false);
}

static void set_up_hasty(void)
{
    connect_to_fake(1000, false);
}

static void set_up_hard(void)
{
    connect_to_fake(100, true);
}

static void tear_down(void)
{
    meta_client_free(meta);
    rpc_client_free(rpc);
    meta_fake_close(&fake);
}

/* Ask shard `shard` for something. */
static int ask(uint32_t shard)
{
    uint64_t ino = ino_make(shard * 1024 / N_SHARDS + 5, 5);
    Gabion__Attr attr;
    int rc;

    ck_assert_uint_eq(meta_client_shard(meta, ino), shard);
    rc = meta_client_get_attr(meta, ino, &attr);
    ck_assert(rc != 0 || attr.ino == ino);
    return rc;
}

static unsigned n_refused(uint32_t shard)
{
    unsigned n;

    (void)pthread_mutex_lock(&fake.lock);
    n = fake.shards[shard].n_refused;
    (void)pthread_mutex_unlock(&fake.lock);
    return n;
}

static unsigned n_asked(uint32_t node)
{
    unsigned n;

    (void)pthread_mutex_lock(&fake.lock);
    n = fake.nodes[node - 1].n_asked;
    (void)pthread_mutex_unlock(&fake.lock);
    return n;
}

#define WAIT_UNTIL(condition)                                          \
    do {                                                               \
        int64_t start_ms = clock_mono_ms();                            \
        while (!(condition)) {                                         \
            ck_assert_int_lt(clock_mono_ms() - start_ms, 20000);       \
            nanosleep(&(struct timespec){ .tv_nsec = 1000000 }, NULL); \
        }                                                              \
    } while (0)

/* A question asked by another thread. */
struct question {
    pthread_t thread;
    uint32_t shard;
    int rc;
};

static void *run_question(void *context)
{
    struct question *question = context;

    question->rc = ask(question->shard);
    return NULL;
}

static void start(struct question *question, uint32_t shard)
{
    question->shard = shard;
    ck_assert_int_eq(
        pthread_create(&question->thread, NULL, run_question, question), 0);
}

static int finish(struct question *question)
{
    ck_assert_int_eq(pthread_join(question->thread, NULL), 0);
    return question->rc;
}

/* -------------------------------------------------------- finding the leader
 */

START_TEST(each_shard_is_asked_at_its_leader)
{
    for (uint32_t i = 0; i < N_SHARDS; i++) {
        ck_assert_int_eq(ask(i), 0);
        ck_assert_uint_eq(fake.shards[i].n_reads, 1);
        ck_assert_uint_eq(n_refused(i), 0);
    }
}
END_TEST

START_TEST(a_leader_that_is_named_is_asked_at_once_and_remembered)
{
    meta_fake_lead(&fake, 0, 3);
    for (unsigned i = 0; i < 5; i++) {
        ck_assert_int_eq(ask(0), 0);
    }
    ck_assert_uint_eq(n_refused(0), 1);
    meta_fake_lead(&fake, 0, 2);
    for (unsigned i = 0; i < 5; i++) {
        ck_assert_int_eq(ask(0), 0);
    }
    ck_assert_uint_eq(n_refused(0), 2);
}
END_TEST

START_TEST(a_leader_that_nobody_names_is_found)
{
    fake.shards[0].is_coy = true;
    meta_fake_lead(&fake, 0, 3);
    ck_assert_int_eq(ask(0), 0);
    ck_assert_uint_eq(n_refused(0), 2);
    ck_assert_int_eq(ask(0), 0);
    ck_assert_uint_eq(n_refused(0), 2);
}
END_TEST

START_TEST(an_election_is_waited_for)
{
    struct question question;

    meta_fake_lead(&fake, 1, 0);
    start(&question, 1);
    WAIT_UNTIL(n_refused(1) >= 2 * N_NODES);
    ck_assert_int_eq(ask(0), 0); /* the other shards go on */
    meta_fake_lead(&fake, 1, 3);
    ck_assert_int_eq(finish(&question), 0);
}
END_TEST

START_TEST(a_busy_leader_is_asked_again)
{
    fake.n_busy = 3;
    ck_assert_int_eq(ask(0), 0);
    ck_assert_uint_eq(n_asked(1), 4);
    ck_assert_uint_eq(n_asked(2) + n_asked(3), 0);
}
END_TEST

START_TEST(a_leader_that_is_always_busy_is_given_up)
{
    fake.n_busy = UINT_MAX;
    ck_assert_int_eq(ask(0), -ETIMEDOUT);
    ck_assert_uint_eq(n_refused(0), 0);
}
END_TEST

START_TEST(a_dead_leader_is_left_for_the_next)
{
    meta_fake_stop(&fake, 1);
    meta_fake_lead(&fake, 0, 2);
    ck_assert_int_eq(ask(0), 0);
    ck_assert_int_eq(ask(1), 0);
    meta_fake_start(&fake, 1);
    meta_fake_lead(&fake, 0, 1);
    ck_assert_int_eq(ask(0), 0);
}
END_TEST

/* It costs the first call a second, and the others nothing. */
START_TEST(a_silent_leader_is_left_for_the_next)
{
    int64_t start_ms;

    ck_assert_int_eq(ask(0), 0);
    meta_fake_silence(&fake, 1);
    meta_fake_lead(&fake, 0, 2);
    start_ms = clock_mono_ms();
    ck_assert_int_eq(ask(0), 0);
    ck_assert_int_ge(clock_mono_ms() - start_ms, 900);
    ck_assert_int_lt(clock_mono_ms() - start_ms, 4500);
    ck_assert_uint_eq(n_asked(1), 2);
    for (unsigned i = 0; i < 5; i++) {
        ck_assert_int_eq(ask(0), 0);
    }
    ck_assert_uint_eq(n_asked(1), 2);
    meta_fake_wake(&fake, 1);
}
END_TEST

/* What is known of the node serves all its shards. */
START_TEST(a_node_found_silent_for_one_shard_is_avoided_for_all)
{
    meta_fake_lead(&fake, 1, 1);
    ck_assert_int_eq(ask(1), 0);
    meta_fake_silence(&fake, 1);
    meta_fake_lead(&fake, 0, 2);
    meta_fake_lead(&fake, 1, 2);
    ck_assert_int_eq(ask(0), 0);
    ck_assert_uint_eq(n_asked(1), 2);
    ck_assert_int_eq(ask(1), 0);
    ck_assert_uint_eq(n_asked(1), 2);
    meta_fake_wake(&fake, 1);
}
END_TEST

/* Replicas may name the leader of yesterday for a while. */
START_TEST(a_named_leader_that_is_dead_does_not_trap_a_call)
{
    meta_fake_stop(&fake, 3);
    fake.shards[0].lie = 3;
    meta_fake_lead(&fake, 0, 2);
    ck_assert_int_eq(ask(0), 0);
}
END_TEST

/* Two that name each other: slowly, until one of them leads. */
START_TEST(replicas_that_name_each_other_do_not_make_a_storm)
{
    int64_t start_ms = clock_mono_ms();
    struct question question;
    unsigned n;

    fake.shards[0].lie = 2; /* which says 1 */
    meta_fake_lead(&fake, 0, 0);
    start(&question, 0);
    nanosleep(&(struct timespec){ .tv_sec = 1 }, NULL);
    n = n_refused(0);
    ck_assert_int_le(n, 30 * (clock_mono_ms() - start_ms) / 1000);
    meta_fake_lead(&fake, 0, 3);
    fake.shards[0].lie = 0;
    ck_assert_int_eq(finish(&question), 0);
}
END_TEST

START_TEST(a_new_map_is_followed)
{
    struct cluster_map *map;

    meta_fake_stop(&fake, 1);
    fake.nodes[0].port = 0; /* to another one */
    meta_fake_start(&fake, 1);
    map = meta_fake_map(&fake);
    ck_assert_int_eq(meta_client_set_map(meta, map), 0);
    cluster_map_unref(map);
    ck_assert_int_eq(ask(0), 0);
    ck_assert_uint_eq(n_asked(1), 1);
}
END_TEST

/* ------------------------------------------------------------------- ends */

START_TEST(a_shard_that_nobody_leads_times_out)
{
    int64_t start_ms = clock_mono_ms();

    meta_fake_lead(&fake, 0, 0);
    ck_assert_int_eq(ask(0), -ETIMEDOUT);
    ck_assert_int_ge(clock_mono_ms() - start_ms, 900);
    ck_assert_int_lt(clock_mono_ms() - start_ms, PATIENCE_MS);
}
END_TEST

START_TEST(without_retries_a_call_still_finds_the_leader)
{
    meta_client_stop_retrying(meta);
    meta_fake_lead(&fake, 0, 3);
    ck_assert_int_eq(ask(0), 0);
    meta_fake_lead(&fake, 1, 0);
    ck_assert_int_eq(ask(1), -ETIMEDOUT);
}
END_TEST

START_TEST(hard_calls_wait_until_interrupted)
{
    struct question question;

    meta_fake_lead(&fake, 0, 0);
    start(&question, 0);
    nanosleep(&(struct timespec){ .tv_nsec = 500000000 }, NULL);
    __atomic_store_n(&interrupted, true, __ATOMIC_RELAXED);
    ck_assert_int_eq(finish(&question), -EINTR);
}
END_TEST

/* ---------------------------------------------------------- several shards */

START_TEST(what_is_at_another_shard_is_asked_for_there)
{
    Gabion__Attr attr;

    fake.far_ino = ino_make(1023, 77);
    ck_assert_int_eq(meta_client_lookup(meta, 1, "far", &attr), 0);
    ck_assert_uint_eq(attr.ino, fake.far_ino);
    ck_assert_uint_eq(attr.size, 4711);
    ck_assert_uint_eq(fake.shards[2].n_reads, 1);
    ck_assert_int_eq(meta_client_lookup(meta, 1, "near", &attr), 0);
    ck_assert_uint_eq(attr.ino, 5);
}
END_TEST

/* Another shard's word for them counts for nothing. */
START_TEST(a_listing_has_no_attributes_from_elsewhere)
{
    Gabion__ReadDirRequest query = GABION__READ_DIR_REQUEST__INIT;
    Gabion__ReadDirReply *page;

    fake.far_ino = ino_make(1023, 77);
    query.ino = 5;
    query.limit = 10;
    query.plus = true;
    ck_assert_int_eq(meta_client_read_dir(meta, &query, &page), 0);
    ck_assert_uint_eq(page->n_entry, 3);
    ck_assert_uint_eq(page->entry[1]->attr->ino, 21);
    ck_assert_uint_eq(page->entry[2]->ino, fake.far_ino);
    ck_assert_ptr_null(page->entry[2]->attr);
    gabion__read_dir_reply__free_unpacked(page, NULL);
}
END_TEST

START_TEST(a_name_that_has_just_been_removed_is_looked_up_again)
{
    Gabion__Attr attr;

    fake.far_ino = ino_make(1023, 77);
    fake.n_far_gone = 2;
    fake.n_far_open = 1;
    ck_assert_int_eq(meta_client_lookup(meta, 1, "far", &attr), 0);
    ck_assert_uint_eq(attr.nlink, 2);
    ck_assert_uint_eq(fake.shards[0].n_reads, 4);
    fake.n_far_gone = 1000;
    ck_assert_int_eq(meta_client_lookup(meta, 1, "far", &attr), -EIO);
}
END_TEST

START_TEST(inodes_of_all_shards_are_counted)
{
    uint64_t n;

    meta_fake_lead(&fake, 1, 3);
    ck_assert_int_eq(meta_client_count_inodes(meta, &n), 0);
    ck_assert_uint_eq(n, 10 + 11 + 12);
    meta_fake_lead(&fake, 2, 0);
    ck_assert_int_eq(meta_client_count_inodes(meta, &n), -ETIMEDOUT);
    ck_assert_uint_eq(n, 10 + 11);
}
END_TEST

/* Heartbeats of session 101 to all shards; the last one does not know it. */
static void send_beats(struct meta_heartbeat *beats, int64_t deadline_ms)
{
    for (uint32_t i = 0; i < N_SHARDS; i++) {
        fake.shards[i].attached = i < 2 ? 101 : 100;
        gabion__heartbeat_request__init(&beats[i].request);
        beats[i].may_combine = false;
        beats[i].request.shard = i;
        beats[i].request.session = 101;
    }
    meta_client_heartbeat(meta, beats, N_SHARDS, deadline_ms);
    ck_assert_int_eq(beats[0].rc, 0);
    ck_assert_uint_eq(beats[0].reply->expiry_ms, 50);
    ck_assert_int_eq(beats[2].rc, -ESTALE);
    ck_assert_ptr_null(beats[2].reply);
    gabion__heartbeat_reply__free_unpacked(beats[0].reply, NULL);
}

static bool has_heartbeat(uint32_t shard)
{
    bool has;

    (void)pthread_mutex_lock(&fake.lock);
    has = fake.shards[shard].n_heartbeats > 0;
    (void)pthread_mutex_unlock(&fake.lock);
    return has;
}

/* End the retries for shard 1, but only after the other shards' heartbeats. */
static void *stop_after_others(void *context)
{
    WAIT_UNTIL(has_heartbeat(0) && has_heartbeat(2));
    meta_client_stop_retrying(meta);
    return context;
}

START_TEST(a_shard_without_a_leader_keeps_no_heartbeat_from_the_others)
{
    struct meta_heartbeat beats[N_SHARDS];
    pthread_t thread;

    meta_fake_lead(&fake, 1, 0);
    ck_assert_int_eq(pthread_create(&thread, NULL, stop_after_others, NULL), 0);
    send_beats(beats, clock_mono_ms() + 2 * (int64_t)PATIENCE_MS);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    ck_assert_int_eq(beats[1].rc, -ETIMEDOUT);
    ck_assert_ptr_null(beats[1].reply);
}
END_TEST

START_TEST(heartbeats_leave_a_silent_leader)
{
    struct meta_heartbeat beats[N_SHARDS];

    meta_fake_silence(&fake, 2);
    meta_fake_lead(&fake, 1, 3);
    send_beats(beats, clock_mono_ms() + PATIENCE_MS);
    ck_assert_int_eq(beats[1].rc, 0);
    gabion__heartbeat_reply__free_unpacked(beats[1].reply, NULL);
    meta_fake_wake(&fake, 2);
}
END_TEST

static uint32_t attached_shard; /* what attach() was called for last */
static int attach_rc;

static int attach(void *context,
                  uint32_t shard,
                  uint64_t ino,
                  uint64_t *ret_session)
{
    ck_assert_uint_eq(meta_client_shard(meta, ino), shard);
    ck_assert_ptr_eq(context, &attach_rc);
    attached_shard = shard;
    *ret_session = 7;
    return attach_rc;
}

START_TEST(reads_attach_first)
{
    meta_client_set_attach(meta, attach, &attach_rc);
    attach_rc = -EINTR;
    ck_assert_int_eq(ask(2), -EINTR);
    ck_assert_uint_eq(attached_shard, 2);
    ck_assert_uint_eq(n_asked(3), 0);
    attach_rc = 0;
    ck_assert_int_eq(ask(1), 0);
    ck_assert_uint_eq(attached_shard, 1);
}
END_TEST

/* ---------------------------------------------------------------- nonsense */

START_TEST(answers_are_checked)
{
    Gabion__ReadDirRequest query = GABION__READ_DIR_REQUEST__INIT;
    Gabion__ReadDirReply *page;
    Gabion__Attr attr;

    ck_assert_int_eq(meta_client_get_attr(meta, 5, &attr), 0);
    ck_assert_uint_eq(attr.ino, 5);
    ck_assert_int_eq(meta_client_get_attr(meta, 404, &attr), -ENOENT);
    ck_assert_int_eq(meta_client_get_attr(meta, 13, &attr), -EPROTO);
    ck_assert_int_eq(meta_client_get_attr(meta, 666, &attr), -EPROTO);

    query.ino = 5;
    query.limit = 10;
    query.after = 40;
    ck_assert_int_eq(meta_client_read_dir(meta, &query, &page), 0);
    ck_assert_uint_eq(page->n_entry, 3);
    ck_assert_uint_eq(page->entry[0]->cookie, 41);
    gabion__read_dir_reply__free_unpacked(page, NULL);
    query.limit = 2; /* fewer than come */
    ck_assert_int_eq(meta_client_read_dir(meta, &query, &page), -EPROTO);
    query.limit = 10;
    query.ino = 13;
    ck_assert_int_eq(meta_client_read_dir(meta, &query, &page), -EPROTO);
    query.ino = 14;
    ck_assert_int_eq(meta_client_read_dir(meta, &query, &page), -EPROTO);
}
END_TEST

static void add_case(Suite *suite,
                     const char *name,
                     void (*fixture)(void),
                     const TTest *const *tests)
{
    TCase *tcase = tcase_create(name);

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, fixture, tear_down);
    for (; *tests != NULL; tests++) {
        tcase_add_test(tcase, *tests);
    }
    suite_add_tcase(suite, tcase);
}

int main(void)
{
    const TTest *const leaders[] = {
        each_shard_is_asked_at_its_leader,
        a_busy_leader_is_asked_again,
        a_leader_that_is_named_is_asked_at_once_and_remembered,
        a_leader_that_nobody_names_is_found,
        an_election_is_waited_for,
        a_dead_leader_is_left_for_the_next,
        a_silent_leader_is_left_for_the_next,
        a_node_found_silent_for_one_shard_is_avoided_for_all,
        a_named_leader_that_is_dead_does_not_trap_a_call,
        replicas_that_name_each_other_do_not_make_a_storm,
        without_retries_a_call_still_finds_the_leader,
        a_new_map_is_followed,
        NULL,
    };
    const TTest *const shards[] = {
        what_is_at_another_shard_is_asked_for_there,
        a_listing_has_no_attributes_from_elsewhere,
        a_name_that_has_just_been_removed_is_looked_up_again,
        inodes_of_all_shards_are_counted,
        a_shard_without_a_leader_keeps_no_heartbeat_from_the_others,
        heartbeats_leave_a_silent_leader,
        reads_attach_first,
        answers_are_checked,
        NULL,
    };
    const TTest *const hasty[] = {
        a_shard_that_nobody_leads_times_out,
        a_leader_that_is_always_busy_is_given_up,
        NULL,
    };
    const TTest *const hard[] = { hard_calls_wait_until_interrupted, NULL };
    Suite *suite = suite_create("meta_client");

    add_case(suite, "leaders", set_up, leaders);
    add_case(suite, "shards", set_up, shards);
    add_case(suite, "timeout", set_up_hasty, hasty);
    add_case(suite, "hard", set_up_hard, hard);
    return run_suite(suite);
}
