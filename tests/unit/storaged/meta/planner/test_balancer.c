/* Slots move without a command, on real nodes with small limits. */
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/routes.h"
#include "cluster/map/cluster_slots.h"
#include "storaged/membership/slot_relief.h"
#include "storaged/meta/service/meta_space.h"
#include "tests/lib/whole_clients.h"
#include "tests/run_suite.h"

#define WRAP(name) typeof(name) __real_##name, __wrap_##name

constexpr unsigned NEVER = 1000000000;

/* Of the three nodes together; a move needs about 12. */
constexpr unsigned N_STEPS = 60;

static atomic_uint excess_inodes = NEVER;
static atomic_uint excess_requests = NEVER;
static atomic_uint n_samples = 2;
static atomic_uint n_steps;
static atomic_bool is_nearly_full;

WRAP(slot_relief_limits);
WRAP(meta_space_measure);

/* A node that is nearly full reports room for two inodes. */
int __wrap_meta_space_measure(struct meta_space *room,
                              struct space_usage *ret_usage,
                              uint64_t *ret_filesystem)
{
    int rc = __real_meta_space_measure(room, ret_usage, ret_filesystem);

    if (rc == 0 && is_nearly_full) {
        ret_usage->available = 4096;
    }
    return rc;
}

struct slot_relief_limits __wrap_slot_relief_limits(void)
{
    n_steps++;
    return (struct slot_relief_limits){
        { excess_inodes, excess_requests }, 50, n_samples, 0
    };
}

static void administer(Gabion__AdministerRequest request)
{
    Gabion__AdministerReply *reply;

    OK(call_administer(
        TO_LEADER(world.rpc, world.map, .timeout_ms = NODE_WORLD_PATIENCE_MS),
        &request, &reply));
    protobuf_c_message_free_unpacked(&reply->base, nullptr);
}

static void set_manual(bool is_manual)
{
    Gabion__SetSetting body = GABION__SET_SETTING__INIT;

    body.setting = GABION__SETTING__SETTING_MANUAL_SHARDS;
    body.value = is_manual;
    administer(ADMINISTER_REQUEST(.body_case =
                                      GABION__ADMINISTER_REQUEST__BODY_SETTING,
                                  .setting = &body));
}

/* Whether no slot is to move, and shard 1 begins where it first did or not. */
static bool rests(bool has_moved)
{
    struct cluster_map *map = node_world_get_map(&world);
    bool does = cluster_slots_count_pending(map) == 0 &&
                map->slot_shard[METADATA_SLOTS / 2 - 1] == has_moved;

    cluster_map_unref(map);
    return does;
}

static void await_rest(bool has_moved)
{
    for (int64_t since_ms = 0; !rests(has_moved);) {
        keep_waiting(&since_ms);
    }
}

static void move_back(bool is_automatic)
{
    Gabion__SetShards body = GABION__SET_SHARDS__INIT;
    uint8_t shards[METADATA_SLOTS] = { 0 };

    memset(&shards[METADATA_SLOTS / 2], 1, METADATA_SLOTS / 2);
    body.n_shards = 2;
    body.slot_shard = (ProtobufCBinaryData){ sizeof shards, shards };
    body.automatic = is_automatic;
    administer(
        ADMINISTER_REQUEST(.body_case = GABION__ADMINISTER_REQUEST__BODY_SHARDS,
                           .shards = &body));
}

static void expect_no_move(void)
{
    int64_t since_ms = 0;

    for (n_steps = 0; n_steps < N_STEPS; keep_waiting(&since_ms)) {
        ck_assert(rests(false));
    }
}

static uint64_t fill_slot(const char *name, unsigned slot)
{
    const struct fs_properties properties = noted("");
    struct fs_info made;

    OK(fs_whole_mkdir(one, at(name), &properties,
                      &(struct fs_placement){ .slot = slot }, &made));
    for (char file[] = "a"; file[0] < 'i'; file[0]++) {
        (void)put((struct fs_name){ made.ino, file }, slot, 10);
    }
    return made.ino;
}

static void list(uint64_t directory)
{
    const struct fs_list_query query = { .directory = directory, .limit = 99 };
    struct fs_listing listing;

    OK(fs_whole_list(two, &query, &listing));
    ck_assert_uint_eq(listing.n_entries, 8);
    fs_listing_clear(&listing);
}

START_TEST(a_lasting_overload_moves_slots_unless_something_forbids_it)
{
    uint64_t low = fill_slot("low", 100);
    uint64_t high = fill_slot("high", 400);
    int64_t since_ms = 0;

    n_samples = NEVER;
    excess_inodes = 4;
    expect_no_move();
    set_manual(true);
    n_samples = 2;
    expect_no_move();

    /* The target has no room. */
    is_nearly_full = true;
    set_manual(false);
    expect_no_move();

    /* A replica is down. */
    node_world_stop(&world, 3);
    is_nearly_full = false;
    expect_no_move();
    node_world_start(&world, 3);
    await_rest(true);
    expect_file((struct fs_name){ high, "a" }, 400, 10);

    /* An administrator's move stays. */
    move_back(false);
    await_rest(false);
    expect_no_move();

    /* Requests alone are an overload too. */
    excess_inodes = NEVER;
    excess_requests = 60;
    for (move_back(true); !rests(true); keep_waiting(&since_ms)) {
        for (unsigned i = 0; i < 20; i++) {
            list(i % 2 == 0 ? low : high);
        }
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("balancer");
    TCase *tcase = add_whole_case(suite);

    tcase_add_test(tcase,
                   a_lasting_overload_moves_slots_unless_something_forbids_it);
    return run_suite(suite);
}
