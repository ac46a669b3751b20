/* Sessions that do nothing, at feature level 2: idle, dead, or opened twice. */
#include <errno.h>
#include <unistd.h>

#include <check.h>

#include "cluster/calls/routes.h"
#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "proto/services.pb-c.h"
#include "tests/lib/bare_session.h"
#include "tests/lib/node_world.h"
#include "tests/run_suite.h"

constexpr unsigned N_NODES = 3;

static struct node_world world;
static struct cluster_map *map;
static struct errmsg msg;

static void keep_waiting(int64_t since_ms)
{
    ck_assert_int_lt(clock_mono_ms() - since_ms, NODE_WORLD_PATIENCE_MS);
    (void)usleep(50000);
}

/* Call shard 0. The caller frees the reply, which is NULL after an error. */
static void *call(const struct rpc_method *method, ProtobufCMessage *request)
{
    struct stub_route route = TO_SHARD(world.rpc, map, 0, &msg);
    ProtobufCMessage *reply = nullptr;

    return route.send(route, method, request, &reply) == 0 ? reply : nullptr;
}

static void free_reply(void *reply)
{
    protobuf_c_message_free_unpacked(reply, nullptr);
}

/* Open a session as a mount does. */
static int open_mount(uint64_t nonce, struct bare_session *ret_session)
{
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    Gabion__SubmitReply *reply;
    struct op_box box;
    int rc;

    op_open(&box);
    box.op.open_session->takes_shares = true;
    box.op.open_session->nonce = nonce;
    request.cluster = map->id;
    request.op = &box.pointer;
    request.n_op = 1;
    reply = call(&rpc_meta_submit, &request.base);
    ck_assert_msg(reply != nullptr, "%s", msg.text);
    *ret_session = (struct bare_session){ .rpc = world.rpc,
                                          .map = map,
                                          .number = reply->result[0]->ino,
                                          .sequence = 1 };
    rc = -reply->result[0]->error;
    free_reply(reply);
    return rc;
}

static struct bare_session new_mount(uint64_t nonce)
{
    struct bare_session session;
    int rc = open_mount(nonce, &session);

    ck_assert(rc == 0 || rc == -EEXIST); /* the call may have been repeated */
    return session;
}

static uint64_t submit(struct bare_session *session, Gabion__Op *op)
{
    uint64_t ino;

    ck_assert_msg(bare_session_submit(session, op, &ino, &msg) == 0, "%s",
                  msg.text);
    return ino;
}

/* Report no inodes in memory. */
static void beat(const struct bare_session *session, uint64_t orphans_seen)
{
    Gabion__HeartbeatRequest request = GABION__HEARTBEAT_REQUEST__INIT;
    Gabion__CoarseSet known = GABION__COARSE_SET__INIT;
    Gabion__HeartbeatReply *reply;

    request.cluster = map->id;
    request.session = session->number;
    request.serial = 2;
    request.orphans_seen = orphans_seen;
    request.known = &known;
    reply = call(&rpc_meta_heartbeat, &request.base);
    ck_assert_msg(reply != nullptr, "%s", msg.text);
    free_reply(reply);
}

static void setup(void)
{
    /* A change of the leader would discard the record of a dead mount. */
    node_world_init(&world, N_NODES, 1, "replicas=1");
    map = node_world_get_map(&world);
}

static void teardown(void)
{
    cluster_map_unref(map);
    node_world_close(&world);
}

static void restart(void)
{
    for (uint32_t node = 1; node <= N_NODES; node++) {
        node_world_stop(&world, node);
    }
    for (uint32_t node = 1; node <= N_NODES; node++) {
        node_world_start(&world, node);
    }
    node_world_settle(&world);
}

static uint64_t create(struct bare_session *session, const char *name)
{
    struct op_box box;
    uint64_t ino;

    op_reserve(&box, 0, 0, 1);
    ino = submit(session, &box.op);
    op_create(&box, 0, 0, name, ino);
    (void)submit(session, &box.op);
    return ino;
}

static void unlink_name(struct bare_session *session, const char *name)
{
    struct op_box box;

    op_unlink(&box, 0, 0, name);
    (void)submit(session, &box.op);
}

/* `session` may be 0. */
static bool exists(uint64_t session, uint64_t ino)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__AttrReply *reply;

    request.cluster = map->id;
    request.session = session;
    request.ino = ino;
    reply = call(&rpc_meta_get_attr, &request.base);
    free_reply(reply);
    return reply != nullptr;
}

static void expect_freeing(struct bare_session *session)
{
    uint64_t ino = create(session, "unknown");
    int64_t since_ms = clock_mono_ms();

    unlink_name(session, "unknown");
    while (exists(0, ino)) {
        beat(session, INT32_MAX);
        keep_waiting(since_ms);
    }
}

START_TEST(a_dead_mount_keeps_only_the_orphans_that_it_knows)
{
    struct bare_session alive = new_mount(1);
    struct bare_session dead = new_mount(2);
    uint64_t known = create(&alive, "known");

    beat(&dead, 0);
    ck_assert(exists(dead.number, known));
    unlink_name(&alive, "known");
    expect_freeing(&alive);
    ck_assert(exists(0, known));
}
END_TEST

START_TEST(a_repeated_request_opens_no_second_session)
{
    struct bare_session first = new_mount(7);
    struct bare_session second;

    restart();
    ck_assert_int_eq(open_mount(7, &second), -EEXIST);
    ck_assert_uint_eq(second.number, first.number);
    ck_assert_uint_ne(new_mount(8).number, first.number);
    bare_session_close(&first);
    ck_assert_uint_ne(new_mount(7).number, first.number);
}
END_TEST

static int set_idleness(struct bare_session *session, Gabion__Idleness idleness)
{
    Gabion__GiveLeases body = GABION__GIVE_LEASES__INIT;
    Gabion__Op op = GABION__OP__INIT;
    uint64_t unused;

    body.idleness = idleness;
    op.body_case = GABION__OP__BODY_GIVE_LEASES;
    op.give_leases = &body;
    return bare_session_submit(session, &op, &unused, &msg);
}

/* The second request acknowledges the recalls that the first has fetched. */
static bool is_renewed(const struct bare_session *session)
{
    Gabion__RenewSharesRequest request = GABION__RENEW_SHARES_REQUEST__INIT;
    bool is_renewed = false;

    request.cluster = map->id;
    request.session = session->number;
    for (unsigned i = 0; i < 2; i++) {
        Gabion__RenewSharesReply *reply =
            call(&rpc_meta_renew_shares, &request.base);

        ck_assert_msg(reply != nullptr, "%s", msg.text);
        request.acked = reply->number;
        is_renewed = reply->is_renewed;
        free_reply(reply);
    }
    return is_renewed;
}

START_TEST(a_new_leader_knows_which_sessions_are_idle)
{
    const Gabion__Idleness begins = GABION__IDLENESS__IDLENESS_BEGINS;
    const Gabion__Idleness ends = GABION__IDLENESS__IDLENESS_ENDS;
    struct bare_session idle = new_mount(1);
    struct bare_session resumed = new_mount(2);

    ck_assert_int_eq(set_idleness(&idle, (Gabion__Idleness)3), -EINVAL);
    ck_assert_int_eq(set_idleness(&idle, begins), 0);
    ck_assert_int_eq(set_idleness(&resumed, begins), 0);
    ck_assert_int_eq(set_idleness(&resumed, ends), 0);
    restart();
    ck_assert(!is_renewed(&idle) && is_renewed(&resumed));
    ck_assert_int_eq(set_idleness(&idle, ends), 0);
    ck_assert(is_renewed(&idle));
}
END_TEST

static void *call_node(uint32_t node,
                       const Gabion__NodeHeartbeatRequest *request)
{
    struct rpc_call rpc = {
        RPC_CALL(rpc_meta_node_heartbeat, request),
        .deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS,
    };
    struct rpc_peer *peer;
    void *reply;

    ck_assert_int_eq(rpc_client_peer(world.rpc, world.addresses[node], &peer),
                     0);
    ck_assert_int_eq(rpc_call_sync(world.rpc, peer, &rpc), 0);
    reply = rpc_call_take_reply(&rpc);
    rpc_call_clear(&rpc);
    return reply;
}

START_TEST(each_heartbeat_to_a_node_has_its_own_result)
{
    Gabion__NodeHeartbeatRequest request = GABION__NODE_HEARTBEAT_REQUEST__INIT;
    Gabion__HeartbeatRequest *pointers[SHARDS_MAX + 1];
    Gabion__HeartbeatRequest beats[3];
    int64_t since_ms = clock_mono_ms();
    Gabion__NodeHeartbeatReply *reply;
    uint32_t n_tries = 0;

    for (size_t i = 0; i <= SHARDS_MAX; i++) {
        pointers[i] = &beats[i % 3];
        gabion__heartbeat_request__init(pointers[i]);
        pointers[i]->serial = 2;
    }
    beats[0].session = new_mount(1).number;
    beats[1].session = beats[0].session + 100;
    beats[2].shard = UINT32_MAX;
    request.cluster = map->id;
    request.shard = pointers;
    request.n_shard = 3;
    while (reply = call_node(1 + n_tries++ % N_NODES, &request),
           reply->shard[0]->error == EREMCHG) {
        free_reply(reply);
        keep_waiting(since_ms);
    }
    ck_assert_uint_eq(reply->n_shard, 3);
    ck_assert(reply->shard[0]->error == 0 && reply->shard[0]->map_version > 0);
    ck_assert_int_eq(reply->shard[1]->error, ESTALE);
    ck_assert_int_eq(reply->shard[2]->error, EREMCHG);
    free_reply(reply);
    request.n_shard = SHARDS_MAX + 1;
    reply = call_node(1, &request);
    ck_assert_int_eq(reply->error, EINVAL);
    free_reply(reply);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_idle");
    TCase *tcase = tcase_create("meta_idle");

    tcase_set_timeout(tcase, 200);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_dead_mount_keeps_only_the_orphans_that_it_knows);
    tcase_add_test(tcase, a_repeated_request_opens_no_second_session);
    tcase_add_test(tcase, a_new_leader_knows_which_sessions_are_idle);
    tcase_add_test(tcase, each_heartbeat_to_a_node_has_its_own_result);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
