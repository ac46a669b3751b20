/* What a node does for its own disk: the scrubber finds rot, the inventory
 * deletes what the shards do not want, and nothing else. The shards are a fake
 * that answers by the serials of the objects. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "common/rpc/rpc_server.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/block/segment/segment.h"
#include "storaged/scrub/inventory.h"
#include "storaged/scrub/scrubber.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

#define SIZE   50000u
#define SERIAL 64u /* highest of an object, and one more */

/* The shards. */
static struct {
    struct rpc_server *server;
    struct rpc_binding method;
    pthread_mutex_t lock;
    uint32_t verdicts[SERIAL]; /* by serial; 0: unknown, refused when old */
    uint64_t layout;           /* 0: that of the map */
    unsigned n_asked[SERIAL];
    unsigned n_damaged[SERIAL]; /* reported */
    unsigned n_renewed[SERIAL];
    int32_t error;
} shards;

static struct cluster_map *map; /* atomic */
static struct rpc_client *rpc;
static struct cluster_view view;
static struct block_store *store;

static void object_query(struct rpc_request *request, void *context)
{
    const Gabion__JudgeObjectsRequest *message =
        (const Gabion__JudgeObjectsRequest *)rpc_request_message(request);
    uint32_t verdicts[1024];
    Gabion__JudgeObjectsReply reply;

    (void)context;
    gabion__judge_objects_reply__init(&reply);
    (void)pthread_mutex_lock(&shards.lock);
    for (size_t i = 0; i < message->n_object; i++) {
        struct object_id id;

        object_id_decode(message->object[i]->id.data, &id);
        verdicts[i] = shards.verdicts[id.serial] != 0
                          ? shards.verdicts[id.serial]
                      : message->object[i]->is_old ? OBJECT_REFUSED
                                                   : OBJECT_UNKNOWN;
        shards.n_asked[id.serial]++;
        shards.n_damaged[id.serial] += message->object[i]->damaged;
        shards.n_renewed[id.serial] += message->object[i]->renews_mark;
    }
    reply.error = shards.error;
    reply.n_verdict = message->n_object;
    reply.verdict = verdicts;
    reply.layout = shards.layout != 0 ? shards.layout : map->layout;
    (void)pthread_mutex_unlock(&shards.lock);
    rpc_reply(request, &reply.base, NULL, 0, 0);
}

static unsigned count(const unsigned *counts, uint64_t serial)
{
    unsigned n;

    (void)pthread_mutex_lock(&shards.lock);
    n = counts[serial];
    (void)pthread_mutex_unlock(&shards.lock);
    return n;
}

static struct cluster_map *newest(void *context)
{
    (void)context;
    return cluster_map_ref(__atomic_load_n(&map, __ATOMIC_ACQUIRE));
}

/* Two nodes, each block on both; the first is this one, and has the shard. */
static struct cluster_map *make_map(unsigned orphan_after,
                                    unsigned scrub_period)
{
    struct cluster_map *made;
    struct errmsg msg = { "" };
    char path[96];
    FILE *file;

    (void)snprintf(path, sizeof path, "%s/cluster.conf", fixture_dir);
    file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    (void)fprintf(
        file,
        "[cluster]\nid = 0123456789abcdef\npolicy = copies:2\nshards = 1\n"
        "replicas = 1\norphan_after = %u\nscrub_period = %u\n"
        "[node 1]\naddress = 127.0.0.1:%d\n"
        "[node 2]\naddress = 127.0.0.1:1\n",
        orphan_after, scrub_period, rpc_server_port(shards.server));
    (void)fclose(file);
    ck_assert_msg(cluster_map_load(path, &made, &msg) == 0, "%s", msg.text);
    ck_assert_uint_eq(made->shards[0].replicas[0], 1);
    return made;
}

static void setup(void)
{
    struct errmsg msg = { "" };

    fixture_setup();
    memset(&shards, 0, sizeof shards);
    (void)pthread_mutex_init(&shards.lock, NULL);
    shards.method =
        (struct rpc_binding){ &rpc_meta_judge_objects, object_query, NULL };
    ck_assert_int_eq(
        rpc_server_new(&(struct rpc_guard){ .listen = "127.0.0.1:0" },
                       &shards.method, 1, 1, &shards.server, &msg),
        0);
    ck_assert_int_eq(rpc_server_start(shards.server), 0);
    ck_assert_int_eq(rpc_client_new(false, &rpc), 0);
    map = make_map(1, 0);
    view.map = newest;
    store = fixture_open();
}

static void teardown(void)
{
    block_store_close(store);
    rpc_client_free(rpc);
    rpc_server_stop(shards.server, 0);
    rpc_server_free(shards.server);
    cluster_map_unref(map);
    fixture_teardown();
}

static bool is_there(const struct block_key *key)
{
    return fixture_check(store, key, 0, SIZE) == 0;
}

static struct block_key put(uint64_t serial, uint32_t index)
{
    struct block_key key = fixture_key(serial, 0, index);

    ck_assert_int_eq(fixture_put(store, &key, 0, SIZE), 0);
    return key;
}

#define WAIT_UNTIL(condition)                                       \
    for (int64_t end_ms = clock_mono_ms() + 30000; !(condition);) { \
        ck_assert_msg(clock_mono_ms() < end_ms, #condition);        \
        (void)usleep(10000);                                        \
    }

/* ----------------------------------------------------------------- inventory
 */

static struct inventory *start_inventory(void)
{
    const struct inventory_config config = { store, rpc, 1, &view };
    struct inventory *inventory;

    ck_assert_int_eq(inventory_new(&config, &inventory), 0);
    ck_assert_int_eq(inventory_start(inventory), 0);
    return inventory;
}

static void end_inventory(struct inventory *inventory)
{
    inventory_stop(inventory);
    inventory_free(inventory);
}

START_TEST(orphans_go_when_they_are_old_and_nothing_else)
{
    struct inventory_stats stats;
    struct inventory *inventory;
    struct block_key keys[6];
    int64_t start_ms = clock_mono_ms();

    shards.verdicts[1] = OBJECT_MISPLACED;
    shards.verdicts[2] = OBJECT_GARBAGE;
    shards.verdicts[3] = OBJECT_UNKNOWN;
    for (uint32_t i = 0; i < 6; i++) {
        keys[i] = put(i + 1, i % 2);
    }
    inventory = start_inventory();
    WAIT_UNTIL(!is_there(&keys[3]) && !is_there(&keys[4]) &&
               !is_there(&keys[5]));
    ck_assert_int_ge(clock_mono_ms() - start_ms, 1000);
    WAIT_UNTIL(count(shards.n_asked, 1) >= 3); /* in doubt: asked again */
    for (uint32_t i = 0; i < 3; i++) {
        ck_assert(is_there(&keys[i]));
    }
    inventory_get_stats(inventory, &stats);
    ck_assert_uint_eq(stats.n_orphans, 3);
    end_inventory(inventory);
}
END_TEST

/* Of two copies one is at home here, the other one on node 2. */
START_TEST(surplus_copies_go_when_all_is_settled)
{
    struct block_key home = put(1, 0);
    struct block_key surplus = put(1, 1);
    struct inventory *inventory;

    if (placement_nodes(map->placement, &home.object)[0] != 1) {
        struct block_key swapped = home;

        home = surplus;
        surplus = swapped;
    }
    shards.verdicts[1] = OBJECT_HEALTHY;
    shards.layout = _i == 0 ? 0 : 4711; /* the shard is at another layout */
    inventory = start_inventory();
    if (_i == 0) {
        WAIT_UNTIL(!is_there(&surplus));
    } else {
        WAIT_UNTIL(count(shards.n_asked, 1) >= 3);
        ck_assert(is_there(&surplus));
    }
    ck_assert(is_there(&home));
    end_inventory(inventory);
}
END_TEST

START_TEST(settled_blocks_are_asked_about_once)
{
    struct inventory *inventory;
    struct block_key first = put(1, 0);
    struct block_key last;

    if (placement_nodes(map->placement, &first.object)[0] != 1) {
        first = put(1, 1);
    }
    shards.verdicts[1] = OBJECT_HEALTHY;
    inventory = start_inventory();
    WAIT_UNTIL(count(shards.n_asked, 1) == 1);
    last = put(2, 0);
    WAIT_UNTIL(!is_there(&last));
    ck_assert_uint_eq(count(shards.n_asked, 1), 1);
    ck_assert(is_there(&first));
    end_inventory(inventory);
}
END_TEST

/* -------------------------------------------------------------------- damage
 */

/* Write noise over the middle of a block. */
static void harm(const struct block_key *key)
{
    struct block_info block = { .place = 0 };
    char noise[100];
    char path[128];
    size_t n = 1;
    int fd;

    do {
        ck_assert_int_eq(
            block_store_walk(store, block.place, false, 1, &block, &n), 0);
        ck_assert_uint_eq(n, 1);
    } while (block_key_compare(&block.key, key) != 0);
    memset(noise, 'x', sizeof noise);
    ck_assert(fixture_segment((unsigned)place_segment(block.place) - 1, path));
    fd = open(path, O_WRONLY);
    ck_assert_int_eq(pwrite(fd, noise, sizeof noise,
                            (off_t)place_offset(block.place) + SIZE / 2),
                     sizeof noise);
    (void)close(fd);
}

static int n_found;                   /* atomic */
static struct block_info first_found; /* when n_found is not 0 */

static void found(void *context)
{
    size_t n;

    (void)context;
    if (n_found == 0) {
        ck_assert_int_eq(block_store_walk(store, 0, true, 1, &first_found, &n),
                         0);
        ck_assert_uint_eq(n, 1);
    }
    (void)__atomic_add_fetch(&n_found, 1, __ATOMIC_RELEASE);
}

static struct scrubber *start_scrubber(void)
{
    const struct scrubber_config config = { store, &view, found, NULL, NULL };
    struct scrubber *scrubber;

    n_found = 0;
    ck_assert_int_eq(scrubber_new(&config, &scrubber), 0);
    ck_assert_int_eq(scrubber_start(scrubber), 0);
    return scrubber;
}

static struct scrub_state state_of(struct scrubber *scrubber)
{
    struct scrub_state state;

    scrubber_get_state(scrubber, &state);
    return state;
}

START_TEST(rot_is_found_reported_and_kept_until_it_is_mended)
{
    struct scrubber *scrubber;
    struct inventory *inventory;
    struct block_key keys[40];
    struct block_info list[4];
    size_t n;

    for (uint32_t i = 0; i < 40; i++) {
        struct object_id object = fixture_key(i + 1, 0, 0).object;

        /* The copy that is assigned to this node. */
        keys[i] = put(i + 1, placement_nodes(map->placement, &object)[0] != 1);
        shards.verdicts[i + 1] = OBJECT_HEALTHY;
    }
    harm(&keys[7]);
    harm(&keys[39]);
    scrubber = start_scrubber();
    ck_assert(!state_of(scrubber).is_running); /* scrub_period is 0 */
    scrubber_request_pass(scrubber);
    WAIT_UNTIL(!state_of(scrubber).is_running);
    ck_assert_uint_eq(state_of(scrubber).n_found, 2);
    ck_assert_uint_eq(state_of(scrubber).done, 40 * SIZE);
    ck_assert_int_eq(n_found, 2);
    ck_assert_int_eq(block_store_walk(store, 0, true, 4, list, &n), 0);
    ck_assert_uint_eq(n, 2);

    inventory = start_inventory();
    WAIT_UNTIL(count(shards.n_damaged, 8) > 0 &&
               count(shards.n_damaged, 40) > 0);
    ck_assert_uint_eq(count(shards.n_damaged, 1), 0);
    end_inventory(inventory);
    (void)put(8, keys[7].index);
    (void)put(40, keys[39].index);
    scrubber_request_pass(scrubber);
    WAIT_UNTIL(!state_of(scrubber).is_running);
    ck_assert_uint_eq(state_of(scrubber).n_found, 0);
    scrubber_stop(scrubber);
    scrubber_free(scrubber);
}
END_TEST

/* The first blocks are checked at once, the others have a million seconds. What
 * has been checked is not checked again after a restart. */
START_TEST(pass_is_spread_and_goes_on_after_a_restart)
{
    struct cluster_map *slow = make_map(1, 1000000);
    struct cluster_map *fast = make_map(1, 1);
    struct cluster_map *first = map;
    struct scrubber *scrubber;
    struct block_key keys[80];
    uint64_t done;

    for (uint32_t i = 0; i < 80; i++) {
        keys[i] = fixture_key(1, i, 0);
        ck_assert_int_eq(fixture_put(store, &keys[i], 0, SIZE), 0);
    }
    map = slow;
    scrubber = start_scrubber();
    WAIT_UNTIL(state_of(scrubber).done > 0);
    scrubber_stop(scrubber);
    done = state_of(scrubber).done;
    ck_assert_uint_lt(done, 40 * SIZE);
    scrubber_free(scrubber);

    harm(&keys[0]);
    harm(&keys[79]);
    block_store_close(store);
    store = fixture_open();
    (void)sleep(2); /* longer than the period */
    map = fast;
    scrubber = start_scrubber();
    /* The next pass, which is due, too, finds the other one. */
    WAIT_UNTIL(__atomic_load_n(&n_found, __ATOMIC_ACQUIRE) > 0);
    ck_assert_uint_eq(first_found.key.stripe, 79);
    scrubber_stop(scrubber);
    scrubber_free(scrubber);
    map = first;
    cluster_map_unref(slow);
    cluster_map_unref(fast);
}
END_TEST

static void harm_and_report(const struct block_key *key)
{
    harm(key);
    ck_assert_int_eq(block_store_verify(store, key), -EBADMSG);
}

static uint64_t n_unreported(struct inventory *inventory)
{
    struct inventory_stats stats;

    inventory_get_stats(inventory, &stats);
    return stats.n_unreported;
}

START_TEST(damage_of_a_marked_object_is_reported_once_when_the_shard_replies)
{
    struct block_key key = put(1, 0);
    struct inventory *inventory;
    unsigned n_asked;

    shards.verdicts[1] = OBJECT_MISPLACED;
    shards.error = EINVAL;
    harm_and_report(&key);
    inventory = start_inventory();
    WAIT_UNTIL(count(shards.n_asked, 1) >= 2);
    ck_assert_uint_ge(n_unreported(inventory), 1);
    (void)pthread_mutex_lock(&shards.lock);
    shards.error = 0;
    (void)pthread_mutex_unlock(&shards.lock);
    WAIT_UNTIL(n_unreported(inventory) == 0);
    n_asked = count(shards.n_asked, 1);
    WAIT_UNTIL(count(shards.n_asked, 1) >= n_asked + 4);
    ck_assert_uint_eq(count(shards.n_renewed, 1), 1);
    ck_assert_uint_eq(count(shards.n_damaged, 1), 0);
    end_inventory(inventory);
}
END_TEST

START_TEST(false_and_repeated_reports_are_not_counted)
{
    struct block_key key = put(1, 0);

    ck_assert_int_eq(block_store_verify(store, &key), 0);
    ck_assert_uint_eq(block_store_n_marked(store), 0);
    harm_and_report(&key);
    harm_and_report(&key);
    ck_assert_uint_eq(block_store_n_marked(store), 1);
}
END_TEST

START_TEST(a_disk_whose_errors_accumulate_is_scrubbed_and_stays_failing)
{
    struct disk_errors errors;
    struct scrubber *scrubber;
    struct block_key keys[40];

    cluster_map_unref(map);
    map = make_map(1, 1000000);
    for (uint32_t i = 0; i < 40; i++) {
        keys[i] = put(i + 1, 0);
    }
    scrubber = start_scrubber();
    WAIT_UNTIL(state_of(scrubber).done > 0);
    harm(&keys[0]);
    harm(&keys[39]);
    for (uint32_t i = 0; i < DISK_ERRORS_TO_SCRUB; i++) {
        WAIT_UNTIL(state_of(scrubber).errors.n_total == i);
        ck_assert(!state_of(scrubber).is_manual);
        harm_and_report(&keys[20 + i]);
        scrubber_wake(scrubber);
    }
    WAIT_UNTIL(state_of(scrubber).finished_s != 0);
    scrubber_stop(scrubber);
    scrubber_free(scrubber);

    block_store_close(store);
    store = fixture_open();
    ck_assert_int_eq(disk_errors_load(store, &errors), 0);
    ck_assert_uint_eq(errors.n_unscrubbed, 0);
    ck_assert(disk_errors_is_failing(&errors));
    ck_assert(
        disk_errors_update(&errors, 0, errors.last_s + DISK_ERRORS_QUIET_S));
    ck_assert(!disk_errors_is_failing(&errors));
    ck_assert_uint_eq(errors.n_total, DISK_ERRORS_TO_SCRUB + 2);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("scrub");
    TCase *tcase = tcase_create("scrub");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 100);
    tcase_add_test(tcase, orphans_go_when_they_are_old_and_nothing_else);
    tcase_add_loop_test(tcase, surplus_copies_go_when_all_is_settled, 0, 2);
    tcase_add_test(tcase, settled_blocks_are_asked_about_once);
    tcase_add_test(tcase, rot_is_found_reported_and_kept_until_it_is_mended);
    tcase_add_test(tcase, pass_is_spread_and_goes_on_after_a_restart);
    tcase_add_test(
        tcase,
        damage_of_a_marked_object_is_reported_once_when_the_shard_replies);
    tcase_add_test(tcase, false_and_repeated_reports_are_not_counted);
    tcase_add_test(
        tcase, a_disk_whose_errors_accumulate_is_scrubbed_and_stays_failing);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
