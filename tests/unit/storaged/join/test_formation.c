/* Founding clusters: several nodes in one process, over RPC. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "common/clock.h"
#include "common/feature.h"
#include "proto/services.pb-c.h"
#include "storaged/join/formation.h"
#include "storaged/join/formation_file.h"
#include "storaged/join/formation_round.h"
#include "storaged/join/replica_id.h"
#include "storaged/state/superblock.h"
#include "tests/lib/host_dirs.h"
#include "tests/run_suite.h"

#define N_NODES 3u
#define N_HOSTS 5u /* the last ones: spare data directories */
#define CLUSTER 0x0123456789abcdefu

/* Generous, for machines under load. */
#define SOON_MS 30000

/* A data directory, and the process that has it, or not. */
struct host {
    uint32_t node; /* the id that it believes to have */
    struct rpc_server *server;
    struct formation *formation;
    struct superblock *superblock;
    pthread_mutex_t lock; /* guards what follows */
    unsigned n_done;      /* calls of `done` */
    enum formation_state done_state;
    struct cluster_map *done_map; /* borrowed from the formation */
};

static struct host hosts[N_HOSTS]; /* the first ones by id - 1 */
static struct rpc_client *rpc;
static struct cluster_map *map;

/* ---------------------------------------------------------------- processes */

static void be_done(void *context,
                    enum formation_state state,
                    const struct formation_list *list)
{
    struct host *host = context;

    (void)pthread_mutex_lock(&host->lock);
    host->n_done++;
    host->done_state = state;
    host->done_map = list != NULL ? list->map : NULL;
    (void)pthread_mutex_unlock(&host->lock);
}

static int open_formation(size_t i,
                          struct cluster_map *conf,
                          struct formation **ret_formation,
                          struct errmsg *msg)
{
    struct host *host = &hosts[i];
    struct formation_config config = { .dir = data_dir(i),
                                       .node = host->node,
                                       .map = conf,
                                       .rpc = rpc,
                                       .done = be_done,
                                       .context = host };
    int rc = superblock_open(data_dir(i), conf->id, host->node,
                             &host->superblock, msg);

    ck_assert_msg(rc == 0, "%s", msg->text);
    config.superblock = host->superblock;
    config.incarnation = superblock_incarnation(host->superblock);
    config.started_ns = superblock_started_ns(host->superblock);
    rc = formation_new(&config, ret_formation, msg);
    if (rc != 0) {
        superblock_close(host->superblock);
        host->superblock = NULL;
    }
    return rc;
}

/* Start a process on a data directory, with this cluster.conf. */
static void start_with(size_t i, struct cluster_map *conf)
{
    struct host *host = &hosts[i];
    struct rpc_bindings bindings = { .n = 0 };
    struct errmsg msg = { "" };
    int64_t end_ms = clock_mono_ms() + SOON_MS;
    int rc;

    host->n_done = 0;
    host->done_state = FORMATION_WAITING;
    ck_assert_msg(open_formation(i, conf, &host->formation, &msg) == 0, "%s",
                  msg.text);
    formation_bind(host->formation, &bindings);
    do { /* the port may be in its last moments of the life before */
        rc = rpc_server_new(
            &(struct rpc_guard){ .listen = addresses[i][0] != '\0'
                                               ? addresses[i]
                                               : "127.0.0.1:0" },
            bindings.items, bindings.n, 1, &host->server, &msg);
    } while (rc == -EADDRINUSE && clock_mono_ms() < end_ms);
    ck_assert_msg(rc == 0, "%s", msg.text);
    ck_assert_int_eq(rpc_server_start(host->server), 0);
    (void)snprintf(addresses[i], sizeof addresses[i], "127.0.0.1:%d",
                   rpc_server_port(host->server));
    ck_assert_int_eq(formation_start(host->formation), 0);
}

static void start(size_t i)
{
    start_with(i, map);
}

static void stop(size_t i)
{
    struct host *host = &hosts[i];

    if (host->formation != NULL) {
        formation_stop(host->formation);
        rpc_server_stop(host->server, 0);
        rpc_server_free(host->server);
        formation_free(host->formation);
        superblock_close(host->superblock);
    }
    host->formation = NULL;
    host->server = NULL;
    host->superblock = NULL;
}

/* An empty disk. */
static void wipe(size_t i)
{
    run("rm -rf %s/*", data_dir(i));
}

/* ------------------------------------------------------------------ fixture */

static void setup(void)
{
    make_hosts(N_HOSTS);
    ck_assert_int_eq(rpc_client_new(true, &rpc), 0);
    for (uint32_t i = 0; i < N_HOSTS; i++) {
        memset(&hosts[i], 0, sizeof hosts[i]);
        (void)pthread_mutex_init(&hosts[i].lock, NULL);
        hosts[i].node = i + 1;
    }
    map = make_map(CLUSTER, N_NODES, "ec:2+1");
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

/* --------------------------------------------------------------- assertions */

static void pause_ms(long ms)
{
    struct timespec pause = { .tv_nsec = ms * 1000000 };

    (void)nanosleep(&pause, NULL);
}

static void await(size_t i, enum formation_state state)
{
    int64_t end_ms = clock_mono_ms() + SOON_MS;

    while (formation_state(hosts[i].formation) != state) {
        ck_assert_msg(clock_mono_ms() < end_ms, "host %zu is in state %d", i,
                      (int)formation_state(hosts[i].formation));
        pause_ms(5);
    }
}

static uint64_t incarnation(size_t i)
{
    return superblock_incarnation(hosts[i].superblock);
}

/* Nodes 1..n_nodes are formed, by themselves, and agree on all. */
/* A founded shard is as planned, with the ids of the founders' replicas. */
static void check_shard(const struct cluster_shard *shard,
                        const struct cluster_shard *plan)
{
    ck_assert_uint_eq(shard->first_slot, plan->first_slot);
    ck_assert_uint_eq(shard->last_slot, plan->last_slot);
    ck_assert_uint_eq(shard->n_replicas, plan->n_replicas);
    for (size_t i = 0; i < plan->n_replicas; i++) {
        uint32_t node = plan->replicas[i];

        ck_assert_uint_eq(shard->replicas[i], node);
        ck_assert_uint_eq(shard->replica_ids[i],
                          replica_id(incarnation(node - 1), shard->id));
    }
}

static void check_formed(void)
{
    int64_t created_ns = 0;

    for (size_t i = 0; i < N_NODES; i++) {
        int64_t started_ns;

        await(i, FORMATION_FORMED);
        started_ns = superblock_started_ns(hosts[i].superblock);
        created_ns = started_ns > created_ns ? started_ns : created_ns;
    }
    for (size_t i = 0; i < N_NODES; i++) {
        const struct formation_list *list =
            formation_get_list(hosts[i].formation);

        ck_assert_ptr_nonnull(list);
        ck_assert_int_eq(list->created_ns, created_ns);
        ck_assert_uint_eq(list->map->version, 2);
        ck_assert_uint_eq(list->map->feature_level, FEATURE_LEVEL_MAX);
        ck_assert_uint_eq(list->map->n_nodes, N_NODES);
        for (size_t j = 0; j < N_NODES; j++) {
            ck_assert_uint_eq(list->map->nodes[j].incarnation, incarnation(j));
        }
        for (size_t j = 0; j < map->n_shards; j++) {
            check_shard(&list->map->shards[j], &map->shards[j]);
        }
    }
}

/* A node that joins knows what the others have been founded with: its databases
 * begin as theirs. */
static void check_knows_founding(size_t i)
{
    const struct formation_list *own = formation_get_list(hosts[i].formation);
    const struct formation_list *list =
        hosts[0].formation != NULL ? formation_get_list(hosts[0].formation)
                                   : NULL;

    ck_assert_ptr_nonnull(own);
    for (size_t j = 0; j < N_NODES; j++) {
        ck_assert_uint_ne(own->map->nodes[j].incarnation, 0);
    }
    if (list != NULL) {
        ck_assert_int_eq(own->created_ns, list->created_ns);
        ck_assert_mem_eq(own->map->shards, list->map->shards,
                         own->map->n_shards * sizeof *own->map->shards);
    }
}

/* `done` was called once, with this state. */
static void check_done(size_t i, enum formation_state state)
{
    int64_t end_ms = clock_mono_ms() + SOON_MS;
    struct host *host = &hosts[i];
    unsigned n_done;

    do { /* the state is there a moment before the call */
        (void)pthread_mutex_lock(&host->lock);
        n_done = host->n_done;
        (void)pthread_mutex_unlock(&host->lock);
    } while (n_done == 0 && clock_mono_ms() < end_ms);
    ck_assert_uint_eq(n_done, 1);
    ck_assert_int_eq(host->done_state, state);
    ck_assert_int_eq(host->done_map != NULL, state != FORMATION_WAITING);
}

/* A node says Hello: what it has chosen. */
static size_t ask_chosen(size_t i, bool *ret_agreed)
{
    Gabion__HelloRequest request;
    struct rpc_call call = { RPC_CALL(rpc_cluster_hello, &request),
                             .lane = RPC_CONTROL,
                             .deadline_ms = clock_mono_ms() + SOON_MS };
    struct rpc_peer *peer;
    size_t n;

    gabion__hello_request__init(&request);
    request.protocol = 1;
    request.cluster = CLUSTER;
    ck_assert_int_eq(rpc_client_peer(rpc, addresses[i], &peer), 0);
    while (rpc_call_sync(rpc, peer, &call) == -EHOSTUNREACH) {
        rpc_call_clear(&call);
        pause_ms(20);
    }
    ck_assert_int_eq(call.rc, 0);
    ck_assert_int_eq(((Gabion__HelloReply *)call.reply)->error, 0);
    n = ((Gabion__HelloReply *)call.reply)->n_chosen;
    *ret_agreed = ((Gabion__HelloReply *)call.reply)->agreed;
    rpc_call_clear(&call);
    return n;
}

/* Set a stopped host's memory back: it had chosen, and not heard of more. */
static void forget_agreement(size_t i)
{
    struct initial_member self = { .node = hosts[i].node };
    Gabion__Formation *choice = NULL;
    struct superblock *superblock = NULL;
    struct errmsg msg = { "" };

    ck_assert_int_eq(
        superblock_open(data_dir(i), CLUSTER, hosts[i].node, &superblock, &msg),
        0);
    self.incarnation = superblock_incarnation(superblock);
    self.started_ns = superblock_started_ns(superblock);
    superblock_close(superblock);
    ck_assert_msg(
        formation_file_load(data_dir(i), CLUSTER, &self, &choice, &msg) == 0,
        "%s", msg.text);
    ck_assert_ptr_nonnull(choice);
    choice->agreed = false;
    ck_assert_int_eq(formation_file_save(data_dir(i), choice), 0);
    gabion__formation__free_unpacked(choice, NULL);
}

static void forget_choice(size_t i)
{
    run("rm %s/formation", data_dir(i));
}

/* -------------------------------------------------------------------- tests */

START_TEST(nodes_that_are_all_up_found_the_cluster)
{
    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
    for (size_t i = 0; i < N_NODES; i++) {
        check_done(i, FORMATION_FORMED);
    }
}
END_TEST

START_TEST(without_one_node_nobody_begins)
{
    bool agreed;

    start(0);
    start(1);
    pause_ms(300); /* many rounds */
    ck_assert_uint_eq(ask_chosen(0, &agreed), 0);
    ck_assert_uint_eq(ask_chosen(1, &agreed), 0);
    ck_assert_int_eq(formation_state(hosts[0].formation), FORMATION_WAITING);
    ck_assert_ptr_null(formation_get_list(hosts[0].formation));
    start(2);
    check_formed();
}
END_TEST

START_TEST(a_restart_finds_the_cluster_formed_alone_and_at_once)
{
    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
    for (size_t i = 0; i < N_NODES; i++) {
        stop(i);
    }
    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
        ck_assert_int_eq(formation_state(hosts[i].formation), FORMATION_FORMED);
    }
    check_formed();
    ck_assert_uint_eq(hosts[0].n_done, 0);
}
END_TEST

/* What each node has durably done when all are killed: nothing, chosen, or
 * heard of the agreement. Whatever it is, they come to the same end. */
START_TEST(a_crash_at_any_step_of_any_node_changes_nothing)
{
    unsigned steps[N_NODES] = { (unsigned)_i % 3, (unsigned)_i / 3 % 3,
                                (unsigned)_i / 9 };

    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
    for (size_t i = 0; i < N_NODES; i++) {
        stop(i);
        if (steps[i] < 2) {
            forget_agreement(i);
        }
        if (steps[i] == 0) {
            forget_choice(i);
        }
    }
    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
}
END_TEST

START_TEST(who_has_chosen_waits_for_the_others_to_choose)
{
    bool agreed;

    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
    for (size_t i = 0; i < N_NODES; i++) {
        stop(i);
        forget_agreement(i);
    }
    start(0);
    start(1);
    pause_ms(300);
    ck_assert_uint_eq(ask_chosen(0, &agreed), N_NODES);
    ck_assert(!agreed);
    start(2);
    check_formed();
}
END_TEST

START_TEST(a_node_whose_disk_was_replaced_joins)
{
    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
    stop(2);
    wipe(2);
    start(2);
    await(2, FORMATION_JOINING);
    check_done(2, FORMATION_JOINING);
    check_knows_founding(2);
    for (size_t i = 0; i < N_NODES; i++) {
        stop(i);
    }
    start(2); /* it knows, alone */
    ck_assert_int_eq(formation_state(hosts[2].formation), FORMATION_JOINING);
    check_knows_founding(2);
}
END_TEST

START_TEST(a_node_that_comes_later_joins)
{
    struct cluster_map *grown;

    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
    grown = make_map(CLUSTER, N_NODES + 1, "ec:2+1");
    start_with(N_NODES, grown);
    await(N_NODES, FORMATION_JOINING);
    cluster_map_unref(grown);
}
END_TEST

/* One directory is lost between the choice and the agreement: there is no
 * telling what it knew, so that nothing may be founded with what came after. */
START_TEST(a_disk_lost_before_the_agreement_founds_nothing)
{
    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
    for (size_t i = 0; i < N_NODES; i++) {
        stop(i);
        forget_agreement(i);
    }
    wipe(2);
    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    pause_ms(500); /* many rounds */
    for (size_t i = 0; i < N_NODES; i++) {
        ck_assert_int_eq(formation_state(hosts[i].formation),
                         FORMATION_WAITING);
    }
    for (size_t i = 0; i < N_NODES; i++) { /* as the log advises */
        stop(i);
        wipe(i);
    }
    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
}
END_TEST

START_TEST(two_processes_of_one_node_are_not_mixed_up)
{
    bool agreed;

    hosts[3].node = 3; /* elsewhere, where nobody calls */
    start(0);
    start(1);
    start(3);
    pause_ms(300);
    ck_assert_uint_eq(ask_chosen(0, &agreed), 0);
    ck_assert_uint_eq(ask_chosen(1, &agreed), 0);
    start(2);
    check_formed();
    await(3, FORMATION_JOINING); /* not a founder */
}
END_TEST

/* Both are up from the start: the one that finds the other at its own address
 * founds nothing. */
START_TEST(a_process_that_finds_another_in_its_place_waits)
{
    bool agreed;

    hosts[3].node = 3;
    start(2);
    start(3);
    start(0);
    start(1);
    check_formed();
    await(3, FORMATION_JOINING);
    ck_assert_uint_eq(ask_chosen(3, &agreed), N_NODES);
    ck_assert(agreed);
}
END_TEST

START_TEST(a_node_of_another_cluster_is_not_counted)
{
    struct cluster_map *foreign = make_map(CLUSTER + 1, N_NODES, "ec:2+1");
    bool agreed;

    start(0);
    start(1);
    start_with(2, foreign);
    pause_ms(300);
    ck_assert_uint_eq(ask_chosen(0, &agreed), 0);
    stop(2);
    wipe(2);
    start(2);
    check_formed();
    cluster_map_unref(foreign);
}
END_TEST

START_TEST(nodes_with_different_confs_found_nothing)
{
    struct cluster_map *other = make_map(CLUSTER, N_NODES, "copies:3");
    bool agreed;

    start(0);
    start(1);
    start_with(2, other);
    pause_ms(300);
    for (size_t i = 0; i < N_NODES; i++) {
        ck_assert_uint_eq(ask_chosen(i, &agreed), 0);
    }
    stop(2); /* the mistake is mended */
    start(2);
    check_formed();
    cluster_map_unref(other);
}
END_TEST

START_TEST(the_choice_holds_when_the_conf_is_changed)
{
    struct cluster_map *other = make_map(CLUSTER, N_NODES, "copies:3");

    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
    for (size_t i = 0; i < N_NODES; i++) {
        stop(i);
        forget_agreement(i);
    }
    for (size_t i = 0; i < N_NODES; i++) {
        start_with(i, other);
    }
    check_formed();
    ck_assert_uint_eq(formation_get_list(hosts[0].formation)->map->policy.k, 2);
    cluster_map_unref(other);
}
END_TEST

START_TEST(a_list_that_cannot_be_saved_is_fetched_again)
{
    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
    stop(2);
    run("cd %s && rm formation && mkdir formation.tmp", data_dir(2));
    start(2);
    pause_ms(300);
    ck_assert_int_eq(formation_state(hosts[2].formation), FORMATION_WAITING);
    run("rmdir %s/formation.tmp", data_dir(2));
    check_formed();
}
END_TEST

START_TEST(a_damaged_file_is_refused)
{
    struct formation *formation = NULL;
    struct errmsg msg = { "" };
    char path[128];

    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
    stop(0);
    stop(1);
    (void)snprintf(path, sizeof path, "%s/formation", data_dir(0));
    ck_assert_int_eq(truncate(path, 100), 0);
    ck_assert_int_eq(open_formation(0, map, &formation, &msg), -EBADMSG);
    ck_assert_msg(strstr(msg.text, path) != NULL &&
                      strstr(msg.text, "damaged") != NULL,
                  "%s", msg.text);
}
END_TEST

START_TEST(a_file_of_another_directory_is_refused)
{
    struct formation *formation = NULL;
    struct errmsg msg = { "" };
    char from[128];
    char to[128];

    for (size_t i = 0; i < N_NODES; i++) {
        start(i);
    }
    check_formed();
    stop(0);
    (void)snprintf(from, sizeof from, "%s/formation", data_dir(0));
    (void)snprintf(to, sizeof to, "%s/old", dir);
    ck_assert_int_eq(rename(from, to), 0);
    wipe(0);
    start(0); /* a new incarnation */
    await(0, FORMATION_JOINING);
    stop(0);
    ck_assert_int_eq(rename(to, from), 0);
    ck_assert_int_eq(open_formation(0, map, &formation, &msg), -EBADMSG);
    ck_assert_msg(strstr(msg.text, "to another data directory") != NULL, "%s",
                  msg.text);
}
END_TEST

static int compare_ids(const void *a, const void *b)
{
    const uint64_t *x = a;
    const uint64_t *y = b;

    return (*x > *y) - (*x < *y);
}

START_TEST(replicas_have_ids_of_their_own)
{
    static uint64_t ids[64 * 64];
    size_t n = 0;

    for (unsigned bit = 0; bit < 64; bit++) {
        for (uint32_t group = 0; group < 64; group++) {
            ids[n++] = replica_id((uint64_t)1 << bit, group);
        }
    }
    qsort(ids, n, sizeof *ids, compare_ids);
    ck_assert_uint_ne(ids[0], 0);
    for (size_t i = 1; i < n; i++) {
        ck_assert_uint_ne(ids[i], ids[i - 1]);
    }
    ck_assert_uint_eq(replica_id(5, 3), replica_id(5, 3));
}
END_TEST

static void reply_alone(struct formation_round *round, size_t index)
{
    for (size_t i = 0; i < N_NODES; i++) {
        round->peers[i].is_called = i == index;
    }
    round->peers[index].called_ms = clock_mono_ms();
    round->peers[index].problem = NO_PROBLEM;
}

/* A round of a large cluster calls only the missing nodes. A list with a disk
 * that has been wiped since its reply could never be agreed. */
START_TEST(earlier_replies_are_repeated_once_before_the_choice)
{
    struct formation_round round = { 0 };

    ck_assert_int_eq(formation_round_init(&round, rpc, map, 1), 0);
    for (size_t i = 0; i < N_NODES; i++) {
        reply_alone(&round, i);
    }
    for (size_t i = 0; i + 1 < N_NODES; i++) {
        ck_assert(!formation_round_confirm(&round));
        ck_assert_int_eq(round.peers[i].problem, NO_CHOICE);
        reply_alone(&round, i);
    }
    ck_assert(formation_round_confirm(&round));
    formation_round_close(&round);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("formation");
    TCase *tcase = tcase_create("formation");

    tcase_set_timeout(tcase, 120);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, nodes_that_are_all_up_found_the_cluster);
    tcase_add_test(tcase, without_one_node_nobody_begins);
    tcase_add_test(tcase, a_restart_finds_the_cluster_formed_alone_and_at_once);
    tcase_add_loop_test(tcase, a_crash_at_any_step_of_any_node_changes_nothing,
                        0, 27);
    tcase_add_test(tcase, who_has_chosen_waits_for_the_others_to_choose);
    tcase_add_test(tcase, a_node_whose_disk_was_replaced_joins);
    tcase_add_test(tcase, a_node_that_comes_later_joins);
    tcase_add_test(tcase, a_disk_lost_before_the_agreement_founds_nothing);
    tcase_add_test(tcase, two_processes_of_one_node_are_not_mixed_up);
    tcase_add_test(tcase, a_process_that_finds_another_in_its_place_waits);
    tcase_add_test(tcase, a_node_of_another_cluster_is_not_counted);
    tcase_add_test(tcase, nodes_with_different_confs_found_nothing);
    tcase_add_test(tcase, the_choice_holds_when_the_conf_is_changed);
    tcase_add_test(tcase, a_list_that_cannot_be_saved_is_fetched_again);
    tcase_add_test(tcase, a_damaged_file_is_refused);
    tcase_add_test(tcase, a_file_of_another_directory_is_refused);
    tcase_add_test(tcase, replicas_have_ids_of_their_own);
    tcase_add_test(tcase, earlier_replies_are_repeated_once_before_the_choice);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
