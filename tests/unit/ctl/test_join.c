/* A machine joins by a token, and certificates are replaced, while a node and
 * its callers are at work. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <check.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/identity/renewal.h"
#include "common/clock.h"
#include "common/feature.h"
#include "ctl/node/join.h"
#include "proto/services.pb-c.h"
#include "storaged/node.h"
#include "tests/lib/identity_files.h"
#include "tests/lib/loopback.h"
#include "tests/run_suite.h"

#include "client/cluster/mount_identity.h"

#define DAY_S       86400
#define PATIENCE_MS 20000
#define LAPTOP      "client/laptop/00000000000000aa"

static struct cluster_map *map;
static struct node *node;
static char address[64];
static char conf[128];
static char identity[128]; /* the node's file */

/* A cluster of which only the first node comes: it is not founded.
 */
static void make_map(void)
{
    struct errmsg msg = { "" };
    FILE *file;

    (void)snprintf(conf, sizeof conf, "%s", identity_file("cluster.conf"));
    file = fopen(conf, "w");
    ck_assert_ptr_nonnull(file);
    (void)snprintf(address, sizeof address, "%s:7701", loopback_host());
    (void)fprintf(file,
                  "[cluster]\nid=0123456789abcdef\npolicy=copies:1\n"
                  "shards=1\n[node 1]\naddress=%s\n[node 2]\n"
                  "address=127.0.0.1:1\n[node 7]\naddress=127.0.0.1:2\n"
                  "[node 8]\naddress=127.0.0.2:2\n",
                  address);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(conf, &map, &msg) == 0, "%s", msg.text);
}

/* Start the node with the identity in a file. */
static void start_as(const char *path)
{
    char authority[128];
    char data[128];
    struct node_config config = { .id = 1,
                                  .reserve = NODE_RESERVE_DEFAULT,
                                  .map = map,
                                  .data = data,
                                  .conf = conf,
                                  .authority = authority,
                                  .identity_path = identity };
    struct errmsg msg = { "" };

    if (path != identity) {
        (void)snprintf(identity, sizeof identity, "%s", path);
    }
    (void)snprintf(authority, sizeof authority, "%s",
                   identity_file("ours.pem"));
    (void)snprintf(data, sizeof data, "%s", identity_file("data"));
    ck_assert_msg(identity_load(identity, &config.identity, &msg) == 0, "%s",
                  msg.text);
    ck_assert_msg(node_new(&config, &node, &msg) == 0, "%s", msg.text);
    ck_assert_msg(node_start(node, &msg) == 0, "%s", msg.text);
    identity_unref(config.identity);
}

static void start(void)
{
    identity_files_make();
    make_map();
    ck_assert_int_eq(mkdir(identity_file("data"), 0700), 0);
    ck_assert_int_eq(mkdir(identity_file("etc"), 0700), 0);
    start_as(identity_issue("ours", "node/1", DAY_S));
}

static void end_node(void)
{
    node_stop(node);
    node_free(node);
}

static void stop(void)
{
    end_node();
    cluster_map_unref(map);
    identity_files_remove();
}

/* -------------------------------------------------------------------- join */

static void make_token(const char *authority,
                       uint32_t id,
                       char token[JOIN_TOKEN_SIZE])
{
    struct errmsg msg = { "" };

    ck_assert_msg(
        join_make_token(identity_file(authority), id, 1, 60, token, &msg) == 0,
        "%s", msg.text);
}

static char output[4096]; /* of the last join */

static int join(const char *token, struct errmsg *msg)
{
    char *hosts[] = { address };
    FILE *said = fmemopen(output, sizeof output, "w");
    struct host_disks disks = { 0 };
    char dir[128];
    const struct host_setup setup = { .dir = dir,
                                      .disks = &disks,
                                      .file = said };
    int rc;

    (void)snprintf(dir, sizeof dir, "%s", identity_file("etc"));
    rc = join_cluster(token, hosts, 1, &setup, msg);

    ck_assert_int_eq(fclose(said), 0);
    return rc;
}

static void be_refused(const char *token, int error, const char *words)
{
    struct errmsg msg = { "" };

    ck_assert_int_eq(join(token, &msg), error);
    ck_assert_msg(strstr(msg.text, words) != NULL, "%s", msg.text);
}

START_TEST(a_token_gives_an_identity_once)
{
    struct identity *found = NULL;
    char token[JOIN_TOKEN_SIZE];
    char later[JOIN_TOKEN_SIZE];
    struct errmsg msg = { "" };

    make_token("ours.pem", 2, token);
    ck_assert_msg(join(token, &msg) == 0, "%s", msg.text);
    ck_assert_msg(
        identity_load(identity_file("etc/node-2.pem"), &found, &msg) == 0, "%s",
        msg.text);
    ck_assert_ptr_nonnull(strstr(output, "Start it"));
    ck_assert_uint_eq(identity_role(found)->id, 2);
    identity_unref(found);
    ck_assert_int_eq(access(identity_file("etc/storaged-2.conf"), R_OK), 0);
    be_refused(token, -EEXIST,
               "has been used, and this machine has already joined");

    /* Whatever happens to the node. */
    end_node();
    start_as(identity);
    be_refused(token, -EEXIST, "has been used");
    make_token("ours.pem", 2, later);
    ck_assert_msg(join(later, &msg) == 0, "%s", msg.text);
    ck_assert_ptr_nonnull(strstr(output, "Restart it"));
}
END_TEST

/* A bit for each of the next connections to the join port: it fails. Atomic. */
static unsigned failing_connections;

/* Replaces libc's function. Both address families have the port in one place.
 */
int connect(int fd, __CONST_SOCKADDR_ARG addr, socklen_t len)
{
    if (ntohs(addr.__sockaddr_in__->sin_port) == 27701) {
        unsigned bits = __atomic_load_n(&failing_connections, __ATOMIC_SEQ_CST);

        __atomic_store_n(&failing_connections, bits >> 1, __ATOMIC_SEQ_CST);
        if ((bits & 1) != 0) {
            errno = ETIMEDOUT;
            return -1;
        }
    }
    return (int)syscall(SYS_connect, fd, addr.__sockaddr__, len);
}

/* The first connection only fetches the certificate authority. */
START_TEST(a_join_survives_failed_connection_attempts)
{
    char token[JOIN_TOKEN_SIZE];
    struct errmsg msg = { "" };

    make_token("ours.pem", 2, token);
    __atomic_store_n(&failing_connections, 6, __ATOMIC_SEQ_CST);
    ck_assert_msg(join(token, &msg) == 0, "%s", msg.text);
    ck_assert_uint_eq(__atomic_load_n(&failing_connections, __ATOMIC_SEQ_CST),
                      0);
}
END_TEST

START_TEST(a_token_of_somebody_else_is_refused)
{
    char token[JOIN_TOKEN_SIZE];

    make_token("other.pem", 2, token);
    be_refused(token, -EACCES, "belongs to another cluster");
    make_token("ours.pem", 3, token);
    be_refused(token, -ENOENT, "has no node 3");
}
END_TEST

START_TEST(one_token_joins_the_nodes_of_a_host_and_resumes)
{
    char token[JOIN_TOKEN_SIZE];
    struct errmsg msg = { "" };

    ck_assert_int_eq(
        join_make_token(identity_file("ours.pem"), 7, 3, 60, token, &msg), 0);
    be_refused(token, -ENOENT, "has no node 9");
    ck_assert_int_eq(access(identity_file("etc/storaged-7.conf"), R_OK), 0);
    ck_assert_int_eq(access(identity_file("etc/node-8.pem"), R_OK), 0);
    be_refused(token, -ENOENT, "has no node 9");
    ck_assert_int_eq(unlink(identity_file("etc/node-8.pem")), 0);
    be_refused(token, -EEXIST, "has been used");
}
END_TEST

/* renewal.keep */
static int accept_any(void *context,
                      const struct key_request *key,
                      const char *certificates)
{
    (void)context;
    (void)key;
    (void)certificates;
    return 0;
}

/* Whether the holder of `role` gets the certificate of node `id`. */
static bool gets_certificate(const char *role, uint32_t id)
{
    struct renewal renewal = { .node = id, .keep = accept_any };
    struct cluster_map first = { .nodes = map->nodes, .n_nodes = 1 };
    struct errmsg msg = { "" };
    int rc = cluster_client_new(identity_issue("ours", role, DAY_S),
                                &renewal.rpc, &msg);

    ck_assert_msg(rc == 0, "%s", msg.text);
    rc = renewal_request(&renewal, &first);
    rpc_client_free(renewal.rpc);
    ck_assert(rc == 0 || rc == -EPROTO);
    return rc == 0;
}

START_TEST(only_a_node_on_the_same_host_gets_the_certificate_of_another)
{
    ck_assert(gets_certificate("node/2", 7));
    ck_assert(!gets_certificate("node/2", 8));
    ck_assert(!gets_certificate("node/2", 9));
    ck_assert(!gets_certificate("admin/a", 7));
    ck_assert(!gets_certificate("client/laptop/0000000000000002", 7));
}
END_TEST

START_TEST(whoever_joins_can_do_nothing_else)
{
    struct cluster_query query = { .n_seeds = 1,
                                   .deadline_ms =
                                       clock_mono_ms() + PATIENCE_MS };
    struct cluster_map *found = NULL;
    struct rpc_client *rpc = NULL;
    struct errmsg msg = { "" };
    char joins[64];
    const char *seed = joins;

    query.seeds = &seed;
    (void)snprintf(joins, sizeof joins, "%s:27701", loopback_host());
    ck_assert_int_eq(
        cluster_client_new(identity_issue("ours", "admin/a", 60), &rpc, &msg),
        0);
    ck_assert_int_eq(cluster_client_get_map(rpc, &query, &found, &msg),
                     -ENOSYS);
    rpc_client_free(rpc);
}
END_TEST

/* ---------------------------------------------------------------- rotation */

/* Calls without a pause. */
struct caller {
    pthread_t thread;
    struct rpc_client *rpc;
    bool is_over; /* atomic */
    unsigned n_ok;
    int rc; /* of the first that failed */
};

static void *call(void *context)
{
    struct caller *caller = context;
    struct rpc_peer *peer;

    caller->rc = rpc_client_peer(caller->rpc, address, &peer);
    while (!__atomic_load_n(&caller->is_over, __ATOMIC_RELAXED) &&
           caller->rc == 0) {
        Gabion__GetMapRequest request = GABION__GET_MAP_REQUEST__INIT;
        struct rpc_call get = { RPC_CALL(rpc_cluster_get_map, &request),
                                .deadline_ms = clock_mono_ms() + PATIENCE_MS };

        request.protocol = CLUSTER_PROTOCOL;
        request.feature_level = FEATURE_LEVEL_MAX;
        caller->rc = rpc_call_sync(caller->rpc, peer, &get);
        rpc_call_clear(&get);
        caller->n_ok += caller->rc == 0;
    }
    return NULL;
}

START_TEST(no_call_fails_when_a_client_gets_another_identity)
{
    struct caller callers[3] = { { .rc = 0 } };
    struct rpc_client *rpc = NULL;
    struct errmsg msg = { "" };

    ck_assert_int_eq(
        cluster_client_new(identity_issue("ours", "admin/a", 60), &rpc, &msg),
        0);
    for (size_t i = 0; i < 3; i++) {
        callers[i].rpc = rpc;
        ck_assert_int_eq(
            pthread_create(&callers[i].thread, NULL, call, &callers[i]), 0);
    }
    for (size_t i = 0; i < 50; i++) {
        struct identity *next = identity_make("ours", "admin/b");

        ck_assert_int_eq(rpc_client_set_identity(rpc, next), 0);
        identity_unref(next);
    }
    for (size_t i = 0; i < 3; i++) {
        __atomic_store_n(&callers[i].is_over, true, __ATOMIC_RELAXED);
        ck_assert_int_eq(pthread_join(callers[i].thread, NULL), 0);
        ck_assert_msg(callers[i].rc == 0, "%s", err_text(callers[i].rc));
        ck_assert_uint_gt(callers[i].n_ok, 0);
    }
    rpc_client_free(rpc);
}
END_TEST

/* Wait until the node has written what it got. */
static struct identity *await_renewed(void)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;
    struct identity *found = NULL;

    while (identity_load(identity_file("data/identity.pem"), &found, NULL) !=
           0) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        (void)usleep(10000);
    }
    return found;
}

START_TEST(a_node_renews_its_certificate_in_time)
{
    struct identity *found;

    /* It counts from an hour before it was made: half of it is over. */
    end_node();
    start_as(identity_issue("ours", "node/1", 1800));
    found = await_renewed();
    ck_assert_uint_eq(identity_role(found)->id, 1);
    ck_assert_int_gt(identity_expires_s(found),
                     clock_real_ns() / 1000000000 + 300 * DAY_S);
    identity_unref(found);
}
END_TEST

static mode_t mode_of(const char *path)
{
    struct stat stat_now;

    ck_assert_int_eq(stat(path, &stat_now), 0);
    return stat_now.st_mode & 0777;
}

/* Have a mount with the identity in the file look after it once; tells how many
 * days the one that it shows then has left. */
static int64_t days_left_of(const char *path)
{
    struct mount_identity own;
    struct rpc_client *rpc = NULL;
    struct errmsg msg = { "" };
    int64_t expires_s;

    ck_assert_msg(cluster_client_new(path, &rpc, &msg) == 0, "%s", msg.text);
    mount_identity_init(&own, (struct identity_origin){ .path = path }, rpc,
                        &(struct worker){ 0 });
    mount_identity_refresh(&own, map);
    expires_s = identity_expires_s(own.identity);
    mount_identity_close(&own);
    rpc_client_free(rpc);
    return (expires_s - clock_real_ns() / 1000000000) / DAY_S;
}

static int64_t days_left_in(const char *path)
{
    struct identity *found = NULL;
    int64_t expires_s;

    ck_assert_int_eq(identity_load(path, &found, NULL), 0);
    expires_s = identity_expires_s(found);
    identity_unref(found);
    return (expires_s - clock_real_ns() / 1000000000) / DAY_S;
}

START_TEST(a_mount_renews_its_certificate_in_time)
{
    char path[128];

    (void)snprintf(path, sizeof path, "%s",
                   identity_issue("ours", LAPTOP, 1800));
    ck_assert_int_eq(chmod(path, 0640), 0);
    ck_assert_int_gt(days_left_of(path), 3000);
    ck_assert_int_gt(days_left_in(path), 3000);
    ck_assert_int_eq(mode_of(path), 0640);
}
END_TEST

START_TEST(a_mount_that_cannot_write_its_file_renews_in_memory)
{
    char path[128];
    char draft[136];

    (void)snprintf(path, sizeof path, "%s",
                   identity_issue("ours", LAPTOP, 1800));
    (void)snprintf(draft, sizeof draft, "%s.new", path);
    ck_assert_int_eq(mkdir(draft, 0700), 0);
    ck_assert_int_gt(days_left_of(path), 3000);
    ck_assert_int_eq(days_left_in(path), 0);
    ck_assert_int_eq(rmdir(draft), 0);
}
END_TEST

/* Nobody could take it from them. */
START_TEST(that_of_an_administrator_ends)
{
    ck_assert_int_eq(days_left_of(identity_issue("ours", "admin/a", 1800)), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("join");
    TCase *all = tcase_create("join");

    tcase_add_checked_fixture(all, start, stop);
    tcase_set_timeout(all, 120);
    tcase_add_test(all, a_token_gives_an_identity_once);
    tcase_add_test(all, a_join_survives_failed_connection_attempts);
    tcase_add_test(all, a_token_of_somebody_else_is_refused);
    tcase_add_test(all, one_token_joins_the_nodes_of_a_host_and_resumes);
    tcase_add_test(
        all, only_a_node_on_the_same_host_gets_the_certificate_of_another);
    tcase_add_test(all, whoever_joins_can_do_nothing_else);
    tcase_add_test(all, no_call_fails_when_a_client_gets_another_identity);
    tcase_add_test(all, a_node_renews_its_certificate_in_time);
    tcase_add_test(all, a_mount_renews_its_certificate_in_time);
    tcase_add_test(all, a_mount_that_cannot_write_its_file_renews_in_memory);
    tcase_add_test(all, that_of_an_administrator_ends);
    suite_add_tcase(suite, all);
    return run_suite(suite);
}
