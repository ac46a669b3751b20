/* The healer of a shard against nodes that only say which blocks they have. */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "common/clock.h"
#include "common/rpc/rpc_peer.h"
#include "common/thread/lock_guard.h"
#include "proto/block.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/jobs/instance_poll.h"
#include "tests/lib/service_fixture.h"
#include "tests/run_suite.h"

#define SOON_MS     30000
#define OBJECTS_MAX 16u
#define POLLS       99u /* as `gated_serial`: NodeStats requests wait */
#define K           2u
#define N           3u /* K + m */

/* What a node is like. */
static struct healing {
    uint32_t held[OBJECTS_MAX]; /* by serial: bit i: it has block i */
    unsigned n_busy;            /* so many restores are refused yet */
    unsigned n_behind;          /* so many checks come before its map */
    bool lies;                  /* it answers for more than it was asked */
    bool fails;                 /* it cannot restore anything */
    unsigned n_restored;
    unsigned n_requests; /* in which those were */
    uint32_t source;     /* that it was told last */
    uint64_t instance;   /* 0: it does not report one */
    uint64_t previous;
    uint64_t last; /* the next three as in NodeStatsReply */
    uint64_t intact_end;
    uint64_t log_end;
    unsigned n_polls; /* NodeStats requests */
    bool hides;       /* it fails all checks */
} healings[FIXTURE_NODES];

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards healings */
static uint32_t checked; /* guard: lock. Bit i: serial i was queried */
static struct mount mount;

static _Atomic uint32_t slow_node;

/* A check of this serial waits until the test changes the value. */
static _Atomic uint64_t gated_serial;
static _Atomic uint64_t waiting_serial;

/* NOLINTBEGIN: the linker chooses this name */
bool __wrap_path_watch_is_slow(struct rpc_client *rpc,
                               uint32_t node,
                               bool lags);
bool __wrap_path_watch_is_slow(struct rpc_client *rpc, uint32_t node, bool lags)
{
    (void)rpc;
    (void)lags;
    return node == slow_node;
}
/* NOLINTEND */

static uint64_t serial_of(const Gabion__StoredObject *object)
{
    struct object_id id;

    ck_assert_uint_eq(object->id.len, OBJECT_ID_SIZE);
    object_id_decode(object->id.data, &id);
    ck_assert_uint_eq(object->size, 65536);
    ck_assert_uint_eq(object->k, K);
    ck_assert_uint_lt(id.serial, OBJECTS_MAX);
    return id.serial;
}

static void wait_at_gate(uint64_t serial)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    while (serial == gated_serial && look_again(deadline_ms)) {
        waiting_serial = serial;
    }
}

static void check_objects(struct rpc_request *rpc, void *context)
{
    const Gabion__CheckObjectsRequest *request =
        (const Gabion__CheckObjectsRequest *)rpc_request_message(rpc);
    struct healing *healing = context;
    Gabion__CheckObjectsReply reply;
    uint32_t held[OBJECTS_MAX + 1] = { 0 };

    for (size_t i = 0; i < request->n_object; i++) {
        wait_at_gate(serial_of(request->object[i]));
    }
    gabion__check_objects_reply__init(&reply);
    (void)pthread_mutex_lock(&lock);
    if (request->layout != cluster_map_layout(fixture.map) ||
        healing->n_behind > 0) {
        reply.error = EAGAIN;
        healing->n_behind -= healing->n_behind > 0;
    } else if (healing->hides) {
        reply.error = EIO;
    } else {
        for (size_t i = 0; i < request->n_object; i++) {
            held[i] = healing->held[serial_of(request->object[i])];
            checked |= 1u << serial_of(request->object[i]);
        }
        reply.held = held;
        reply.n_held = request->n_object + healing->lies;
    }
    (void)pthread_mutex_unlock(&lock);
    rpc_reply(rpc, &reply.base, NULL, 0, 0);
}

static void restore_blocks(struct rpc_request *rpc, void *context)
{
    const Gabion__RestoreBlocksRequest *request =
        (const Gabion__RestoreBlocksRequest *)rpc_request_message(rpc);
    struct healing *healing = context;
    Gabion__RestoreBlocksReply reply;
    int32_t results[OBJECTS_MAX + 1] = { 0 };

    gabion__restore_blocks_reply__init(&reply);
    (void)pthread_mutex_lock(&lock);
    ck_assert_uint_eq(request->layout, cluster_map_layout(fixture.map));
    if (healing->n_busy > 0) {
        reply.error = EBUSY;
        healing->n_busy--;
    } else {
        for (size_t i = 0; i < request->n_block; i++) {
            const Gabion__RestoredBlock *block = request->block[i];

            results[i] = healing->fails ? EIO : 0;
            healing->source = block->source;
            healing->n_restored++;
            if (!healing->fails) {
                healing->held[serial_of(block->object)] |= 1u << block->index;
            }
        }
        healing->n_requests++;
        reply.result = results;
        reply.n_result = request->n_block;
        reply.bytes = 32768 * request->n_block;
    }
    (void)pthread_mutex_unlock(&lock);
    rpc_reply(rpc, &reply.base, NULL, 0, 0);
}

static void node_stats(struct rpc_request *rpc, void *context)
{
    struct healing *healing = context;
    Gabion__NodeStatsReply reply;

    wait_at_gate(POLLS);
    gabion__node_stats_reply__init(&reply);
    (void)pthread_mutex_lock(&lock);
    reply.node = (uint32_t)(healing - healings) + 1;
    healing->n_polls++;
    reply.instance = healing->instance;
    reply.previous_instance = healing->previous;
    reply.last_instance = healing->last;
    reply.intact_end = healing->intact_end;
    reply.log_end = healing->log_end;
    (void)pthread_mutex_unlock(&lock);
    rpc_reply(rpc, &reply.base, NULL, 0, 0);
}

static void setup(void)
{
    memset(healings, 0, sizeof healings);
    slow_node = 0;
    fixture_setup();
    for (size_t i = 0; i < FIXTURE_NODES; i++) {
        struct fake_node *fake = &fixture.fakes[i];

        fake_stop(fake);
        fake->methods[fake->n_methods++] =
            (struct rpc_binding){ &rpc_block_check_objects, check_objects,
                                  &healings[i] };
        fake->methods[fake->n_methods++] =
            (struct rpc_binding){ &rpc_block_restore_blocks, restore_blocks,
                                  &healings[i] };
        fake->methods[fake->n_methods++] =
            (struct rpc_binding){ &rpc_block_node_stats, node_stats,
                                  &healings[i] };
        fake_start(fake);
    }
    mount = mount_open();
}

static uint32_t home(uint64_t serial, unsigned index)
{
    struct object_id id = { mount.session, serial };

    return placement_nodes(fixture.map->placement, &id)[index];
}

static struct healing *healing_of(uint64_t serial, unsigned index)
{
    return &healings[home(serial, index) - 1];
}

/* The homes have the blocks of this mask. */
static void give(uint64_t serial, uint32_t blocks)
{
    (void)pthread_mutex_lock(&lock);
    for (unsigned i = 0; i < N; i++) {
        healing_of(serial, i)->held[serial] |= blocks & 1u << i;
    }
    (void)pthread_mutex_unlock(&lock);
}

static void write_object(uint64_t serial, uint32_t blocks)
{
    struct object_id id = { mount.session, serial };
    char name[8] = { (char)('a' + serial) };

    give(serial, blocks);
    mount_write(&mount, mount_create(&mount, name), &id);
}

static unsigned n_restored(void)
{
    unsigned n = 0;

    (void)pthread_mutex_lock(&lock);
    for (size_t i = 0; i < FIXTURE_NODES; i++) {
        n += healings[i].n_restored;
    }
    (void)pthread_mutex_unlock(&lock);
    return n;
}

/* Wait until so many objects are in repair. */
static void wait_for(uint64_t n)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    while (fixture_stats().n_repair != n) {
        ck_assert(look_again(deadline_ms));
    }
}

START_TEST(what_is_complete_is_settled)
{
    write_object(1, 7);
    write_object(2, 7);
    wait_for(0);
    ck_assert_uint_eq(n_restored(), 0);
    ck_assert_uint_eq(fixture_stats().layout, cluster_map_layout(fixture.map));
}
END_TEST

START_TEST(what_is_missing_is_restored_at_its_home)
{
    for (uint64_t i = 1; i <= 6; i++) {
        write_object(i, 7 & ~(1u << i % N));
    }
    wait_for(0);
    ck_assert_uint_eq(n_restored(), 6);
    for (uint64_t i = 1; i <= 6; i++) {
        ck_assert_uint_eq(healing_of(i, (unsigned)(i % N))->held[i],
                          1u << i % N);
    }
}
END_TEST

START_TEST(a_slow_node_restores_only_when_the_others_are_idle)
{
    int64_t begin_ms = clock_mono_ms();

    slow_node = home(2, 0);
    write_object(1, home(1, 0) == slow_node ? 5 : 6);
    wait_for(0);
    write_object(2, 6);
    wait_for(0);
    ck_assert_uint_eq(n_restored(), 2);
    ck_assert_int_ge(clock_mono_ms() - begin_ms, 5000);
}
END_TEST

START_TEST(whoever_has_the_block_is_its_source)
{
    healing_of(1, 0)->held[1] = 4; /* a home of another block */
    write_object(1, 3);
    wait_for(0);
    ck_assert_uint_eq(healing_of(1, 2)->source, home(1, 0));
}
END_TEST

START_TEST(blocks_are_fetched_from_a_node_that_has_left_the_list)
{
    uint32_t unlisted = 1 + 2 + 3 + 4 - home(1, 0) - home(1, 1) - home(1, 2);

    healings[unlisted - 1].held[1] = 3;
    write_object(1, 0);
    wait_for(0);
    ck_assert_uint_eq(healing_of(1, 0)->source, unlisted);
    ck_assert_uint_eq(n_restored(), N);
}
END_TEST

START_TEST(busy_nodes_and_old_maps_are_waited_for)
{
    healing_of(1, 1)->n_busy = 2;
    healing_of(1, 0)->n_behind = 2;
    write_object(1, 5);
    wait_for(0);
    ck_assert_uint_eq(n_restored(), 1);
}
END_TEST

START_TEST(a_node_that_is_down_holds_up_only_its_own_objects)
{
    struct fake_node *down = &fixture.fakes[home(1, 2) - 1];
    uint64_t other = 2;

    while (home(other, 0) == home(1, 2) || home(other, 1) == home(1, 2) ||
           home(other, 2) == home(1, 2)) {
        other++;
    }
    fake_stop(down);
    write_object(1, 3);
    write_object(other, 3);
    wait_for(1);
    ck_assert_uint_eq(healing_of(other, 2)->held[other], 4);
    fake_start(down);
    wait_for(0);
    ck_assert_uint_eq(healing_of(1, 2)->held[1], 4);
}
END_TEST

START_TEST(what_cannot_be_restored_is_told)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    write_object(1, 1);
    while (fixture_stats().margin != -1) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert_uint_eq(fixture_stats().n_endangered, 1);
    ck_assert_uint_eq(n_restored(), 0);
    give(1, 2); /* a node has found it again */
    wait_for(0);
}
END_TEST

START_TEST(a_node_with_two_blocks_counts_once_in_the_margin)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    healing_of(1, 0)->held[1] = 4;
    healing_of(1, 2)->fails = true;
    write_object(1, 3);
    while (fixture_stats().n_endangered != 1) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert_int_eq(fixture_stats().margin, 0);
}
END_TEST

/* Each batch of the healer ends only after another object has been written. */
START_TEST(a_round_does_not_follow_a_writer)
{
    int64_t deadline_ms = clock_mono_ms() + INT64_C(2) * SOON_MS;

    write_object(1, 1);
    while (fixture_stats().margin != -1) {
        ck_assert(look_again(deadline_ms));
    }
    waiting_serial = 0;
    gated_serial = 2;
    write_object(2, 7);
    for (uint64_t serial = 2; n_restored() == 0; serial++) {
        ck_assert_uint_lt(serial, 12);
        while (waiting_serial != serial) {
            ck_assert(look_again(deadline_ms));
        }
        give(1, serial == 3 ? 2 : 0);
        write_object(serial + 1, 7);
        gated_serial = serial + 1;
    }
    gated_serial = 0;
    wait_for(0);
}
END_TEST

/* The home of block 0 loses it, and reports that. */
static void report_damage(uint64_t serial, bool is_marked)
{
    Gabion__JudgeObjectsRequest request = GABION__JUDGE_OBJECTS_REQUEST__INIT;
    Gabion__HeldObject object = GABION__HELD_OBJECT__INIT;
    Gabion__HeldObject *objects[] = { &object };
    Gabion__JudgeObjectsReply *reply;
    uint8_t id[OBJECT_ID_SIZE];

    (void)pthread_mutex_lock(&lock);
    healing_of(serial, 0)->held[serial] = 0;
    (void)pthread_mutex_unlock(&lock);
    object_id_encode(&(struct object_id){ mount.session, serial }, id);
    object.id = (ProtobufCBinaryData){ sizeof id, id };
    object.damaged = !is_marked;
    object.renews_mark = is_marked;
    request.cluster = FIXTURE_CLUSTER;
    request.object = objects;
    request.n_object = 1;
    reply = fixture_call(&rpc_meta_judge_objects, &request.base);
    ck_assert_int_eq(reply->error, 0);
    free_reply(reply);
}

static void set_busy(struct healing *healing, bool is_busy)
{
    (void)pthread_mutex_lock(&lock);
    healing->n_busy = is_busy ? UINT_MAX : 0;
    (void)pthread_mutex_unlock(&lock);
}

static void await_restored(unsigned n)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    while (n_restored() < n) {
        ck_assert(look_again(deadline_ms));
    }
}

/* Each might take a whole timeout, but here the restoring nodes succeed. */
START_TEST(objects_that_need_an_unresponsive_node_are_tried_singly)
{
    unsigned n = 0;

    fake_stop(&fixture.fakes[0]);
    for (uint64_t i = 1; i < OBJECTS_MAX; i++) {
        if (home(i, 0) == 1 || home(i, 1) == 1 || home(i, 2) == 1) {
            write_object(i, home(i, 0) == 1 ? 5 : 6);
            n++;
        }
    }
    ck_assert_uint_gt(n, FIXTURE_NODES);
    await_restored(n);
    for (size_t i = 0; i < FIXTURE_NODES; i++) {
        ck_assert_uint_eq(healings[i].n_requests, healings[i].n_restored);
    }
    fake_start(&fixture.fakes[0]);
}
END_TEST

/* Write object 1, whose block 1 is restored. Its batch then waits for the home
 * of block 2, which is busy. */
static void begin_long_batch(void)
{
    set_busy(healing_of(1, 2), true);
    (void)pthread_mutex_lock(&lock);
    healing_of(1, 0)->held[1] = 2;
    (void)pthread_mutex_unlock(&lock);
    write_object(1, 1);
    await_restored(1);
}

START_TEST(reported_damage_interrupts_a_batch)
{
    uint64_t other = 2;

    while (home(other, 0) == home(1, 2)) {
        other++;
    }
    write_object(other, 7);
    wait_for(0);
    begin_long_batch();
    report_damage(other, false);
    await_restored(2);
    wait_for(1);
    set_busy(healing_of(1, 2), false);
    wait_for(0);
    ck_assert_uint_eq(n_restored(), 3);
}
END_TEST

START_TEST(reported_damage_lowers_the_margin_during_a_batch)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;
    Gabion__ShardStatsReply stats;

    begin_long_batch();
    report_damage(1, true);
    for (stats = fixture_stats(); stats.assesses_damage;
         stats = fixture_stats()) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert_int_eq(stats.margin, -1);
}
END_TEST

/* For some rounds of the healer. */
static void check_in_repair(void)
{
    int64_t until_ms = clock_mono_ms() + 3000;

    while (look_again(until_ms)) {
        ck_assert_uint_eq(fixture_stats().n_repair, 1);
    }
}

START_TEST(a_node_that_cannot_restore_is_asked_again)
{
    healing_of(1, 2)->fails = true;
    write_object(1, 3);
    check_in_repair();
    (void)pthread_mutex_lock(&lock);
    healing_of(1, 2)->fails = false;
    (void)pthread_mutex_unlock(&lock);
    wait_for(0);
}
END_TEST

START_TEST(an_answer_of_a_wrong_length_counts_for_nothing)
{
    healing_of(1, 0)->lies = true;
    write_object(1, 7);
    check_in_repair();
    (void)pthread_mutex_lock(&lock);
    healing_of(1, 0)->lies = false;
    (void)pthread_mutex_unlock(&lock);
    wait_for(0);
}
END_TEST

/* Whether the shard reports the instance as verified, and with it how many
 * objects it has in repair. */
static bool is_verified(uint64_t instance, uint64_t *ret_n_repair)
{
    Gabion__ShardStatsRequest request = GABION__SHARD_STATS_REQUEST__INIT;
    Gabion__ShardStatsReply *reply;
    bool is_listed = false;

    request.cluster = FIXTURE_CLUSTER;
    reply = fixture_call(&rpc_meta_shard_stats, &request.base);
    for (size_t i = 0; i < reply->n_verified; i++) {
        is_listed = is_listed || reply->verified[i] == instance;
    }
    *ret_n_repair = reply->n_repair;
    free_reply(reply);
    return is_listed;
}

/* Returns how many objects are in repair at that moment. */
static uint64_t await_verified(uint64_t instance)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;
    uint64_t n_repair;

    while (!is_verified(instance, &n_repair)) {
        ck_assert(look_again(deadline_ms));
    }
    return n_repair;
}

/* The home of block 0 of object 1, a verified node, restarts as `next`. */
static void restart_home(struct healing next)
{
    healing_of(1, 0)->instance = 11;
    write_object(1, 7);
    wait_for(0);
    (void)await_verified(11);
    (void)pthread_mutex_lock(&lock);
    *healing_of(1, 0) = next;
    (void)pthread_mutex_unlock(&lock);
}

static void set_hiding(struct healing *healing, bool hides)
{
    LOCK_GUARD(&lock);
    healing->hides = hides;
}

/* The margin still includes the block that the node has reported. */
START_TEST(a_node_that_misses_an_assessment_counts_as_unverified)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;
    uint64_t n_repair;

    healing_of(1, 0)->instance = 11;
    healing_of(1, 1)->instance = 12;
    healing_of(1, 2)->fails = true;
    write_object(1, 3);
    (void)await_verified(11);
    (void)await_verified(12);
    await_restored(1);
    set_hiding(healing_of(1, 0), true);
    report_damage(1, true);
    while (fixture_stats().assesses_damage) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert(!is_verified(11, &n_repair));
    ck_assert(is_verified(12, &n_repair));

    set_hiding(healing_of(1, 0), false);
    ck_assert_uint_eq(await_verified(11), 1);
    ck_assert_int_eq(fixture_stats().margin, -1);
}
END_TEST

START_TEST(a_restarted_node_is_verified_only_with_its_losses_marked)
{
    restart_home((struct healing){ .instance = 12, .fails = true });
    ck_assert_uint_eq(await_verified(12), 1);
}
END_TEST

START_TEST(a_clean_restart_needs_no_complete_pass)
{
    restart_home(
        (struct healing){ .instance = 12, .previous = 11, .hides = true });
    ck_assert_uint_eq(await_verified(12), 0);
}
END_TEST

START_TEST(a_rolled_back_node_stays_unverified_until_it_reports_its_blocks)
{
    int64_t until_ms;
    uint64_t n_repair;

    restart_home(
        (struct healing){ .instance = 12, .previous = 10, .hides = true });
    until_ms = clock_mono_ms() + 5000;
    while (look_again(until_ms)) {
        ck_assert(!is_verified(12, &n_repair));
    }
    (void)pthread_mutex_lock(&lock);
    healing_of(1, 0)->hides = false;
    (void)pthread_mutex_unlock(&lock);
    (void)await_verified(12);
    wait_for(0);
    ck_assert_uint_eq(n_restored(), 1);
}
END_TEST

START_TEST(a_disk_is_no_longer_verified_once_another_has_replaced_it)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;
    uint64_t n_repair;

    healing_of(1, 1)->instance = 21;
    (void)await_verified(21);
    restart_home((struct healing){ .instance = 12, .hides = true });
    while (is_verified(11, &n_repair)) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert(is_verified(21, &n_repair));
}
END_TEST

/* Wait for the reply to a poll that begins after this call, and then let the
 * node's log grow. */
static void grow_log_after_poll(struct healing *healing, uint64_t log_end)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;
    bool is_polled = false;

    (void)pthread_mutex_lock(&lock);
    healing->n_polls = 0;
    (void)pthread_mutex_unlock(&lock);
    while (!is_polled) {
        ck_assert(look_again(deadline_ms));
        (void)pthread_mutex_lock(&lock);
        is_polled = healing->n_polls >= 3;
        healing->log_end = is_polled ? log_end : healing->log_end;
        (void)pthread_mutex_unlock(&lock);
    }
}

/* Object 1 is stored below place 100, and object 2 above it. */
static const struct {
    uint64_t last;
    uint64_t intact_end;
    uint32_t checked;
} crashes[] = {
    { 11, 100, 1u << 2 },
    { 11, 99, 1u << 1 | 1u << 2 },  /* rolled back */
    { 10, 100, 1u << 1 | 1u << 2 }, /* to an earlier instance */
};

START_TEST(a_crash_has_only_the_objects_checked_that_it_can_have_lost)
{
    struct healing *healing = healing_of(1, 0);

    (void)pthread_mutex_lock(&lock);
    healing->instance = 11;
    healing->log_end = 100;
    (void)pthread_mutex_unlock(&lock);
    write_object(1, 7);
    wait_for(0);
    (void)await_verified(11);
    grow_log_after_poll(healing, 200);
    write_object(2, 7);
    wait_for(0);
    (void)pthread_mutex_lock(&lock);
    checked = 0;
    healing->instance = 12;
    healing->last = crashes[_i].last;
    healing->intact_end = crashes[_i].intact_end;
    (void)pthread_mutex_unlock(&lock);
    (void)await_verified(12);
    (void)pthread_mutex_lock(&lock);
    ck_assert_uint_eq(checked, crashes[_i].checked);
    (void)pthread_mutex_unlock(&lock);
}
END_TEST

/* Refresh until node 1 is reported with `instance`. */
static void await_polled(struct instance_poll *poll, uint64_t instance)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    do {
        ck_assert(look_again(deadline_ms));
        ck_assert_int_eq(instance_poll_set_map(poll, fixture.map), 0);
        instance_poll_refresh(poll);
    } while (instance_poll_get(poll, 1).current != instance);
}

/* Restart node 1 as `instance`. Returns how often it was polled before. */
static unsigned set_instance(uint64_t instance)
{
    unsigned n_polls;

    (void)pthread_mutex_lock(&lock);
    n_polls = healings[0].n_polls;
    healings[0] = (struct healing){ .instance = instance };
    (void)pthread_mutex_unlock(&lock);
    return n_polls;
}

START_TEST(callers_share_one_poll_that_follows_the_node)
{
    struct instance_poll *poll;
    int64_t begin_ms = clock_mono_ms();
    unsigned n_polls;

    fixture_stop();
    (void)set_instance(11);
    ck_assert_int_eq(instance_poll_new(fixture.client, &poll), 0);
    for (unsigned shard = 0; shard < 16; shard++) {
        await_polled(poll, 11);
    }
    n_polls = set_instance(12);
    /* One more may be a late request of the fixture's own healer. */
    ck_assert_int_le(n_polls, 2 + (clock_mono_ms() - begin_ms) /
                                      INSTANCE_POLL_PERIOD_MS);
    await_polled(poll, 12);
    fake_stop(&fixture.fakes[0]);
    await_polled(poll, 0);
    instance_poll_free(poll);
    fixture_start();
}
END_TEST

/* The unanswered poll may prompt calls that examine the path. */
START_TEST(a_former_leader_leaves_no_poll_in_flight)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;
    const char *address = fixture.fakes[1].address;
    const struct rpc_channel *channel;
    struct rpc_peer *peer;

    ck_assert_int_eq(rpc_client_node(fixture.client, 2, address, &peer), 0);
    for (gated_serial = POLLS; waiting_serial != POLLS;) {
        ck_assert(look_again(deadline_ms));
    }
    metadata_close(fixture.metadata);
    gated_serial = waiting_serial = 0;
    LOCK_GUARD(&peer->links[RPC_CONTROL].lock);
    LIST_FOREACH (channel, &peer->links[RPC_CONTROL].channels, link) {
        const struct rpc_exchange *exchange;

        TAILQ_FOREACH (exchange, &channel->exchanges, link) {
            ck_assert_msg(strstr(exchange->method, "/gabion.Rpc/") != NULL,
                          "%s", exchange->method);
        }
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("meta_healer");
    TCase *tcase = tcase_create("meta_healer");

    tcase_add_checked_fixture(tcase, setup, fixture_teardown);
    tcase_set_timeout(tcase, 90);
    tcase_add_test(tcase, what_is_complete_is_settled);
    tcase_add_test(tcase, what_is_missing_is_restored_at_its_home);
    tcase_add_test(tcase, a_slow_node_restores_only_when_the_others_are_idle);
    tcase_add_test(tcase, whoever_has_the_block_is_its_source);
    tcase_add_test(tcase,
                   blocks_are_fetched_from_a_node_that_has_left_the_list);
    tcase_add_test(tcase, busy_nodes_and_old_maps_are_waited_for);
    tcase_add_test(tcase, a_node_that_is_down_holds_up_only_its_own_objects);
    tcase_add_test(tcase, what_cannot_be_restored_is_told);
    tcase_add_test(tcase, a_node_with_two_blocks_counts_once_in_the_margin);
    tcase_add_test(tcase,
                   objects_that_need_an_unresponsive_node_are_tried_singly);
    tcase_add_test(tcase, a_node_that_cannot_restore_is_asked_again);
    tcase_add_test(tcase, an_answer_of_a_wrong_length_counts_for_nothing);
    tcase_add_test(tcase,
                   a_restarted_node_is_verified_only_with_its_losses_marked);
    tcase_add_test(tcase, a_clean_restart_needs_no_complete_pass);
    tcase_add_test(
        tcase, a_rolled_back_node_stays_unverified_until_it_reports_its_blocks);
    tcase_add_loop_test(
        tcase, a_crash_has_only_the_objects_checked_that_it_can_have_lost, 0,
        sizeof crashes / sizeof *crashes);
    tcase_add_test(tcase, callers_share_one_poll_that_follows_the_node);
    tcase_add_test(tcase, a_former_leader_leaves_no_poll_in_flight);
    tcase_add_test(tcase, a_round_does_not_follow_a_writer);
    tcase_add_test(tcase,
                   a_disk_is_no_longer_verified_once_another_has_replaced_it);
    tcase_add_test(tcase, reported_damage_interrupts_a_batch);
    tcase_add_test(tcase, reported_damage_lowers_the_margin_during_a_batch);
    tcase_add_test(tcase,
                   a_node_that_misses_an_assessment_counts_as_unverified);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
