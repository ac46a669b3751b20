/* Who gets in at a node with TLS, and how far. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <check.h>

#include "cli/admin/s3_master.h"
#include "cli/command_list.h"
#include "cluster/calls/cluster_client.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/rpc/path/path_watch.h"
#include "common/rpc/path/relay.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_peer.h"
#include "common/rpc/rpc_server.h"
#include "ctl/identity/client.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/node.h"
#include "tests/lib/identity_files.h"
#include "tests/lib/loopback.h"
#include "tests/run_suite.h"

#include "client/bulk/light_client.h"

#define LAPTOP      "client/laptop/0123456789abcdef"
#define STREAM      "/gabion.Raft/Messages"
#define DAY_S       86400
#define PATIENCE_MS 20000

static struct cluster_map *map;
static struct node *node;
static char address[64];

static void make_map(void)
{
    const char *path = identity_file("cluster.conf");
    struct errmsg msg = { "" };
    FILE *file = fopen(path, "w");

    ck_assert_ptr_nonnull(file);
    (void)snprintf(address, sizeof address, "%s:7701", loopback_host());
    (void)fprintf(file,
                  "[cluster]\nid=0123456789abcdef\npolicy=copies:1\n"
                  "shards=1\n[node 1]\naddress=%s\n",
                  address);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_msg(cluster_map_load(path, &map, &msg) == 0, "%s", msg.text);
}

static void start(void)
{
    static char authority[256], conf[256];
    struct node_config config = { .id = 1, .reserve = NODE_RESERVE_DEFAULT };
    struct errmsg msg = { "" };

    identity_files_make();
    make_map();
    (void)snprintf(authority, sizeof authority, "%s",
                   identity_file("ours.pem"));
    (void)snprintf(conf, sizeof conf, "%s", identity_file("cluster.conf"));
    config.authority = authority;
    config.conf = conf;
    config.data = identity_file("data");
    ck_assert_int_eq(mkdir(config.data, 0700), 0);
    config.map = map;
    config.identity = identity_make("ours", "node/1");
    config.data = identity_file("data");
    ck_assert_msg(node_new(&config, &node, &msg) == 0, "%s", msg.text);
    ck_assert_msg(node_start(node, &msg) == 0, "%s", msg.text);
    identity_unref(config.identity);
}

static void stop(void)
{
    node_stop(node);
    node_free(node);
    cluster_map_unref(map);
    identity_files_remove();
}

/* A client with the identity in a file, or without one. */
static struct rpc_client *connect_as(const char *path)
{
    struct rpc_client *rpc = NULL;
    struct errmsg msg = { "" };

    ck_assert_msg(cluster_client_new(path, &rpc, &msg) == 0, "%s", msg.text);
    return rpc;
}

/* Fetch the map from `seed`. */
static int ask(struct rpc_client *rpc,
               const char *seed,
               int64_t limit_ms,
               struct errmsg *msg)
{
    struct cluster_query query = { .seeds = &seed,
                                   .n_seeds = 1,
                                   .deadline_ms = clock_mono_ms() + limit_ms };
    struct cluster_map *found = NULL;
    int rc = cluster_client_get_map(rpc, &query, &found, msg);

    cluster_map_unref(found);
    return rc;
}

/* ------------------------------------------------------------- connections */

START_TEST(all_of_the_cluster_are_let_in)
{
    static const char *const roles[] = { LAPTOP, "admin/ann", "node/2" };
    struct errmsg msg = { "" };

    for (size_t i = 0; i < sizeof roles / sizeof *roles; i++) {
        struct rpc_client *rpc =
            connect_as(identity_issue("ours", roles[i], DAY_S));

        ck_assert_msg(ask(rpc, address, PATIENCE_MS, &msg) == 0, "%s",
                      msg.text);
        rpc_client_free(rpc);
    }
}
END_TEST

/* The client must not reach the query's seeds, and learn why. Frees `rpc`. */
static void be_refused_by(struct rpc_client *rpc,
                          struct cluster_query query,
                          const char *words)
{
    struct cluster_map *found = NULL;
    struct errmsg msg = { "" };
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;
    int rc;

    do { /* the handshake may take longer than one query */
        query.deadline_ms = clock_mono_ms() + 1000;
        rc = cluster_client_get_map(rpc, &query, &found, &msg);
    } while (rc == -ETIMEDOUT && clock_mono_ms() < end_ms);
    ck_assert_int_eq(rc, -EHOSTUNREACH);
    ck_assert_msg(strstr(msg.text, words) != NULL, "%s", msg.text);
    rpc_client_free(rpc);
}

static void be_refused(struct rpc_client *rpc,
                       const char *seed,
                       const char *words)
{
    be_refused_by(rpc, (struct cluster_query){ .seeds = &seed, .n_seeds = 1 },
                  words);
}

/* Ask the node, and then a new server that never replies. */
static void ask_with_hung_seed(struct rpc_client *rpc,
                               uint16_t port,
                               struct errmsg *msg)
{
    struct sockaddr_in at = { .sin_family = AF_INET,
                              .sin_port = htons(port),
                              .sin_addr = loopback_address() };
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    char hung[64];
    const char *seeds[] = { address, hung };
    struct cluster_query query = { .seeds = seeds,
                                   .n_seeds = 2,
                                   .deadline_ms = clock_mono_ms() + 600 };
    struct cluster_map *found = NULL;

    ck_assert_int_eq(bind(fd, (struct sockaddr *)&at, sizeof at), 0);
    ck_assert_int_eq(listen(fd, SOMAXCONN), 0);
    (void)snprintf(hung, sizeof hung, "%s:%d", loopback_host(), port);
    ck_assert_int_ne(cluster_client_get_map(rpc, &query, &found, msg), 0);
    ck_assert_int_eq(close(fd), 0);
}

START_TEST(a_timeout_does_not_hide_the_cause_of_a_refusal)
{
    struct rpc_client *rpc =
        connect_as(identity_issue("other", "admin/ann", DAY_S));
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;
    struct errmsg msg = { "" };
    uint16_t port = 7702;

    do { /* the handshake may take longer than one query */
        ck_assert_msg(clock_mono_ms() < end_ms, "%s", msg.text);
        ask_with_hung_seed(rpc, port++, &msg);
    } while (strstr(msg.text, "belongs to another cluster") == NULL);
    rpc_client_free(rpc);
}
END_TEST

START_TEST(an_identity_of_another_cluster_is_refused)
{
    be_refused(connect_as(identity_issue("other", "admin/ann", DAY_S)), address,
               "belongs to another cluster");
}
END_TEST

START_TEST(nobody_is_refused)
{
    be_refused(connect_as(NULL), address, "identity");
}
END_TEST

START_TEST(an_identity_that_expires_is_refused_from_then_on)
{
    struct rpc_client *rpc = connect_as(identity_issue("ours", LAPTOP, 5));
    int64_t expired_ms = clock_mono_ms() + 6000;

    /* Nothing is connected before. */
    while (clock_mono_ms() < expired_ms) {
        (void)rpc_queue_wait(rpc_client_thread_queue(rpc), expired_ms);
    }
    be_refused(rpc, address, "cannot connect to");
}
END_TEST

START_TEST(a_node_cannot_pose_as_another)
{
    struct rpc_client *rpc =
        connect_as(identity_issue("ours", "admin/ann", DAY_S));
    struct cluster_node expected = map->nodes[0];
    struct cluster_query query = { .nodes = &expected,
                                   .n_seeds = 1,
                                   .deadline_ms =
                                       clock_mono_ms() + PATIENCE_MS };
    struct cluster_map *found = NULL;

    ck_assert_int_eq(cluster_client_get_map(rpc, &query, &found, NULL), 0);
    cluster_map_unref(found);
    expected.id = 11;
    be_refused_by(rpc, query, "cannot connect to");
}
END_TEST

/* rpc_guard.admit */
static int admit_all(void *context,
                     const struct rpc_caller *caller,
                     const struct rpc_method *method,
                     struct errmsg *why)
{
    (void)context;
    (void)caller;
    (void)method;
    (void)why;
    return 0;
}

START_TEST(a_client_cannot_pose_as_a_node)
{
    struct identity *laptop = identity_make("ours", LAPTOP);
    const struct rpc_guard guard = { .listen = "127.0.0.1:0",
                                     .identity = laptop,
                                     .admit = admit_all };
    struct rpc_server *server = NULL;
    struct errmsg msg = { "" };
    char seed[64];

    ck_assert_msg(rpc_server_new(&guard, NULL, 0, 1, &server, &msg) == 0, "%s",
                  msg.text);
    ck_assert_int_eq(rpc_server_start(server), 0);
    (void)snprintf(seed, sizeof seed, "127.0.0.1:%d", rpc_server_port(server));
    be_refused(connect_as(identity_issue("ours", "admin/ann", DAY_S)), seed,
               "cannot connect to");
    rpc_server_stop(server, 0);
    rpc_server_free(server);
    identity_unref(laptop);
}
END_TEST

START_TEST(plain_text_stays_on_this_machine)
{
    struct rpc_client *rpc = connect_as(NULL);
    struct rpc_server *server = NULL;
    struct errmsg msg = { "" };

    ck_assert_int_eq(ask(rpc, "192.0.2.1:7700", 1000, &msg), -EPERM);
    ck_assert_ptr_nonnull(strstr(msg.text, "needs an identity"));
    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "0.0.0.0:0" }, NULL, 0, 1,
                       &server, &msg),
        -EPERM);
    ck_assert_ptr_nonnull(strstr(msg.text, "without an identity"));
    rpc_client_free(rpc);
}
END_TEST

/* ------------------------------------------------------------------- roles */

/* Every request of these methods begins with the id of the cluster; the empty
 * one is refused by whoever understands it, but not as -EACCES. */
static const struct {
    const char *method;
    bool client; /* may call it */
    bool admin;
} methods[] = {
    { "/gabion.Block/GetBlock", true, true },
    { "/gabion.Block/PutBlock", true, true },
    { "/gabion.Meta/Submit", true, true },
    { "/gabion.Meta/Lookup", true, true },
    { "/gabion.Cluster/Renew", true, true },
    { "/gabion.Meta/ListObjects", false, true },
    { "/gabion.Meta/Hold", false, true },
    { "/gabion.Meta/ReadTrash", true, true },
    { "/gabion.Meta/Trash", false, true },
    { "/gabion.Meta/Pause", false, true },
    { "/gabion.Meta/ListSnapshots", true, true },
    { "/gabion.Meta/ChangeSnapshot", false, true },
    { "/gabion.Meta/ChangeHistory", false, false },
    { "/gabion.Raft/FetchDatabase", false, true },
    { "/gabion.Block/VerifyBlock", true, true },
    { "/gabion.Meta/ListMounts", false, true },
    { "/gabion.Cluster/Administer", false, true },
    { "/gabion.Cluster/AddNode", false, true },
    { "/gabion.Cluster/ChangeNode", false, true },
    { "/gabion.Cluster/DeclareDead", false, true },
    { "/gabion.Cluster/Announce", false, false },
    { "/gabion.Cluster/Reclaim", false, false },
    { "/gabion.Cluster/Hello", false, false },
    { "/gabion.Block/DeleteObjects", false, false },
    { "/gabion.Block/RestoreBlocks", false, false },
    { "/gabion.Meta/Allowance", true, true },
    { "/gabion.Meta/ListQuotas", true, true },
    { "/gabion.Meta/SetQuota", false, true },
    { "/gabion.Meta/ChangeUsage", false, false },
    { "/gabion.Meta/Txn", false, false },
    { "/gabion.Raft/TermCheck", false, false },
    { "/gabion.Raft/Room", false, false },
    { "/gabion.Cluster/ReportLink", false, false },
    { "/gabion.Cluster/ReportNodes", false, false },
    { "/gabion.Block/ConfirmTime", false, true },
    { "/gabion.Block/Gauge", false, false },
    { "/gabion.Block/SetAside", false, false },
    { "/gabion.Meta/LendCopy", false, false },
    { "/gabion.Meta/Reserve", true, true },
    { "/gabion.Meta/ReadAccounts", false, true },
    { "/gabion.Rpc/Pace", true, true },
    { "/gabion.Rpc/Deliver", false, false },
    { "/gabion.Rpc/Forward", true, true },
    { STREAM, false, false },
};

/* Whether the caller's role is the reason for which the call fails. */
static bool is_refused(struct rpc_client *rpc, const char *method)
{
    Gabion__AttrReply nothing;
    const struct rpc_method by_path = { .path = method,
                                        .request_type =
                                            &gabion__attr_reply__descriptor,
                                        .reply_type =
                                            &gabion__attr_reply__descriptor };
    struct rpc_call call = { .method = &by_path,
                             .lane = RPC_CONTROL,
                             .request = &nothing.base,
                             .deadline_ms = clock_mono_ms() + PATIENCE_MS };
    struct rpc_peer *peer = NULL;
    bool is_refused;
    int rc;

    gabion__attr_reply__init(&nothing);
    ck_assert_int_eq(rpc_client_peer(rpc, address, &peer), 0);
    rc = rpc_call_sync(rpc, peer, &call);
    ck_assert_int_ne(rc, -EHOSTUNREACH);
    ck_assert_int_ne(rc, -ETIMEDOUT);
    ck_assert_msg(rc != -ENOSYS, "%s is not served", method);
    is_refused = rc == -EACCES;
    if (is_refused && strcmp(method, STREAM) != 0) {
        ck_assert_ptr_nonnull(
            strstr(rpc_call_reason(&call), "the cluster refuses "));
    }
    rpc_call_clear(&call);
    return is_refused;
}

START_TEST(each_may_do_what_its_role_is_for)
{
    struct rpc_client *client = connect_as(identity_issue("ours", LAPTOP, 60));
    struct rpc_client *admin =
        connect_as(identity_issue("ours", "admin/a", 60));
    struct rpc_client *other = connect_as(identity_issue("ours", "node/2", 60));
    const char *method = methods[_i].method;

    ck_assert_int_eq(is_refused(client, method), !methods[_i].client);
    ck_assert_int_eq(is_refused(admin, method), !methods[_i].admin);
    ck_assert(!is_refused(other, method));
    rpc_client_free(client);
    rpc_client_free(admin);
    rpc_client_free(other);
}
END_TEST

START_TEST(every_declared_rpc_is_served_and_guarded)
{
    struct rpc_client *client = connect_as(identity_issue("ours", LAPTOP, 60));
    struct rpc_client *admin =
        connect_as(identity_issue("ours", "admin/a", 60));

    for (size_t i = 0; rpc_methods[i] != NULL; i++) {
        const struct rpc_method *method = rpc_methods[i];

        if (method != &rpc_cluster_join) { /* it has its own port */
            ck_assert_int_eq(is_refused(client, method->path),
                             method->callers != RPC_FOR_MOUNTS);
            ck_assert_int_eq(is_refused(admin, method->path),
                             method->callers == RPC_FOR_NODES);
        }
    }
    rpc_client_free(client);
    rpc_client_free(admin);
}
END_TEST

/* --------------------------------------------------------- confined clients */

static struct cluster_map *fetch_map(struct rpc_client *rpc)
{
    const char *seed = address;
    struct cluster_query query = { .seeds = &seed,
                                   .n_seeds = 1,
                                   .deadline_ms =
                                       clock_mono_ms() + PATIENCE_MS };
    struct cluster_map *found = NULL;
    struct errmsg msg = { "" };

    ck_assert_msg(cluster_client_get_map(rpc, &query, &found, &msg) == 0, "%s",
                  msg.text);
    return found;
}

/* What comes of a call: "" an answer, else the words of the refusal. */
static const char *ask_for(struct rpc_client *rpc,
                           const struct rpc_method *method,
                           const ProtobufCMessage *request)
{
    static char words[256];
    struct rpc_call call = { .method = method,
                             .lane = RPC_CONTROL,
                             .request = request,
                             .deadline_ms = clock_mono_ms() + PATIENCE_MS };
    struct rpc_peer *peer = NULL;
    int rc;

    ck_assert_int_eq(rpc_client_peer(rpc, address, &peer), 0);
    rc = rpc_call_sync(rpc, peer, &call);
    ck_assert(rc == 0 || rc == -EACCES || rc == -EPROTO);
    (void)snprintf(words, sizeof words, "%s",
                   rc == -EACCES ? rpc_call_reason(&call) : "");
    rpc_call_clear(&call);
    return words;
}

static const char *ask_inode(struct rpc_client *rpc, uint64_t ino)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;

    request.cluster = map->id;
    request.ino = ino;
    return ask_for(rpc, &rpc_meta_get_attr, &request.base);
}

static const char *ask_block(struct rpc_client *rpc, uint32_t realm)
{
    Gabion__VerifyBlockRequest verify = GABION__VERIFY_BLOCK_REQUEST__INIT;
    bool may_verify;
    const char *refusal;
    Gabion__GetBlockRequest request = GABION__GET_BLOCK_REQUEST__INIT;
    Gabion__BlockKey key = GABION__BLOCK_KEY__INIT;
    struct object_id id = { 5, object_serial(0, 1) };
    uint8_t bytes[OBJECT_ID_SIZE];

    object_id_set_realm(&id, realm);
    object_id_encode(&id, bytes);
    key.object = (ProtobufCBinaryData){ sizeof bytes, bytes };
    request.cluster = map->id;
    request.key = &key;
    request.length = 1;
    verify.cluster = map->id;
    verify.key = &key;
    may_verify = *ask_for(rpc, &rpc_block_verify_block, &verify.base) == '\0';
    refusal = ask_for(rpc, &rpc_block_get_block, &request.base);
    ck_assert(may_verify == (*refusal == '\0'));
    return refusal;
}

/* Whether the words are there; those of ask_for(). */
static bool says(const char *said, const char *words)
{
    return strstr(said, words) != NULL;
}

#define FILE_SIZE 256

/* `ret_file`, of FILE_SIZE bytes, is where its identity is. */
static void add_client(const char *name, char *path, char *ret_file)
{
    struct rpc_client *admin =
        connect_as(identity_issue("ours", "admin/a", 60));
    struct cluster_map *newest = fetch_map(admin);
    const struct client_new client = { .name = name,
                                       .authority = identity_file("ours.pem"),
                                       .file = ret_file,
                                       .path = path };
    struct errmsg msg = { "" };

    (void)snprintf(ret_file, FILE_SIZE, "%s", identity_file(name));
    ck_assert_msg(client_add(admin, newest, &client, &msg) == 0, "%s",
                  msg.text);
    cluster_map_unref(newest);
    rpc_client_free(admin);
}

START_TEST(a_confined_client_has_its_directory_and_nothing_else)
{
    char ann_path[] = "/ann";
    char web_path[] = "/web";
    char file[FILE_SIZE];
    struct rpc_client *web;
    struct cluster_map *known;
    const struct cluster_restrictions *own;

    add_client("ann", ann_path, file);
    add_client("web", web_path, file);
    web = connect_as(file);
    known = fetch_map(web);
    ck_assert_uint_eq(known->n_clients, 1); /* of others it hears nothing */
    own = &known->clients[0].confines;
    ck_assert_str_eq(own->path, "/web");
    ck_assert_uint_eq(ino_realm(own->root), 2);

    ck_assert_str_eq(ask_inode(web, own->root), "");
    ck_assert_str_eq(ask_inode(web, own->root + 1), ""); /* there is none */
    ck_assert(says(ask_inode(web, 1), "inode 1 is not in /web"));
    ck_assert(says(ask_inode(web, ino_in_realm(2, 1)), "is not in /web"));
    ck_assert_str_eq(ask_block(web, 2), "");
    ck_assert(says(ask_block(web, 0), "is not in /web"));
    ck_assert(says(ask_block(web, 1), "is not in /web"));
    cluster_map_unref(known);
    rpc_client_free(web);
}
END_TEST

static size_t size_of_listed_annotation(const struct tree_call *call)
{
    struct errmsg msg = { "" };
    struct light_client light = { .rpc = call->rpc,
                                  .map = call->map,
                                  .msg = &msg };
    Gabion__ListByNameReply *reply;
    size_t size;
    int rc = CALL_LIST_BY_NAME(light_to_inode(&light, FILESYSTEM_ROOT), &reply,
                               .ino = FILESYSTEM_ROOT, .limit = 1,
                               .wants_directory = true);

    light_client_close(&light);
    ck_assert_msg(rc == 0, "%s", msg.text);
    size = reply->directory->annotation.len;
    gabion__list_by_name_reply__free_unpacked(reply, NULL);
    return size;
}

START_TEST(no_client_reads_or_sets_the_master_secret)
{
    struct rpc_client *laptop = connect_as(identity_issue("ours", LAPTOP, 60));
    struct tree_call admin = { .rpc = connect_as(
                                   identity_issue("ours", "admin/a", 60)) };
    Gabion__SubmitRequest submit = GABION__SUBMIT_REQUEST__INIT;
    Gabion__Annotate annotate = GABION__ANNOTATE__INIT;
    Gabion__Op op = GABION__OP__INIT, *ops[] = { &op };
    struct access_key_master master;
    struct errmsg msg = { "" };
    Gabion__InspectReply *reply;
    struct tree_call client;

    admin.map = fetch_map(admin.rpc);
    ck_assert_msg(s3_master_prepare(&admin, &master, &msg) == 0, "%s",
                  msg.text);
    client = (struct tree_call){ .rpc = laptop, .map = admin.map };
    ck_assert_int_eq(s3_inspect(&client, FILESYSTEM_ROOT, &reply, &msg), 0);
    ck_assert_uint_eq(reply->info[0]->annotation.len, 0);
    gabion__inspect_reply__free_unpacked(reply, NULL);
    ck_assert_int_eq(s3_master_read(&client, &master, &msg), -EACCES);
    ck_assert_uint_gt(size_of_listed_annotation(&admin), 0);
    ck_assert_uint_eq(size_of_listed_annotation(&client), 0);

    annotate.ino = FILESYSTEM_ROOT;
    op.body_case = GABION__OP__BODY_ANNOTATE;
    op.annotate = &annotate;
    submit.cluster = map->id;
    submit.op = ops;
    submit.n_op = 1;
    ck_assert(says(ask_for(laptop, &rpc_meta_submit, &submit.base),
                   "only administrators"));
    cluster_map_unref(admin.map);
    rpc_client_free(admin.rpc);
    rpc_client_free(laptop);
}
END_TEST

/* Whether the node knows of the limit. */
static bool is_limited(struct rpc_client *rpc, const char *name, uint32_t ops)
{
    struct cluster_map *newest = fetch_map(rpc);
    bool is_limited = false;

    for (size_t i = 0; i < newest->n_clients; i++) {
        is_limited =
            is_limited || (strcmp(newest->clients[i].name, name) == 0 &&
                           newest->clients[i].limits.ops == ops);
    }
    cluster_map_unref(newest);
    return is_limited;
}

/* Let the client make so many calls a second; 0: any number. */
static void limit_client(const char *name, uint32_t ops)
{
    const struct client_limits limits = { .sets_ops = true, .ops = ops };
    struct rpc_client *admin =
        connect_as(identity_issue("ours", "admin/a", 60));
    struct cluster_map *newest = fetch_map(admin);
    struct errmsg msg = { "" };

    ck_assert_msg(client_limit(admin, newest, name, &limits, &msg) == 0, "%s",
                  msg.text);
    cluster_map_unref(newest);
    while (!is_limited(admin, name, ops)) {
    }
    rpc_client_free(admin);
}

#define N_CALLS 60

/* How long as many calls take, made at the same time. `*ret_n_refused`: that
 * were told to come again. */
static int64_t ask_often(struct rpc_client *rpc, unsigned *ret_n_refused)
{
    static struct rpc_call calls[N_CALLS];
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    struct rpc_queue *queue = rpc_client_thread_queue(rpc);
    int64_t start_ms = clock_mono_ms();
    struct rpc_peer *peer = NULL;

    request.cluster = map->id;
    request.ino = 1;
    ck_assert_int_eq(rpc_client_peer(rpc, address, &peer), 0);
    for (size_t i = 0; i < N_CALLS; i++) {
        calls[i] = (struct rpc_call){ RPC_CALL(rpc_meta_get_attr, &request),
                                      .lane = RPC_CONTROL,
                                      .deadline_ms = start_ms + PATIENCE_MS };
        rpc_call_start(queue, peer, &calls[i]);
    }
    *ret_n_refused = 0;
    for (size_t i = 0; i < N_CALLS; i++) {
        while (!calls[i].is_finished) {
            (void)rpc_queue_wait(queue, start_ms + PATIENCE_MS);
        }
        ck_assert(calls[i].rc == 0 || calls[i].rc == -EAGAIN);
        *ret_n_refused += calls[i].rc == -EAGAIN;
        rpc_call_clear(&calls[i]);
    }
    return clock_mono_ms() - start_ms;
}

/* 11 of the calls are served at once, a few are held meanwhile, and the rest is
 * to come again. */
START_TEST(a_limited_client_waits_and_others_do_not)
{
    char everything[] = "";
    char pc_file[FILE_SIZE];
    char web_file[FILE_SIZE];
    struct rpc_client *pc;
    struct rpc_client *web;
    unsigned n_refused;

    add_client("pc", everything, pc_file);
    add_client("web", everything, web_file);
    limit_client("pc", 10);
    pc = connect_as(pc_file);
    web = connect_as(web_file);
    ck_assert_int_ge(ask_often(pc, &n_refused), 300);
    ck_assert_uint_gt(n_refused, 0);
    ck_assert_uint_lt(n_refused, N_CALLS - 11);
    (void)ask_often(web, &n_refused);
    ck_assert_uint_eq(n_refused, 0);
    limit_client("pc", 0);
    (void)ask_often(pc, &n_refused);
    ck_assert_uint_eq(n_refused, 0);
    rpc_client_free(pc);
    rpc_client_free(web);
}
END_TEST

START_TEST(a_confined_client_that_is_not_known_yet_must_wait)
{
    struct rpc_client *rpc =
        connect_as(identity_issue("ours", "client/web/ffff000000000001", 60));

    ck_assert(says(ask_inode(rpc, 1), "does not list the client yet"));
    rpc_client_free(rpc);
}
END_TEST

/* ---------------------------------------------------------- forwarded calls */

/* A client whose calls to the node go through `relay`. Both know the node as
 * RPC_ANY_NODE, like the helpers above. */
static struct rpc_client *connect_through(const struct rpc_server *relay,
                                          const char *path)
{
    struct rpc_client *rpc = connect_as(path);
    struct rpc_peer *first;
    struct rpc_peer *target;
    char text[32];

    (void)snprintf(text, sizeof text, "127.0.0.1:%d", rpc_server_port(relay));
    ck_assert_int_eq(rpc_client_node(rpc, 2, text, &first), 0);
    ck_assert_int_eq(rpc_client_peer(rpc, address, &target), 0);
    rpc_peer_route(target, true, first);
    return rpc;
}

static void check_forwarded_roles(const struct rpc_server *relay)
{
    struct rpc_client *rpc =
        connect_through(relay, identity_issue("ours", LAPTOP, DAY_S));

    ck_assert(!is_refused(rpc, rpc_meta_lookup.path));
    ck_assert(is_refused(rpc, rpc_meta_list_objects.path));
    ck_assert(is_refused(rpc, rpc_meta_txn.path));
    ck_assert(is_refused(rpc, "/gabion.Meta/Txn node/2 here"));
    ck_assert(is_refused(rpc, rpc_cluster_renew.path));
    rpc_client_free(rpc);
}

static void check_forwarded_restrictions(const struct rpc_server *relay)
{
    struct rpc_client *admin =
        connect_as(identity_issue("ours", "admin/ann", DAY_S));
    struct cluster_map *newest = fetch_map(admin);
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;
    char path[] = "/web";
    struct client_new web = { .name = "web", .path = path };
    struct errmsg msg = { "" };
    struct rpc_client *rpc;

    web.authority = identity_file("ours.pem");
    web.file = identity_file("web.pem");
    ck_assert_msg(client_add(admin, newest, &web, &msg) == 0, "%s", msg.text);
    rpc = connect_through(relay, web.file);
    while (!says(ask_inode(rpc, 1), "is not in /web")) {
        ck_assert_int_lt(clock_mono_ms(), end_ms);
    }
    rpc_client_free(rpc);
    cluster_map_unref(newest);
    rpc_client_free(admin);
}

/* The relay admits every caller, as if its map were outdated. */
static void check_forwarded_revocation(const struct rpc_server *relay)
{
    struct rpc_client *kept =
        connect_through(relay, identity_issue("ours", "admin/ann", DAY_S));
    const char *path = identity_issue("ours", "admin/ann", DAY_S);
    struct rpc_client *lost = connect_through(relay, path);
    const struct tree_call revoke = {
        .command = tree_command_find(&identity_group, "revoke", NULL),
        .operands = &path,
        .values = { "" }, /* --yes */
        .rpc = kept,
        .map = fetch_map(kept),
        .file = stderr,
    };
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;
    struct errmsg msg = { "" };

    while (revoke.command->run(&revoke, &msg) != 0 ||
           !is_refused(lost, rpc_meta_lookup.path)) {
        ck_assert_msg(clock_mono_ms() < end_ms, "not refused: %s", msg.text);
    }
    ck_assert(!is_refused(kept, rpc_meta_lookup.path));
    cluster_map_unref(revoke.map);
    rpc_client_free(lost);
    rpc_client_free(kept);
}

START_TEST(a_forwarded_call_has_the_rights_of_its_caller)
{
    struct rpc_client *rpc =
        connect_as(identity_issue("ours", "node/2", DAY_S));
    const struct rpc_guard guard = { .listen = "127.0.0.1:0",
                                     .identity =
                                         identity_make("ours", "node/2"),
                                     .admit = admit_all };
    struct rpc_bindings bindings = { .n = 0 };
    struct errmsg msg = { "" };
    struct rpc_server *server;
    struct rpc_peer *target;
    struct relay *relay;

    ck_assert_int_eq(rpc_client_peer(rpc, address, &target), 0);
    ck_assert_int_eq(
        path_watch_set_nodes(rpc, &(struct path_nodes){ .version = 1,
                                                        .peers = &target,
                                                        .n_peers = 1 }),
        0);
    ck_assert_int_eq(relay_new(rpc, &relay), 0);
    relay_bind(relay, &bindings);
    ck_assert_int_eq(
        rpc_server_new(&guard, bindings.items, bindings.n, 1, &server, &msg),
        0);
    ck_assert_int_eq(rpc_server_start(server), 0);
    check_forwarded_roles(server);
    check_forwarded_restrictions(server);
    check_forwarded_revocation(server);
    relay_stop(relay);
    rpc_server_stop(server, 0);
    rpc_server_free(server);
    relay_free(relay);
    rpc_client_free(rpc);
    identity_unref(guard.identity);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("access");
    TCase *tc = tcase_create("connections");

    tcase_add_checked_fixture(tc, start, stop);
    tcase_set_timeout(tc, 60);
    tcase_add_test(tc, all_of_the_cluster_are_let_in);
    tcase_add_test(tc, an_identity_of_another_cluster_is_refused);
    tcase_add_test(tc, nobody_is_refused);
    tcase_add_test(tc, a_timeout_does_not_hide_the_cause_of_a_refusal);
    tcase_add_test(tc, an_identity_that_expires_is_refused_from_then_on);
    tcase_add_test(tc, a_client_cannot_pose_as_a_node);
    tcase_add_test(tc, a_node_cannot_pose_as_another);
    tcase_add_test(tc, plain_text_stays_on_this_machine);
    suite_add_tcase(suite, tc);

    tc = tcase_create("roles");
    tcase_add_checked_fixture(tc, start, stop);
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, each_may_do_what_its_role_is_for, 0,
                        sizeof methods / sizeof *methods);
    tcase_add_test(tc, every_declared_rpc_is_served_and_guarded);
    tcase_add_test(tc, a_confined_client_has_its_directory_and_nothing_else);
    tcase_add_test(tc, a_confined_client_that_is_not_known_yet_must_wait);
    tcase_add_test(tc, no_client_reads_or_sets_the_master_secret);
    tcase_add_test(tc, a_limited_client_waits_and_others_do_not);
    tcase_add_test(tc, a_forwarded_call_has_the_rights_of_its_caller);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
