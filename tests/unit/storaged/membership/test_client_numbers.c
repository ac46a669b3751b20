#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <check.h>

#include "cluster/map/cluster_reuse.h"
#include "cluster/meta/ino.h"
#include "common/feature.h"
#include "common/mix64.h"
#include "storaged/membership/client_change.h"
#include "storaged/membership/client_numbers.h"
#include "tests/lib/host_dirs.h"
#include "tests/run_suite.h"

static Gabion__ClusterMap *message;
static struct cluster_map *map;
static struct realm_set unused;
static uint64_t last_id;

static void set_up(void)
{
    make_hosts(1);
    map = make_map(7, 1, "copies:1");
    message = cluster_map_encode(map);
    message->feature_level = FEATURE_LEVEL_FLOOR;
    memset(&unused, 0xff, sizeof unused);
    last_id = 0;
}

static void tear_down(void)
{
    gabion__cluster_map__free_unpacked(message, nullptr);
    cluster_map_unref(map);
    remove_hosts();
}

/* Validate the message, and pass it through `map`. */
static void commit(void)
{
    struct errmsg msg = { "" };

    cluster_map_unref(map);
    ck_assert_msg(cluster_map_decode(message, &map, &msg) == 0, "%s", msg.text);
    gabion__cluster_map__free_unpacked(message, nullptr);
    message = cluster_map_encode(map);
}

static uint32_t change(uint64_t id, bool removes, Gabion__Confines *confines)
{
    Gabion__ChangeClientRequest request;
    char name[ROLE_NAME_SIZE];
    uint32_t number;

    gabion__change_client_request__init(&request);
    (void)snprintf(name, sizeof name, "c%" PRIu64, id);
    request.name = name;
    request.id =
        removes ? 0 : id | (confines != nullptr ? CLUSTER_CONFINED_BITS : 0);
    request.confines = confines;
    ck_assert_int_eq(
        client_change_apply(message, &request, nullptr, &number, nullptr), 0);
    return number;
}

/* Add a client in the realm `shared` or, with 0, in a new one. Returns its
 * number. */
static uint32_t add(uint32_t above, uint32_t shared)
{
    Gabion__Confines confines;
    char path[] = "/a";
    uint32_t number;

    gabion__confines__init(&confines);
    confines.path = path;
    confines.above = above;
    confines.root = shared != 0 ? ino_in_realm(9, shared) : 0;
    number = change(++last_id, false, &confines);
    confines.root = ino_in_realm(9, number);
    return shared != 0 ? number : change(last_id, false, &confines);
}

static void forget(uint64_t id)
{
    (void)change(id, true, nullptr);
    ck_assert_int_eq(client_numbers_free(message, &unused), 0);
}

static void use_numbers(uint32_t first, uint32_t last)
{
    for (uint32_t number = first; number <= last; number++) {
        ck_assert_uint_eq(add(0, 0), number);
        forget(last_id);
    }
}

START_TEST(a_reused_number_may_be_below_a_higher_one)
{
    use_numbers(1, MAP_CLIENTS_MAX - 1);
    ck_assert_uint_eq(add(0, 0), MAP_CLIENTS_MAX);
    ck_assert_uint_eq(add(MAP_CLIENTS_MAX, 0), 1);
    commit();
    commit();
    ck_assert(cluster_map_is_within(map, 1, MAP_CLIENTS_MAX));
    ck_assert(!cluster_map_is_within(map, MAP_CLIENTS_MAX, 1));
    ck_assert_uint_eq(cluster_reuse_generation(map, 1), 1);
    ck_assert_uint_eq(cluster_reuse_generation(map, MAP_CLIENTS_MAX), 0);
    message->client[0]->confines->above = 1; /* a cycle */
    ck_assert_int_eq(validate_cluster_map(message, nullptr), -EINVAL);
}
END_TEST

START_TEST(entries_stay_while_others_refer_to_them)
{
    (void)add(add(add(0, 0), 0), 0);
    (void)add(0, add(0, 0));
    for (uint64_t id = 1; id <= 4; id++) {
        (void)change(id, true, nullptr);
    }
    realm_set_remove(&unused, 3);
    ck_assert_int_eq(client_numbers_free(message, &unused), -EALREADY);
    forget(5);
    ck_assert_uint_eq(message->n_client, 3);
    ck_assert(!client_numbers_has(message, 4));
}
END_TEST

START_TEST(a_freed_realm_is_not_mirrored)
{
    Gabion__ChangeClientRequest request;
    uint32_t number;

    gabion__change_client_request__init(&request);
    request.realm = add(0, 0);
    request.is_mirrored = request.is_draining = true;
    ck_assert_int_eq(
        client_change_apply(message, &request, nullptr, &number, nullptr), 0);
    forget(1);
    ck_assert_uint_eq(message->n_mirrored + message->n_draining, 0);
}
END_TEST

START_TEST(a_removed_client_stays_refused)
{
    (void)change(++last_id, false, nullptr);
    (void)change(++last_id, false, nullptr);
    forget(1);
    commit();
    ck_assert(cluster_reuse_is_removed(map, 1));
    ck_assert(!cluster_reuse_is_removed(map, 3));
    use_numbers(1, MAP_CLIENTS_MAX);
    commit();
    ck_assert_uint_eq(map->n_forgotten, MAP_CLIENTS_MAX);
    ck_assert(cluster_reuse_is_removed(map, 1));
    ck_assert(!cluster_reuse_is_removed(map, 2));
}
END_TEST

START_TEST(an_older_map_takes_no_new_client_for_a_removed_one)
{
    static uint64_t ids[3 * MAP_CLIENTS_MAX];
    const size_t n = sizeof ids / sizeof *ids;

    for (size_t i = 0; i < n; i++) {
        ids[i] = cluster_reuse_id_prefix(map) | mix64(i + 1) >> 16;
        ck_assert(!cluster_reuse_is_removed(map, ids[i]));
        ck_assert(
            !cluster_reuse_is_removed(map, ids[i] | CLUSTER_CONFINED_BITS));
        (void)change(ids[i], false, nullptr);
        forget(ids[i]);
        if (i % 256 == 255) {
            commit();
        }
    }
    for (size_t i = 0; i < n; i++) {
        ck_assert(cluster_reuse_is_removed(map, ids[i]));
    }
}
END_TEST

START_TEST(a_resting_number_is_the_last_choice)
{
    use_numbers(1, 2);
    ck_assert_uint_eq(client_numbers_choose(message, &unused), 3);
    realm_set_remove(&unused, 2);
    ck_assert_uint_eq(client_numbers_choose(message, &unused), 2);
}
END_TEST

START_TEST(a_restored_volume_has_neither_its_old_nor_a_later_client)
{
    Gabion__ClusterMap *backup;

    (void)add(0, 0);
    commit();
    backup = cluster_map_encode(map);
    forget(1);
    use_numbers(2, MAP_CLIENTS_MAX);
    ck_assert_uint_eq(add(0, 0), 1);
    (void)add(0, 1);
    ck_assert_uint_eq(add(1, 0), 3);
    ck_assert_int_eq(client_numbers_restore(message, backup), 0);
    gabion__cluster_map__free_unpacked(backup, nullptr);
    commit();
    ck_assert_uint_eq(map->n_clients, 2);
    ck_assert_uint_eq(map->clients[0].id, CLUSTER_CONFINED_BITS | 1);
    ck_assert(map->clients[0].is_removed);
    ck_assert_uint_eq(map->clients[1].id, CLUSTER_CONFINED_BITS | last_id);
    ck_assert_uint_eq(cluster_reuse_generation(map, 1), 0);
    ck_assert(!cluster_map_is_within(map, 3, 1));
    ck_assert(!cluster_reuse_is_outdated(map, 1, 0));
    ck_assert(cluster_reuse_is_outdated(map, 1, 1));
    /* The later client knows the keys of generation 1. */
    ck_assert_int_eq(client_numbers_free(message, &unused), 0);
    commit();
    ck_assert_uint_gt(cluster_reuse_generation(map, 1), 1);
}
END_TEST

START_TEST(a_client_owns_only_the_sessions_since_it_was_added)
{
    const uint64_t restored = UINT64_C(1) << 40;
    /* Releases before 0.5.0 have recorded no counter. */
    const uint64_t counters[] = { 0, 100, 2 * restored };

    for (uint32_t i = 0; i < 3; i++) {
        ck_assert_uint_eq(add(0, 0), i + 1);
        client_numbers_begin(message, counters[i]);
    }
    ck_assert_uint_eq(client_numbers_latest_session(message), 2 * restored);
    client_numbers_restart(message, 3 * restored);
    commit();
    ck_assert(!cluster_reuse_predates(map, 1, 1));
    ck_assert(cluster_reuse_predates(map, 99, 2));
    ck_assert(!cluster_reuse_predates(map, 100, 2));
    ck_assert(cluster_reuse_predates(map, restored, 3));
    ck_assert(!cluster_reuse_may_be_reused(map, 2));

    client_numbers_restart(message, restored);
    commit();
    ck_assert(!cluster_reuse_predates(map, restored, 3));
    ck_assert(cluster_reuse_may_be_reused(map, 3));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client_numbers");
    TCase *tcase = tcase_create("client_numbers");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, a_reused_number_may_be_below_a_higher_one);
    tcase_add_test(tcase, a_client_owns_only_the_sessions_since_it_was_added);
    tcase_add_test(tcase, entries_stay_while_others_refer_to_them);
    tcase_add_test(tcase, a_freed_realm_is_not_mirrored);
    tcase_add_test(tcase, a_removed_client_stays_refused);
    tcase_add_test(tcase,
                   a_restored_volume_has_neither_its_old_nor_a_later_client);
    tcase_add_test(tcase, an_older_map_takes_no_new_client_for_a_removed_one);
    tcase_add_test(tcase, a_resting_number_is_the_last_choice);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
