/* Slots move without a command, on real nodes with small limits. */
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/routes.h"
#include "cluster/map/cluster_slots.h"
#include "common/feature.h"
#include "storaged/membership/slot_relief.h"
#include "storaged/meta/planner/planner_internal.h"
#include "storaged/meta/service/meta_space.h"
#include "storaged/meta/session/sessions.h"
#include "tests/lib/whole_clients.h"
#include "tests/run_suite.h"

#define WRAP(name) typeof(name) __real_##name, __wrap_##name

#define NEVER   1000000000u
#define N_STEPS 60u /* of the three nodes together; a move needs about 12 */
#define N_NOTES 20u /* of the mounts, in at least three samples */

static atomic_uint excess_inodes = NEVER;
static atomic_uint excess_requests = NEVER;
static atomic_uint n_samples = 2;
static atomic_uint n_steps;
static atomic_uint n_old_notes;
static atomic_bool is_nearly_full;
static _Atomic enum {
    CURRENT,
    RELEASE_04,
    RELEASE_01
} mounts_release;

WRAP(slot_relief_limits);
WRAP(sessions_get_note);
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

/* Make each mount look as if it had sent a heartbeat of `mounts_release`. */
int __wrap_sessions_get_note(struct sessions *sessions,
                             uint64_t session,
                             struct sessions_note *ret_note)
{
    Gabion__MountReport report;
    Gabion__MountInfo info;
    char address[] = "127.0.0.1:1";
    int rc = __real_sessions_get_note(sessions, session, ret_note);

    if (rc != 0) {
        return rc;
    }
    n_old_notes += mounts_release != CURRENT;
    gabion__mount_report__init(&report);
    gabion__mount_info__init(&info);
    report.feature_level = mounts_release == CURRENT ? FEATURE_LEVEL_MAX : 0;
    info.report = mounts_release != RELEASE_01 ? &report : NULL;
    info.address = address;
    free(ret_note->bytes);
    ret_note->bytes = malloc(gabion__mount_info__get_packed_size(&info));
    if (ret_note->bytes == NULL) {
        return -ENOMEM;
    }
    ret_note->size = gabion__mount_info__pack(&info, ret_note->bytes);
    return 0;
}

static void administer(Gabion__AdministerRequest request)
{
    Gabion__AdministerReply *reply;

    OK(call_administer(
        TO_LEADER(world.rpc, world.map, .timeout_ms = NODE_WORLD_PATIENCE_MS),
        &request, &reply));
    protobuf_c_message_free_unpacked(&reply->base, NULL);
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

static bool get_manual(void)
{
    struct cluster_map *map = node_world_get_map(&world);
    bool is_manual = map->manual_shards;

    cluster_map_unref(map);
    return is_manual;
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

    /* A mount of release 0.4.0 prevents moves, and may return. */
    excess_requests = NEVER;
    move_back(true);
    await_rest(false);
    mounts_release = RELEASE_04;
    excess_inodes = 4;
    expect_no_move();
    for (since_ms = 0; n_old_notes < N_NOTES;) {
        keep_waiting(&since_ms); /* the leader's steps may be the slowest */
    }
    mounts_release = CURRENT;
    expect_no_move();
    ck_assert(!get_manual());

    /* One of release 0.1 is remembered in the map. */
    mounts_release = RELEASE_01;
    for (since_ms = 0; !get_manual();) {
        keep_waiting(&since_ms);
    }
}
END_TEST

/* cluster_view.map */
static struct cluster_map *given_map(void *context)
{
    return cluster_map_ref(context);
}

/* On the leader, and on a follower that may become it. */
START_TEST(older_mounts_are_expected_back_after_an_upgrade)
{
    struct cluster_map *map = node_world_get_map(&world);
    struct cluster_view view = { .map = given_map, .context = map };
    struct shard_jobs host = { .view = &view };
    struct planner *planner = calloc(1, sizeof *planner);

    ck_assert_ptr_nonnull(planner);
    planner->job.host = &host;
    (void)balancer_job.follow(planner);
    ck_assert_int_eq(planner->balancer.legacy_until_ms, 0);
    map->feature_level = FEATURE_LEVEL_BALANCER - 1;
    (void)(_i == 0 ? balancer_job.lead : balancer_job.follow)(planner);
    ck_assert_int_gt(planner->balancer.legacy_until_ms, 0);
    free(planner);
    cluster_map_unref(map);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("balancer");
    TCase *tcase = add_whole_case(suite);

    tcase_add_test(tcase,
                   a_lasting_overload_moves_slots_unless_something_forbids_it);
    tcase_add_loop_test(tcase, older_mounts_are_expected_back_after_an_upgrade,
                        0, 2);
    return run_suite(suite);
}
