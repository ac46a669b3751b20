/* The newest cluster map: kept, spread and waited for. Several nodes in one
 * process; node 1 alone replicates shard 0. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/feature.h"
#include "proto/services.pb-c.h"
#include "storaged/cluster_service.h"
#include "storaged/state/map_tracker.h"
#include "tests/lib/host_dirs.h"
#include "tests/run_suite.h"

#define N_HOSTS 4u
#define CLUSTER 0x0123456789abcdefu

/* Generous, for machines under load. */
#define SOON_MS 30000

struct host {
    struct map_tracker *tracker;
    struct cluster_service *service;
    struct rpc_server *server;
    pthread_mutex_t lock; /* guards what follows */
    uint64_t heard;       /* version that the listener has heard of last */
    unsigned n_heard;
};

static struct host hosts[N_HOSTS]; /* by id - 1 */
static struct rpc_client *rpc;
static struct cluster_map *map; /* version 1 */

/* Another version, with this weight of node 1. */
static struct cluster_map *make_version(uint64_t version, uint32_t weight)
{
    Gabion__ClusterMap *message = cluster_map_encode(map);
    struct cluster_map *made = NULL;

    message->version = version;
    message->node[0]->weight = weight;
    ck_assert_int_eq(cluster_map_decode(message, &made, NULL), 0);
    gabion__cluster_map__free_unpacked(message, NULL);
    return made;
}

static void offer(size_t i, uint64_t version, uint32_t weight)
{
    struct cluster_map *made = make_version(version, weight);

    map_tracker_offer(hosts[i].tracker, made);
    cluster_map_unref(made);
}

/* ------------------------------------------------------------------- nodes */

static void hear(void *context, struct cluster_map *heard)
{
    struct host *host = context;

    (void)pthread_mutex_lock(&host->lock);
    host->heard = heard->version;
    host->n_heard++;
    (void)pthread_mutex_unlock(&host->lock);
}

static int open_keeper(size_t i, struct cluster_map *conf, struct errmsg *msg)
{
    struct map_tracker_config config = {
        .dir = data_dir(i), .node = (uint32_t)i + 1, .map = conf, .rpc = rpc
    };

    return map_tracker_new(&config, &hosts[i].tracker, msg);
}

static void start_with(size_t i, struct cluster_map *conf)
{
    struct host *host = &hosts[i];
    struct rpc_bindings bindings = { .n = 0 };
    struct errmsg msg = { "" };

    ck_assert_msg(open_keeper(i, conf, &msg) == 0, "%s", msg.text);
    map_tracker_listen(host->tracker, hear, host);
    ck_assert_int_eq(
        cluster_service_new(CLUSTER, host->tracker, NULL, &host->service), 0);
    cluster_service_bind(host->service, &bindings);
    ck_assert_msg(rpc_server_new(&(struct rpc_guard){ .listen = addresses[i] },
                                 bindings.items, bindings.n, 1, &host->server,
                                 &msg) == 0,
                  "%s", msg.text);
    ck_assert_int_eq(rpc_server_start(host->server), 0);
    ck_assert_int_eq(map_tracker_start(host->tracker), 0);
}

static void start(size_t i)
{
    start_with(i, map);
}

static void stop(size_t i)
{
    struct host *host = &hosts[i];

    if (host->server != NULL) {
        map_tracker_stop(host->tracker);
        rpc_server_stop(host->server, 0);
        rpc_server_free(host->server);
        cluster_service_free(host->service);
    }
    map_tracker_free(host->tracker);
    host->tracker = NULL;
    host->server = NULL;
}

static uint64_t version(size_t i)
{
    struct cluster_map *now = map_tracker_get(hosts[i].tracker);
    uint64_t number = now->version;

    ck_assert_uint_eq(now->id, CLUSTER);
    cluster_map_unref(now);
    return number;
}

static void pause_ms(long ms)
{
    struct timespec pause = { .tv_nsec = ms * 1000000 };

    (void)nanosleep(&pause, NULL);
}

/* The node and its listener know this version. */
static void await(size_t i, uint64_t number)
{
    int64_t end_ms = clock_mono_ms() + SOON_MS;
    uint64_t heard;

    do {
        pause_ms(2);
        (void)pthread_mutex_lock(&hosts[i].lock);
        heard = hosts[i].heard;
        (void)pthread_mutex_unlock(&hosts[i].lock);
        ck_assert_msg(clock_mono_ms() < end_ms, "host %zu heard of %u", i,
                      (unsigned)heard);
    } while (heard != number);
    ck_assert_uint_eq(version(i), number);
}

/* ------------------------------------------------------------------ fixture */

static struct cluster_map *load_map(uint64_t cluster)
{
    struct cluster_map *made = make_map(cluster, N_HOSTS, "copies:1");

    ck_assert_uint_eq(made->shards[0].replicas[0], 1);
    ck_assert_uint_eq(made->shards[0].n_replicas, 1);
    return made;
}

static void setup(void)
{
    make_hosts(N_HOSTS);
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
    for (size_t i = 0; i < N_HOSTS; i++) {
        memset(&hosts[i], 0, sizeof hosts[i]);
        (void)pthread_mutex_init(&hosts[i].lock, NULL);
    }
    map = load_map(CLUSTER);
}

static void teardown(void)
{
    for (size_t i = 0; i < N_HOSTS; i++) {
        stop(i);
        (void)pthread_mutex_destroy(&hosts[i].lock);
    }
    cluster_map_unref(map);
    rpc_client_free(rpc);
    remove_hosts();
}

/* --------------------------------------------------------------- the spread */

START_TEST(a_new_map_reaches_every_node)
{
    for (size_t i = 0; i < N_HOSTS; i++) {
        start(i);
        ck_assert_uint_eq(version(i), 1);
    }
    offer(0, 2, 50);
    for (size_t i = 0; i < N_HOSTS; i++) {
        await(i, 2);
    }
    offer(0, 7, 60);
    for (size_t i = 0; i < N_HOSTS; i++) {
        await(i, 7);
        ck_assert_uint_eq(hosts[i].n_heard, 2);
    }
}
END_TEST

START_TEST(a_node_that_was_away_learns_what_it_missed)
{
    start(0);
    offer(0, 5, 1);
    start(3);
    await(3, 5);
}
END_TEST

START_TEST(when_shard_0_is_down_the_others_tell)
{
    start(0);
    start(1);
    offer(0, 5, 1);
    await(1, 5);
    stop(0);
    start(2);
    await(2, 5);
}
END_TEST

START_TEST(a_map_is_remembered_in_the_next_life)
{
    start(2);
    offer(2, 5, 77);
    await(2, 5);
    stop(2);
    hosts[2].heard = 0;
    hosts[2].n_heard = 0;
    start(2);
    ck_assert_uint_eq(version(2), 5);
    stop(2);
    ck_assert_uint_eq(hosts[2].n_heard, 0); /* no news */
}
END_TEST

START_TEST(the_newer_of_saved_and_conf_counts)
{
    struct cluster_map *conf = make_version(9, 100);

    start(2);
    offer(2, 5, 77);
    await(2, 5);
    stop(2);
    start_with(2, conf);
    ck_assert_uint_eq(version(2), 9);
    stop(2);
    start(2); /* conf is not saved */
    ck_assert_uint_eq(version(2), 5);
    cluster_map_unref(conf);
}
END_TEST

START_TEST(versions_only_grow)
{
    struct cluster_map *now;

    start(0);
    offer(0, 5, 5);
    offer(0, 4, 4);
    offer(0, 5, 6);
    await(0, 5);
    now = map_tracker_get(hosts[0].tracker);
    ck_assert_uint_eq(now->nodes[0].weight, 5);
    cluster_map_unref(now);
}
END_TEST

START_TEST(a_damaged_saved_map_is_left_out)
{
    char path[128];

    start(2);
    offer(2, 5, 77);
    await(2, 5);
    stop(2);
    (void)snprintf(path, sizeof path, "%s/map", data_dir(2));
    run("truncate -s 99 %s", path);
    start(2);
    ck_assert_uint_eq(version(2), 1);
    offer(2, 6, 77);
    await(2, 6);
}
END_TEST

START_TEST(a_saved_map_of_another_cluster_is_refused)
{
    struct cluster_map *foreign = load_map(CLUSTER + 1);
    struct errmsg msg = { "" };

    start(2);
    offer(2, 5, 77);
    await(2, 5);
    stop(2);
    ck_assert_int_eq(open_keeper(2, foreign, &msg), -EBADMSG);
    ck_assert_ptr_nonnull(
        strstr(msg.text, "/2/map: belongs to another cluster"));
    cluster_map_unref(foreign);
}
END_TEST

/* ---------------------------------------------------------------- questions */

static void note_done(struct rpc_call *call)
{
    (void)call;
}

struct question {
    Gabion__GetMapRequest request;
    struct rpc_call call;
};

static void ask(struct question *question,
                size_t i,
                uint64_t known,
                uint32_t wait_ms)
{
    struct rpc_peer *peer;

    memset(question, 0, sizeof *question);
    gabion__get_map_request__init(&question->request);
    question->request.protocol = 1;
    question->request.feature_level = FEATURE_LEVEL_MAX;
    question->request.known = known;
    question->request.wait_ms = wait_ms;
    question->call.method = &rpc_cluster_get_map;
    question->call.request = &question->request.base;
    question->call.deadline_ms = clock_mono_ms() + SOON_MS;
    question->call.done = note_done;
    ck_assert_int_eq(rpc_client_peer(rpc, addresses[i], &peer), 0);
    rpc_call_start(rpc_client_thread_queue(rpc), peer, &question->call);
}

static bool is_answered(struct question *question, int64_t within_ms)
{
    int64_t end_ms = clock_mono_ms() + within_ms;

    while (!question->call.is_finished && clock_mono_ms() < end_ms) {
        (void)rpc_queue_wait(rpc_client_thread_queue(rpc), end_ms);
    }
    return question->call.is_finished;
}

/* The version answered, 0 for none. */
static uint64_t take_answer(struct question *question)
{
    const Gabion__GetMapReply *reply;
    uint64_t number;

    ck_assert(is_answered(question, SOON_MS));
    ck_assert_int_eq(question->call.rc, 0);
    reply = (const Gabion__GetMapReply *)question->call.reply;
    ck_assert_int_eq(reply->error, 0);
    number = reply->map != NULL ? reply->map->version : 0;
    rpc_call_clear(&question->call);
    return number;
}

START_TEST(a_question_is_held_until_there_is_a_newer_map)
{
    struct question news;
    struct question old;
    struct question unhurried;

    start(0);
    ask(&news, 0, 1, 20000);
    ask(&unhurried, 0, 5, 20000);
    ask(&old, 0, 0, 20000);
    ck_assert_uint_eq(take_answer(&old), 1);
    ck_assert(!is_answered(&news, 200));
    offer(0, 2, 1);
    ck_assert_uint_eq(take_answer(&news), 2);
    ck_assert(!is_answered(&unhurried, 100));
    offer(0, 6, 1);
    ck_assert_uint_eq(take_answer(&unhurried), 6);
}
END_TEST

START_TEST(a_question_is_answered_when_its_time_is_over)
{
    struct question brief;
    struct question late;
    struct question now;
    int64_t begin_ms = clock_mono_ms();

    start(0);
    ask(&late, 0, 1, 500);
    ask(&brief, 0, 1, 100);
    ask(&now, 0, 1, 0);
    ck_assert_uint_eq(take_answer(&now), 0);
    ck_assert_uint_eq(take_answer(&brief), 0);
    ck_assert_int_ge(clock_mono_ms() - begin_ms, 100);
    ck_assert_uint_eq(take_answer(&late), 0);
    ck_assert_int_ge(clock_mono_ms() - begin_ms, 500);
}
END_TEST

START_TEST(the_end_of_a_node_answers_what_it_holds)
{
    struct question question;
    int64_t begin_ms = clock_mono_ms();

    start(0);
    ask(&question, 0, 1, 20000);
    ck_assert(!is_answered(&question, 100));
    stop(0);
    ck_assert(is_answered(&question, 10000));
    ck_assert_int_lt(clock_mono_ms() - begin_ms, 15000);
    rpc_call_clear(&question.call);
}
END_TEST

static void count_done(struct map_wait *wait, struct cluster_map *newest)
{
    wait->known = newest->version + 100;
}

START_TEST(of_too_many_questions_the_last_are_answered_at_once)
{
    struct map_wait *waits = calloc(MAP_WAITS_MAX + 1, sizeof *waits);

    start(0);
    for (size_t i = 0; i <= MAP_WAITS_MAX; i++) {
        waits[i].known = 1;
        waits[i].deadline_ms = INT64_MAX;
        waits[i].done = count_done;
        map_tracker_wait(hosts[0].tracker, &waits[i]);
    }
    ck_assert_uint_eq(waits[MAP_WAITS_MAX].known, 101);
    ck_assert_uint_eq(waits[MAP_WAITS_MAX - 1].known, 1);
    offer(0, 2, 1);
    stop(0);
    for (size_t i = 0; i < MAP_WAITS_MAX; i++) {
        ck_assert_uint_eq(waits[i].known, 102);
    }
    free(waits);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("map_keeper");
    TCase *tcase = tcase_create("map_keeper");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_new_map_reaches_every_node);
    tcase_add_test(tcase, a_node_that_was_away_learns_what_it_missed);
    tcase_add_test(tcase, when_shard_0_is_down_the_others_tell);
    tcase_add_test(tcase, a_map_is_remembered_in_the_next_life);
    tcase_add_test(tcase, the_newer_of_saved_and_conf_counts);
    tcase_add_test(tcase, versions_only_grow);
    tcase_add_test(tcase, a_damaged_saved_map_is_left_out);
    tcase_add_test(tcase, a_saved_map_of_another_cluster_is_refused);
    tcase_add_test(tcase, a_question_is_held_until_there_is_a_newer_map);
    tcase_add_test(tcase, a_question_is_answered_when_its_time_is_over);
    tcase_add_test(tcase, the_end_of_a_node_answers_what_it_holds);
    tcase_add_test(tcase, of_too_many_questions_the_last_are_answered_at_once);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
