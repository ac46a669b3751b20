/* Leases of directories among sessions of a replicated cluster: who meets one
 * waits until it has been given back. */
#include <errno.h>
#include <pthread.h>
#include <sys/stat.h>

#include <check.h>

#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/feature.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/session/lease_waits.h"
#include "storaged/meta/session/session_limits.h"
#include "tests/lib/metadata_mounts.h"
#include "tests/run_suite.h"

#define PATIENCE_MS 30000
#define OPS_MAX     8u

static struct metadata_world world;
static struct mount holder;
static struct mount other;
static uint64_t dir; /* "dir", leased to the holder from birth */

/* ------------------------------------------------------------------- calls */

/* Ask whoever leads the request's shard, also the next one. */
static void *ask(const struct rpc_method *method,
                 const ProtobufCMessage *request)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;
    uint32_t node = 0;

    for (;;) {
        ProtobufCMessage *reply;

        ck_assert_int_lt(clock_mono_ms(), end_ms);
        node = node % world.n_nodes + 1;
        if (world.nodes[node].server == NULL ||
            metadata_world_call(&world, node, method, request, &reply) != 0) {
            continue;
        }
        /* Errors are the first field of every reply. */
        if (((const Gabion__SubmitReply *)reply)->error != EREMCHG) {
            return reply;
        }
        protobuf_c_message_free_unpacked(reply, NULL);
        pause_ms(2);
    }
}

/* The ops' errors, positive; that of the whole request for all if it has one.
 */
static void submit(uint32_t shard, Gabion__Op **ops, size_t n, int *ret_errors)
{
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    Gabion__SubmitReply *reply;

    request.cluster = WORLD_CLUSTER;
    request.shard = shard;
    request.op = ops;
    request.n_op = n;
    reply = ask(&rpc_meta_submit, &request.base);
    ck_assert_uint_eq(reply->n_result, reply->error == 0 ? n : 0);
    for (size_t i = 0; i < n; i++) {
        ret_errors[i] =
            reply->error != 0 ? reply->error : reply->result[i]->error;
    }
    gabion__submit_reply__free_unpacked(reply, NULL);
}

static uint64_t next_sequence(struct mount *mount)
{
    return __atomic_add_fetch(&mount->sequence, 1, __ATOMIC_SEQ_CST);
}

/* A file, or a directory, leased from birth. */
static void init_create(struct op_box *box,
                        struct mount *mount,
                        uint64_t parent,
                        const char *name,
                        bool is_directory)
{
    op_create(box, mount->session, next_sequence(mount), name,
              __atomic_fetch_add(&mount->next_ino, 1, __ATOMIC_SEQ_CST));
    box->body.create.parent = parent;
    if (is_directory) {
        box->body.create.mode = S_IFDIR | 0755;
        box->body.create.lease = true;
    }
}

static int create(struct mount *mount, uint64_t parent, const char *name)
{
    struct op_box box;
    int error;

    init_create(&box, mount, parent, name, false);
    submit(0, &box.pointer, 1, &error);
    return error;
}

static int take(struct mount *mount, uint64_t ino)
{
    Gabion__TakeLease body = GABION__TAKE_LEASE__INIT;
    struct op_box box;
    int error;

    body.ino = ino;
    op_init(&box, mount->session, next_sequence(mount));
    box.op.body_case = GABION__OP__BODY_TAKE_LEASE;
    box.op.take_lease = &body;
    submit(0, &box.pointer, 1, &error);
    return error;
}

static int give(struct mount *mount, uint64_t *inos, size_t n)
{
    Gabion__GiveLeases body = GABION__GIVE_LEASES__INIT;
    struct op_box box;
    int error;

    body.ino = inos;
    body.n_ino = n;
    op_init(&box, mount->session, next_sequence(mount));
    box.op.body_case = GABION__OP__BODY_GIVE_LEASES;
    box.op.give_leases = &body;
    submit(0, &box.pointer, 1, &error);
    return error;
}

static Gabion__RenewSharesReply *await(const struct mount *mount,
                                       uint32_t wait_ms)
{
    Gabion__RenewSharesRequest request = GABION__RENEW_SHARES_REQUEST__INIT;
    static thread_local uint64_t acked; /* a thread serves one mount */
    Gabion__RenewSharesReply *reply;

    request.cluster = WORLD_CLUSTER;
    request.session = mount->session;
    request.wait_ms = wait_ms;
    request.acked = acked;
    reply = ask(&rpc_meta_renew_shares, &request.base);
    acked = reply->number;
    return reply;
}

/* Wait until the holder hears that the directory is wanted. */
static void await_recall_of_dir(void)
{
    int64_t end_ms = clock_mono_ms() + PATIENCE_MS;
    bool is_told = false;

    while (!is_told) {
        Gabion__RenewSharesReply *reply = await(&holder, 1000);

        ck_assert_int_eq(reply->error, 0);
        ck_assert_int_lt(clock_mono_ms(), end_ms);
        is_told = reply->n_exclusive == 1;
        if (is_told) {
            ck_assert_uint_eq(reply->exclusive[0], dir);
        }
        gabion__renew_shares_reply__free_unpacked(reply, NULL);
    }
}

/* ------------------------------------------------------ something that waits
 */

struct waiter {
    pthread_t thread;
    int (*run)(void);
    int error;    /* after it is done */
    bool is_done; /* atomic */
};

static void *wait_in_thread(void *context)
{
    struct waiter *waiter = context;

    waiter->error = waiter->run();
    __atomic_store_n(&waiter->is_done, true, __ATOMIC_SEQ_CST);
    return NULL;
}

static void waiter_start(struct waiter *waiter, int (*run)(void))
{
    *waiter = (struct waiter){ .run = run };
    ck_assert_int_eq(
        pthread_create(&waiter->thread, NULL, wait_in_thread, waiter), 0);
}

static bool is_done(struct waiter *waiter)
{
    return __atomic_load_n(&waiter->is_done, __ATOMIC_SEQ_CST);
}

static int waiter_join(struct waiter *waiter)
{
    ck_assert_int_eq(pthread_join(waiter->thread, NULL), 0);
    return waiter->error;
}

static int create_file(void)
{
    return create(&other, dir, "file");
}

static int rename_into(void)
{
    Gabion__Rename body = GABION__RENAME__INIT;
    struct op_box box;
    char name[] = "file";
    int error;

    ck_assert_int_eq(create(&other, 1, "x"), 0);
    op_init(&box, other.session, next_sequence(&other));
    body.parent = 1;
    body.name = op_set_name(&box, "x");
    body.new_parent = dir;
    body.new_name = (ProtobufCBinaryData){ 4, (uint8_t *)name };
    body.flags = 1;
    box.op.body_case = GABION__OP__BODY_RENAME;
    box.op.rename = &body;
    submit(0, &box.pointer, 1, &error);
    return error;
}

/* The error that a file is there already, too: what comes of the ops. */
static int look_up_file(void)
{
    Gabion__LookupRequest request = GABION__LOOKUP_REQUEST__INIT;
    Gabion__AttrReply *reply;
    char name[] = "file";
    int error;

    request.cluster = WORLD_CLUSTER;
    request.parent = dir;
    request.name = (ProtobufCBinaryData){ 4, (uint8_t *)name };
    request.session = other.session;
    reply = ask(&rpc_meta_lookup, &request.base);
    error = reply->error == 0 ? EEXIST : reply->error;
    gabion__attr_reply__free_unpacked(reply, NULL);
    return error;
}

static int (*const wants[])(void) = { create_file, rename_into, look_up_file };

#define N_WANTS ((int)(sizeof wants / sizeof wants[0]))

/* ------------------------------------------------------------------ fixtures
 */

static struct mount open_for_recalls(void)
{
    struct mount mount = { .world = &world, .sequence = 1 };
    struct op_box box;

    op_open(&box);
    box.body.open.takes_shares = true;
    ck_assert_int_eq(metadata_world_submit(&world, 0, &box.op, &mount.session),
                     0);
    op_reserve(&box, mount.session, ++mount.sequence, 100000);
    ck_assert_int_eq(metadata_world_submit(&world, 0, &box.op, &mount.next_ino),
                     0);
    return mount;
}

static void start_and_lease(void)
{
    struct op_box box;
    int error;

    for (uint32_t i = 1; i <= world.n_nodes; i++) {
        metadata_world_start(&world, i);
    }
    holder = open_for_recalls();
    other = open_for_recalls();
    init_create(&box, &holder, 1, "dir", true);
    submit(0, &box.pointer, 1, &error);
    ck_assert_int_eq(error, 0);
    dir = box.body.create.ino;
}

static void start(unsigned n_nodes, unsigned n_shards, int64_t expiry_ms)
{
    metadata_world_init(&world, NULL, n_nodes, n_shards);
    world.expiry_ms = expiry_ms;
    start_and_lease();
}

static void teardown(void)
{
    metadata_world_close(&world);
}

/* -------------------------------------------------------------------- tests */

START_TEST(who_meets_a_lease_waits_until_it_is_given_back)
{
    struct waiter waiter;

    start(1, 1, 0);
    waiter_start(&waiter, wants[_i]);
    await_recall_of_dir();
    await_recall_of_dir(); /* somebody still waits */
    ck_assert(!is_done(&waiter));
    ck_assert_int_eq(create(&holder, dir, "file"), 0);
    ck_assert(!is_done(&waiter));
    ck_assert_int_eq(give(&holder, &dir, 1), 0);
    ck_assert_msg(waiter_join(&waiter) == EEXIST, "sees what the holder did");
    ck_assert_int_eq(create(&holder, dir, "more"), 0);
}
END_TEST

START_TEST(who_meets_a_lease_goes_on_when_the_holder_has_expired)
{
    struct waiter waiter;
    int64_t begin_ms;

    start(1, 1, 1500);
    begin_ms = clock_mono_ms();
    waiter_start(&waiter, wants[_i]);
    while (!is_done(&waiter)) { /* the other one lives */
        Gabion__RenewSharesReply *reply = await(&other, 0);

        ck_assert_int_eq(reply->error, 0);
        ck_assert_uint_eq(reply->n_exclusive, 0);
        gabion__renew_shares_reply__free_unpacked(reply, NULL);
        ck_assert_int_lt(clock_mono_ms(), begin_ms + PATIENCE_MS);
        pause_ms(50);
    }
    ck_assert_int_eq(waiter_join(&waiter), _i == 2 ? ENOENT : 0);
    ck_assert_int_ge(clock_mono_ms() - begin_ms, 1000);
    ck_assert_int_eq(create(&holder, dir, "late"), ESTALE);
}
END_TEST

START_TEST(a_lease_is_recalled_by_the_next_leader)
{
    struct waiter waiter;

    start(3, 1, 0);
    waiter_start(&waiter, wants[_i]);
    await_recall_of_dir();
    metadata_world_stop(&world, metadata_world_leader(&world, 0));
    await_recall_of_dir();
    ck_assert(!is_done(&waiter));
    ck_assert_int_eq(create(&holder, dir, "file"), 0);
    ck_assert_int_eq(give(&holder, &dir, 1), 0);
    ck_assert_int_eq(waiter_join(&waiter), EEXIST);
}
END_TEST

static int await_turn(void)
{
    Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
    Gabion__AttrReply *reply;
    int error;

    request.cluster = WORLD_CLUSTER;
    request.session = other.session;
    request.ino = dir;
    request.awaits_turn = true;
    reply = ask(&rpc_meta_get_attr, &request.base);
    error = reply->error;
    gabion__attr_reply__free_unpacked(reply, NULL);
    return error;
}

START_TEST(a_turn_comes_only_when_the_holder_releases_its_lease)
{
    struct waiter waiter;

    start(1, 1, 0);
    waiter_start(&waiter, await_turn);
    await_recall_of_dir();
    ck_assert(!is_done(&waiter));
    ck_assert_int_eq(give(&holder, &dir, 1), 0);
    ck_assert_int_eq(waiter_join(&waiter), 0);
    ck_assert_int_eq(take(&other, dir), 0);
    ck_assert_int_eq(take(&holder, dir), EBUSY);
}
END_TEST

START_TEST(a_session_that_is_not_there_hears_nothing)
{
    Gabion__RenewSharesReply *reply;
    struct mount nobody = { .session = 99999 };

    start(1, 1, 0);
    reply = await(&nobody, 60000);
    ck_assert_int_eq(reply->error, ESTALE);
    gabion__renew_shares_reply__free_unpacked(reply, NULL);
}
END_TEST

/* ------------------------------------------------------------- many at once */

#define CROWD 16u

static unsigned n_arrived; /* atomic */

/* The second of two ops meets the lease. */
static int create_two(void)
{
    unsigned number = __atomic_fetch_add(&n_arrived, 1, __ATOMIC_SEQ_CST);
    struct op_box boxes[2];
    Gabion__Op *ops[2] = { &boxes[0].op, &boxes[1].op };
    int errors[2];
    char name[32];

    (void)snprintf(name, sizeof name, "%u", number);
    init_create(&boxes[0], &other, 1, name, false);
    init_create(&boxes[1], &other, dir, name, false);
    /* Threads draw numbers in any order; a request needs ascending ones. */
    boxes[0].op.sequence = 1000 + 2 * number;
    boxes[1].op.sequence = 1001 + 2 * number;
    submit(0, ops, 2, errors);
    return errors[0] != 0 ? errors[0] : errors[1];
}

START_TEST(those_who_wait_side_by_side_all_go_on)
{
    struct waiter waiters[CROWD];

    start(1, 1, 0);
    __atomic_store_n(&n_arrived, 0, __ATOMIC_SEQ_CST);
    for (unsigned i = 0; i < CROWD; i++) {
        waiter_start(&waiters[i], create_two);
    }
    for (unsigned i = 0; i < 50; i++) {
        await_recall_of_dir();
    }
    ck_assert_int_eq(give(&holder, &dir, 1), 0);
    for (unsigned i = 0; i < CROWD; i++) {
        ck_assert_int_eq(waiter_join(&waiters[i]), 0);
    }
}
END_TEST

/* ------------------------------------------------------------- many shards */

/* Make the session known at the shard, with inodes there; the first of them. */
static uint64_t attach(struct mount *mount, uint32_t shard)
{
    struct op_box box;
    uint64_t ino;

    op_open(&box);
    box.op.session = mount->session;
    ck_assert_int_eq(metadata_world_submit(&world, shard, &box.op, NULL), 0);
    op_reserve(&box, mount->session, 2, 100);
    ck_assert_int_eq(metadata_world_submit(&world, shard, &box.op, &ino), 0);
    return ino;
}

static uint64_t far; /* "far": a directory at shard 1, with "x" in it */

static void make_far(void)
{
    struct op_box box;
    int error;

    far = attach(&other, 1);
    init_create(&box, &other, 1, "far", true);
    box.body.create.ino = far;
    submit(0, &box.pointer, 1, &error);
    ck_assert_int_eq(error, 0);
    op_create(&box, other.session, 3, "x", far + 1);
    box.body.create.parent = far;
    submit(1, &box.pointer, 1, &error);
    ck_assert_int_eq(error, 0);
}

/* far/x to dir/file: coordinated by shard 1, the lease is at shard 0. */
static int rename_from_far(void)
{
    Gabion__Rename body = GABION__RENAME__INIT;
    struct op_box box;
    char name[] = "file";
    int error;

    op_init(&box, other.session, 4);
    body.parent = far;
    body.name = op_set_name(&box, "x");
    body.new_parent = dir;
    body.new_name = (ProtobufCBinaryData){ 4, (uint8_t *)name };
    body.flags = 1;
    box.op.body_case = GABION__OP__BODY_RENAME;
    box.op.rename = &body;
    submit(1, &box.pointer, 1, &error);
    return error;
}

START_TEST(a_transaction_of_another_shard_waits_for_the_lease)
{
    struct waiter waiter;

    start(1, 2, 0);
    make_far();
    waiter_start(&waiter, rename_from_far);
    await_recall_of_dir();
    await_recall_of_dir();
    ck_assert(!is_done(&waiter));
    if (_i == 0) {
        ck_assert_int_eq(create(&holder, dir, "file"), 0);
    }
    ck_assert_int_eq(give(&holder, &dir, 1), 0);
    ck_assert_int_eq(waiter_join(&waiter), _i == 0 ? EEXIST : 0);
}
END_TEST

/* Two need a transaction, two fail. */
START_TEST(ops_are_applied_in_their_order_whatever_they_need)
{
    static const int errors[OPS_MAX] = { 0, 0, EEXIST, 0, 0, EEXIST, 0, 0 };
    struct op_box boxes[OPS_MAX];
    Gabion__Op *ops[OPS_MAX];
    int found[OPS_MAX];
    int64_t n;

    start(3, 2, 0);
    far = attach(&other, 1);
    ck_assert_int_eq(give(&holder, &dir, 1), 0);
    for (unsigned i = 0; i < OPS_MAX; i++) {
        char name[] = "0";

        name[0] = (char)('0' + i);
        init_create(&boxes[i], &other, dir, name, i == 1 || i == 4);
        ops[i] = &boxes[i].op;
    }
    boxes[1].body.create.ino = far; /* directories at the other shard */
    boxes[4].body.create.ino = far + 1;
    boxes[2].body.create.name = boxes[1].body.create.name;
    boxes[5].body.create.name = boxes[4].body.create.name;
    for (unsigned times = 0; times < 2; times++) {
        submit(0, ops, OPS_MAX, found);
        for (unsigned i = 0; i < OPS_MAX; i++) {
            ck_assert_int_eq(found[i], errors[i]);
        }
    }
    /* Cookies tell the order in which names came. */
    n = query(&world, metadata_world_leader(&world, 0), 0,
              "SELECT count(*) FROM (SELECT name, lag(name) OVER"
              " (ORDER BY cookie) AS before FROM dentry WHERE parent > 1)"
              " WHERE before < name");
    ck_assert_int_eq(n, 5);
    check_replicas_are_equal(&world, 0);
}
END_TEST

/* A mount that takes the lease whenever it can, and gives it back when told. */
struct fighter {
    struct mount *mount;
    pthread_t threads[2];
    _Atomic unsigned n_created; /* files */
    _Atomic unsigned n_taken;   /* leases */
    _Atomic unsigned n_recalls;
};

static bool is_over; /* atomic */

static void *fight(void *context)
{
    struct fighter *fighter = context;
    char name[32];

    while (!__atomic_load_n(&is_over, __ATOMIC_SEQ_CST)) {
        fighter->n_taken += take(fighter->mount, dir) == 0;
        for (unsigned i = 0; i < 10; i++) {
            (void)snprintf(name, sizeof name, "%u-%u",
                           (unsigned)fighter->mount->session,
                           fighter->n_created++);
            ck_assert_int_eq(create(fighter->mount, dir, name), 0);
        }
    }
    return NULL;
}

static void *give_way(void *context)
{
    struct fighter *fighter = context;

    while (!__atomic_load_n(&is_over, __ATOMIC_SEQ_CST)) {
        Gabion__RenewSharesReply *reply = await(fighter->mount, 200);

        if (reply->n_exclusive > 0) {
            fighter->n_recalls++;
            ck_assert_int_eq(
                give(fighter->mount, reply->exclusive, reply->n_exclusive), 0);
        }
        gabion__renew_shares_reply__free_unpacked(reply, NULL);
    }
    /* The last lease must not hold up the other one. */
    ck_assert_int_eq(give(fighter->mount, &dir, 1), 0);
    return NULL;
}

static bool have_got_on(const struct fighter *two)
{
    return two[0].n_created >= 100 && two[1].n_created >= 100 &&
           two[0].n_taken + two[1].n_taken >= 2 &&
           two[0].n_recalls + two[1].n_recalls >= 2;
}

START_TEST(sessions_that_fight_for_a_directory_all_get_on)
{
    struct fighter fighters[2] = { { .mount = &holder }, { .mount = &other } };
    int64_t n;

    start(1, 1, 0);
    __atomic_store_n(&is_over, false, __ATOMIC_SEQ_CST);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(
            pthread_create(&fighters[i].threads[0], NULL, fight, &fighters[i]),
            0);
        ck_assert_int_eq(pthread_create(&fighters[i].threads[1], NULL, give_way,
                                        &fighters[i]),
                         0);
    }
    pause_ms(9000);
    for (unsigned i = 0; !have_got_on(fighters); i++) {
        ck_assert_uint_lt(i, PATIENCE_MS / 10);
        pause_ms(10);
    }
    __atomic_store_n(&is_over, true, __ATOMIC_SEQ_CST);
    for (unsigned i = 0; i < 4; i++) {
        ck_assert_int_eq(pthread_join(fighters[i / 2].threads[i % 2], NULL), 0);
    }
    n = query(&world, 1, 0, "SELECT count(*) FROM dentry WHERE parent > 1");
    ck_assert_int_eq(n, fighters[0].n_created + fighters[1].n_created);
}
END_TEST

/* ------------------------------------------------------------------ limits */

static int open_for(uint32_t client)
{
    Gabion__OpenSession body;
    struct op_box box;
    int error;

    gabion__open_session__init(&body);
    body.client = client;
    body.feature_level = FEATURE_LEVEL_MAX;
    op_init(&box, 0, 1);
    box.op.body_case = GABION__OP__BODY_OPEN_SESSION;
    box.op.open_session = &body;
    submit(0, &box.pointer, 1, &error);
    return error;
}

START_TEST(a_client_has_only_so_many_sessions)
{
    start(1, 1, 600000);
    for (unsigned i = 0; i < SESSIONS_OF_CLIENT_MAX; i++) {
        ck_assert_int_eq(open_for(1), 0);
    }
    ck_assert_int_eq(open_for(1), EUSERS);
    ck_assert_int_eq(open_for(2), 0);
    ck_assert_int_eq(open_for(0), 0);
}
END_TEST

START_TEST(a_session_has_only_so_many_locks_and_leases)
{
    struct op_box box;
    char sql[256];
    int error;

    start(1, 1, 600000);
    world.call_ms = 60000; /* a resent op would count twice */
    holder = mount_open(&world);
    (void)snprintf(
        sql, sizeof sql,
        "WITH n(i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM n WHERE i < %u)"
        " INSERT INTO file_lock SELECT -i, 0, %llu, 1, 0, 0, 1, 1 FROM n",
        SESSION_LOCKS_MAX, (unsigned long long)holder.session);
    (void)query(&world, 1, 0, sql);
    dir = holder.next_ino;
    init_create(&box, &holder, 1, "last", true);
    submit(0, &box.pointer, 1, &error);
    ck_assert_int_eq(error, 0);
    init_create(&box, &holder, 1, "more", true);
    submit(0, &box.pointer, 1, &error);
    ck_assert_int_eq(error, ENOLCK);
    ck_assert_int_eq(create(&holder, dir, "file"), 0);
    ck_assert_int_eq(give(&holder, &dir, 1), 0);
    while ((error = take(&holder, dir)) == ENOLCK) {
        pause_ms(100);
    }
    ck_assert_int_eq(error, 0);
}
END_TEST

/* A wait that has ended in between starts again. */
START_TEST(a_wait_without_a_visible_cycle_becomes_overdue)
{
    struct lease_waits waits = { 0 };
    int64_t now_ms = 1000;

    lease_waits_add(&waits, 1, 2, now_ms);
    now_ms += LEASE_WAIT_OVERDUE_MS;
    for (int64_t end_ms = now_ms + LEASE_WAIT_OVERDUE_MS; now_ms < end_ms;
         now_ms += 100) {
        lease_waits_add(&waits, 1, 2, now_ms);
        ck_assert_uint_eq(lease_waits_overdue(&waits, 1, now_ms), 0);
    }
    ck_assert_uint_eq(lease_waits_overdue(&waits, 1, now_ms), 2);
    ck_assert_uint_eq(lease_waits_overdue(&waits, 2, now_ms), 0);
    ck_assert_uint_eq(lease_waits_overdue(&waits, 1, now_ms + LEASE_WAIT_MS),
                      0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("lease");
    TCase *tcase = tcase_create("lease");
    TCase *waits = tcase_create("waits"); /* without nodes */

    tcase_add_checked_fixture(tcase, NULL, teardown);
    tcase_set_timeout(tcase, 90);
    tcase_add_loop_test(tcase, who_meets_a_lease_waits_until_it_is_given_back,
                        0, N_WANTS);
    tcase_add_loop_test(tcase,
                        who_meets_a_lease_goes_on_when_the_holder_has_expired,
                        0, N_WANTS);
    tcase_add_loop_test(tcase, a_lease_is_recalled_by_the_next_leader, 0,
                        N_WANTS);
    tcase_add_test(tcase, a_turn_comes_only_when_the_holder_releases_its_lease);
    tcase_add_test(tcase, a_session_that_is_not_there_hears_nothing);
    tcase_add_test(tcase, those_who_wait_side_by_side_all_go_on);
    tcase_add_loop_test(
        tcase, a_transaction_of_another_shard_waits_for_the_lease, 0, 2);
    tcase_add_test(tcase, ops_are_applied_in_their_order_whatever_they_need);
    tcase_add_test(tcase, sessions_that_fight_for_a_directory_all_get_on);
    tcase_add_test(tcase, a_client_has_only_so_many_sessions);
    tcase_add_test(tcase, a_session_has_only_so_many_locks_and_leases);
    suite_add_tcase(suite, tcase);
    tcase_add_test(waits, a_wait_without_a_visible_cycle_becomes_overdue);
    suite_add_tcase(suite, waits);
    return run_suite(suite);
}
