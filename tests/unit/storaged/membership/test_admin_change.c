/* Settings, maintenance, evictions and slots in the cluster map, and edits of
 * cluster.conf that do not reach it. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <check.h>

#include "cluster/map/cluster_settings.h"
#include "cluster/map/cluster_slots.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "storaged/membership/admin_change.h"
#include "storaged/membership/identity_change.h"
#include "storaged/membership/slot_change.h"
#include "storaged/state/conf_watch.h"
#include "tests/run_suite.h"

#define N(table) ((int)(sizeof(table) / sizeof *(table)))
constexpr uint64_t NOW_MS = 1000000;

#define HEAD "[cluster]\nid=0123456789abcdef\nshards=1\n"
#define FOUR_NODES                               \
    "[node 1]\naddress=a\n[node 2]\naddress=b\n" \
    "[node 3]\naddress=c\n[node 4]\naddress=d\n"
#define NODES FOUR_NODES "[node 5]\naddress=e\n"
#define CONF  HEAD "policy=copies:2\n"

static Gabion__ClusterMap *map;
static struct errmsg msg;

static struct cluster_map *load(const char *text)
{
    char path[] = "/tmp/gabion-test-admin-XXXXXX";
    FILE *file = fdopen(mkstemp(path), "w");
    struct cluster_map *loaded = nullptr;
    int rc;

    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(text, file), 0);
    ck_assert_int_eq(fclose(file), 0);
    rc = cluster_map_load(path, &loaded, &msg);
    (void)unlink(path);
    ck_assert_msg(rc == 0, "%s", msg.text);
    return loaded;
}

static void setup(void)
{
    struct cluster_map *loaded = load(CONF NODES);

    for (size_t i = 0; i < loaded->n_nodes; i++) {
        loaded->nodes[i].incarnation = i + 1;
    }
    for (size_t i = 0; i < loaded->shards[0].n_replicas; i++) {
        loaded->shards[0].replica_ids[i] = i + 1;
    }
    loaded->feature_level = FEATURE_LEVEL_FLOOR;
    map = cluster_map_encode(loaded);
    ck_assert_ptr_nonnull(map);
    cluster_map_unref(loaded);
}

static void teardown(void)
{
    gabion__cluster_map__free_unpacked(map, nullptr);
}

/* The caller releases the map. */
static struct cluster_map *decode(void)
{
    struct cluster_map *decoded = nullptr;

    ck_assert_msg(cluster_map_decode(map, &decoded, &msg) == 0, "%s", msg.text);
    return decoded;
}

static int apply(const Gabion__AdministerRequest *request)
{
    uint64_t version = map->version;
    int rc = admin_change_apply(map, request, NOW_MS, &msg);

    ck_assert(rc != 0 || map->version == version + 1);
    return rc;
}

static int set_value(Gabion__Setting setting, uint64_t value)
{
    Gabion__AdministerRequest request = GABION__ADMINISTER_REQUEST__INIT;
    Gabion__SetSetting change = GABION__SET_SETTING__INIT;

    change.setting = setting;
    change.value = value;
    request.body_case = GABION__ADMINISTER_REQUEST__BODY_SETTING;
    request.setting = &change;
    return apply(&request);
}

static int set(const char *name, const char *text)
{
    Gabion__Setting setting;
    uint64_t value;

    ck_assert_int_eq(cluster_setting_find(name, &setting, &msg), 0);
    ck_assert_int_eq(cluster_setting_parse(setting, text, &value, &msg), 0);
    return set_value(setting, value);
}

static int maintain(uint32_t node, uint32_t duration_s)
{
    Gabion__AdministerRequest request = GABION__ADMINISTER_REQUEST__INIT;
    Gabion__SetMaintenance change = GABION__SET_MAINTENANCE__INIT;

    change.node = &node;
    change.n_node = 1;
    change.duration_s = duration_s;
    request.body_case = GABION__ADMINISTER_REQUEST__BODY_MAINTENANCE;
    request.maintenance = &change;
    return apply(&request);
}

static int evict(uint64_t session)
{
    Gabion__AdministerRequest request = GABION__ADMINISTER_REQUEST__INIT;
    Gabion__EvictSessions change = GABION__EVICT_SESSIONS__INIT;

    change.session = &session;
    change.n_session = 1;
    request.body_case = GABION__ADMINISTER_REQUEST__BODY_EVICT;
    request.evict = &change;
    return apply(&request);
}

static const char *const settings[][2] = {
    { "policy", "ec:3+2" },      { "dead_after", "1h30min" },
    { "scrub_period", "never" }, { "repair_limit", "1536KiB/s" },
    { "orphan_after", "2d3s" },  { "rewrite_after", "59s" },
};

START_TEST(a_setting_is_printed_as_it_was_set)
{
    struct cluster_map *decoded;
    struct config_text printed;
    Gabion__Setting setting;

    ck_assert_int_eq(set(settings[_i][0], settings[_i][1]), 0);
    ck_assert_int_eq(set(settings[_i][0], settings[_i][1]), -EALREADY);
    ck_assert_int_eq(cluster_setting_find(settings[_i][0], &setting, &msg), 0);
    decoded = decode();
    printed =
        cluster_setting_print(setting, cluster_setting_get(decoded, setting));
    ck_assert_str_eq(printed.text, settings[_i][1]);
    cluster_map_unref(decoded);
}
END_TEST

START_TEST(data_of_an_earlier_policy_keeps_its_nodes_and_replicas)
{
    ck_assert_int_eq(set("policy", "ec:3+2"), 0);
    ck_assert_uint_eq(map->policy->min_write, 4);
    ck_assert_uint_eq(map->replicas, 5);
    ck_assert_int_eq(set("policy", "copies:1"), 0);
    ck_assert_uint_eq(map->policy->min_write, 1);
    ck_assert_uint_eq(map->replicas, 5);
    ck_assert_uint_eq(cluster_map_count_assigned(map), 5);
    cluster_map_unref(decode());
    map->node[0]->dead = true;
    ck_assert_int_eq(set("policy", "ec:4+1"), -ENOSPC);
}
END_TEST

static int set_with_replicas(uint32_t policy, uint32_t n_replicas)
{
    Gabion__AdministerRequest request = GABION__ADMINISTER_REQUEST__INIT;
    Gabion__SetSetting change = GABION__SET_SETTING__INIT;

    change.setting = GABION__SETTING__SETTING_POLICY;
    change.value = policy;
    change.replicas = n_replicas;
    request.body_case = GABION__ADMINISTER_REQUEST__BODY_SETTING;
    request.setting = &change;
    return apply(&request);
}

START_TEST(a_policy_can_come_with_its_replicas)
{
    ck_assert_int_eq(set_with_replicas(policy_pack(2, 3), 4), -EINVAL);
    ck_assert_int_eq(set_with_replicas(policy_pack(2, 3), 17), -EINVAL);
    ck_assert_int_eq(set_with_replicas(policy_pack(2, 3), 3), 0);
    ck_assert_uint_eq(map->shard[0]->n_replica, 3);
    ck_assert_int_eq(set_with_replicas(policy_pack(2, 3), 5), 0);
    ck_assert_uint_eq(map->shard[0]->n_replica, 5);
    ck_assert_int_eq(set_with_replicas(policy_pack(2, 3), 3), -EALREADY);
    cluster_map_unref(decode());
}
END_TEST

START_TEST(invalid_changes_are_refused)
{
    ck_assert_int_eq(set_value(GABION__SETTING__SETTING_NONE, 1), -EINVAL);
    ck_assert_int_eq(set_value((Gabion__Setting)99, 1), -EINVAL);
    ck_assert_int_eq(set_value(GABION__SETTING__SETTING_POLICY, 0), -EINVAL);
    ck_assert_int_eq(set_value(GABION__SETTING__SETTING_POLICY,
                               policy_encrypt(policy_pack(1, 1))),
                     -EINVAL);
    ck_assert_int_eq(set_value(GABION__SETTING__SETTING_REPAIR_LIMIT, 1),
                     -EINVAL);
    ck_assert_int_eq(set_value(GABION__SETTING__SETTING_DEAD_AFTER, UINT64_MAX),
                     -EINVAL);
    ck_assert_int_eq(set("policy", "ec:4+2"), -ENOSPC);
    ck_assert_int_eq(maintain(6, 1), -ENOENT);
    ck_assert_int_eq(maintain(1, CLUSTER_MAINTENANCE_S_MAX + 1), -EINVAL);
    ck_assert_int_eq(evict(0), -EINVAL);
}
END_TEST

START_TEST(maintenance_ends_at_its_limit_or_with_the_node)
{
    ck_assert_int_eq(maintain(1, 60), 0);
    ck_assert_int_eq(maintain(2, 600), 0);
    ck_assert_int_eq(admin_change_end_maintenance(map, NOW_MS + 59999),
                     -EALREADY);
    ck_assert_int_eq(admin_change_end_maintenance(map, NOW_MS + 60000), 0);
    ck_assert_uint_eq(map->node[0]->maintenance_until_ms, 0);
    ck_assert_uint_eq(map->node[1]->maintenance_until_ms, NOW_MS + 600000);
    map->node[1]->dead = true;
    ck_assert_int_eq(admin_change_end_maintenance(map, NOW_MS), 0);
    ck_assert_int_eq(maintain(2, 600), -EALREADY);
}
END_TEST

START_TEST(the_latest_evictions_are_kept)
{
    struct cluster_map *decoded;

    for (uint64_t session = 1; session <= CLUSTER_EVICTED_MAX + 1; session++) {
        ck_assert_int_eq(evict(session), 0);
    }
    ck_assert_int_eq(evict(2), -EALREADY);
    decoded = decode();
    ck_assert(!cluster_map_is_evicted(decoded, 1));
    ck_assert(cluster_map_is_evicted(decoded, 2));
    ck_assert(cluster_map_is_evicted(decoded, CLUSTER_EVICTED_MAX + 1));
    cluster_map_unref(decoded);
}
END_TEST

/* The cluster's dead_after has been changed to 1h by command. */
static const struct {
    const char *conf;
    const char *warning; /* a part of the only one; NULL: none */
} edits[] = {
    { CONF NODES, nullptr },
    { CONF "dead_after=60min\n" NODES, nullptr },
    { CONF "dead_after=2h\n" NODES,
      "uses 1h: run gabion config set dead_after 2h" },
    { HEAD "policy=ec:3+2\n" NODES, "gabion config set policy ec:3+2" },
    { "[cluster]\nid=0123456789abcdef\nshards=4\npolicy=copies:2\n" NODES,
      "uses 1: run gabion shards grow 4" },
    { CONF "unit=64K\n" NODES, "unit = 65536" },
    { CONF "replicas=5\n" NODES, "replicas = 5" },
    { CONF NODES "zone=rack2\n", "run gabion node zone 5 rack2" },
    { CONF NODES "weight=250\n", "run gabion node weight 5 250" },
    { CONF NODES "[node 6]\naddress=f\n", "run gabion node add f:7700" },
    { CONF FOUR_NODES, "run gabion node drain 5" },
};

static void collect(void *context, const char *warning)
{
    struct errmsg *collected = context;

    ck_assert_str_eq(collected->text, "");
    errmsg_set(collected, "%s", warning);
}

START_TEST(an_edit_without_effect_gets_a_warning)
{
    struct cluster_map *conf = load(edits[_i].conf);
    struct cluster_map *first = decode();
    struct errmsg warning = { "" };
    struct cluster_map *current;

    ck_assert_int_eq(set("dead_after", "1h"), 0);
    current = decode();
    conf_watch_compare(conf, first, current, collect, &warning);
    ck_assert_msg(edits[_i].warning != nullptr
                      ? strstr(warning.text, edits[_i].warning) != nullptr
                      : warning.text[0] == '\0',
                  "'%s'", warning.text);
    cluster_map_unref(conf);
    cluster_map_unref(first);
    cluster_map_unref(current);
}
END_TEST

static int set_shards(uint32_t n_shards, uint8_t target[METADATA_SLOTS])
{
    Gabion__AdministerRequest request = GABION__ADMINISTER_REQUEST__INIT;
    Gabion__SetShards change = GABION__SET_SHARDS__INIT;

    change.n_shards = n_shards;
    change.slot_shard.len = METADATA_SLOTS;
    change.slot_shard.data = target;
    request.body_case = GABION__ADMINISTER_REQUEST__BODY_SHARDS;
    request.shards = &change;
    return apply(&request);
}

/* Continue as a new planner would: from the decoded map alone. */
static size_t reload(void)
{
    struct cluster_map *decoded = decode();
    size_t n_pending = cluster_slots_count_pending(decoded);

    gabion__cluster_map__free_unpacked(map, nullptr);
    map = cluster_map_encode(decoded);
    cluster_map_unref(decoded);
    return n_pending;
}

START_TEST(slots_reach_their_target_one_move_at_a_time)
{
    uint8_t target[METADATA_SLOTS] = { [5] = 1, [6] = 2, [900] = 1 };

    ck_assert_int_eq(set_shards(3, target), 0);
    ck_assert_int_eq(set_shards(3, target), -EALREADY);
    ck_assert_uint_eq(reload(), 3);
    ck_assert_uint_eq(map->shard[2]->n_initial_replica,
                      map->shard[0]->n_replica);
    ck_assert_int_eq(slot_change_begin_move(map), 0);
    ck_assert_uint_eq(reload(), 3);
    ck_assert_int_eq(slot_change_begin_move(map), -EALREADY);
    ck_assert_uint_eq(map->slots->shard.data[5], 0);
    ck_assert_int_eq(slot_change_finish_move(map, 1), 0);
    ck_assert_uint_eq(reload(), 1);
    ck_assert_int_eq(slot_change_begin_move(map), 0);
    ck_assert_int_eq(slot_change_finish_move(map, 1), -EALREADY);
    ck_assert_int_eq(slot_change_finish_move(map, 2), 0);
    ck_assert_uint_eq(reload(), 0);
    ck_assert_mem_eq(map->slots->shard.data, target, METADATA_SLOTS);
    ck_assert_int_eq(slot_change_begin_move(map), -EALREADY);
}
END_TEST

START_TEST(a_cancelled_move_is_completed)
{
    uint8_t target[METADATA_SLOTS] = { [5] = 1 };

    ck_assert_int_eq(set_shards(2, target), 0);
    ck_assert_int_eq(slot_change_begin_move(map), 0);
    target[5] = 0;
    ck_assert_int_eq(set_shards(2, target), 0);
    ck_assert_uint_eq(reload(), 1);
    ck_assert_int_eq(slot_change_finish_move(map, 1), 0);
    ck_assert_int_eq(slot_change_begin_move(map), 0);
    ck_assert_uint_eq(map->slots->move->to, 0);
}
END_TEST

START_TEST(an_impossible_target_gives_no_valid_map)
{
    uint8_t target[METADATA_SLOTS] = { [5] = 2 };
    struct cluster_map *decoded;

    ck_assert_int_eq(set_shards(0, target), -EINVAL);
    ck_assert_int_eq(set_shards(SHARDS_MAX + 1, target), -EINVAL);
    ck_assert_int_eq(set_shards(2, target), 0);
    ck_assert_int_eq(cluster_map_decode(map, &decoded, &msg), -EINVAL);
    target[5] = 0;
    target[0] = 1;
    ck_assert_int_eq(set_shards(2, target), 0);
    ck_assert_int_eq(cluster_map_decode(map, &decoded, &msg), -EINVAL);
    ck_assert_ptr_nonnull(strstr(msg.text, "slot 0"));
}
END_TEST

constexpr int RECORD = GABION__IDENTITY_ACTION__IDENTITY_RECORD;
constexpr int ADD = GABION__IDENTITY_ACTION__IDENTITY_ADD;
constexpr int REVOKE = GABION__IDENTITY_ACTION__IDENTITY_REVOKE;

static int change_identity(Gabion__IdentityAction action,
                           const char *name,
                           const char *serial)
{
    Gabion__AdministerRequest request = GABION__ADMINISTER_REQUEST__INIT;
    Gabion__ChangeIdentity change = GABION__CHANGE_IDENTITY__INIT;
    struct cluster_admin admin = { .name = "" };
    Gabion__AdminIdentity identity = cluster_admins_message(&admin);

    (void)snprintf(admin.name, sizeof admin.name, "%s", name);
    (void)snprintf(admin.certificate.serial, CERTIFICATE_SERIAL_SIZE, "%s",
                   serial);
    change.action = action;
    change.identity = &identity;
    request.body_case = GABION__ADMINISTER_REQUEST__BODY_IDENTITY;
    request.identity = &change;
    return apply(&request);
}

static bool is_revoked(const char *name, const char *serial)
{
    struct cluster_map *decoded = decode();
    bool result = cluster_admins_is_revoked(decoded, name, serial);

    cluster_map_unref(decoded);
    ck_assert_int_eq(identity_change_check_caller(map, name, serial, &msg),
                     result ? -EPERM : 0);
    return result;
}

START_TEST(a_revoked_name_admits_only_what_is_added_later)
{
    ck_assert_int_eq(change_identity(ADD, "ann", ""), -EINVAL);
    ck_assert_int_eq(change_identity(ADD, "ann", "xy"), -EINVAL);
    ck_assert_int_eq(change_identity(RECORD, "ann", "02"), 0);
    ck_assert_int_eq(change_identity(REVOKE, "ann", "01"), 0);
    ck_assert_int_eq(change_identity(RECORD, "ann", "01"), -EALREADY);
    ck_assert(is_revoked("ann", "01") && !is_revoked("ann", "02"));
    ck_assert_int_eq(change_identity(REVOKE, "ann", ""), 0);
    ck_assert_int_eq(change_identity(REVOKE, "ann", ""), -EALREADY);
    ck_assert_int_eq(change_identity(RECORD, "ann", "03"), -EALREADY);
    ck_assert_int_eq(change_identity(ADD, "ann", "02"), -EKEYREVOKED);
    ck_assert_int_eq(change_identity(ADD, "ann", "04"), 0);
    ck_assert(is_revoked("ann", "02") && is_revoked("ann", "03"));
    ck_assert(!is_revoked("ann", "04") && !is_revoked("anna", "05"));
    ck_assert_int_eq(change_identity(REVOKE, "ann", ""), 0);
    ck_assert(is_revoked("ann", "04"));
}
END_TEST

START_TEST(a_full_list_of_identities_drops_no_revocation)
{
    ck_assert_int_eq(change_identity(RECORD, "root", "01"), 0);
    for (unsigned i = 0; i < CLUSTER_ADMINS_MAX; i++) {
        struct cluster_admin admin = { .name = "ann", .is_revoked = true };
        const Gabion__AdminIdentity entry = cluster_admins_message(&admin);

        (void)snprintf(entry.serial, CERTIFICATE_SERIAL_SIZE, "%04X", i);
        ck_assert_int_eq(i + 8 < CLUSTER_ADMINS_MAX
                             ? cluster_admins_insert(map, &entry)
                             : change_identity(REVOKE, "ann", entry.serial),
                         0);
    }
    ck_assert_uint_gt(map->n_admin, 7305); /* the days of 20 years */
    ck_assert(is_revoked("ann", "0000") && !is_revoked("root", "01"));
    if (_i == 0) {
        ck_assert_int_eq(change_identity(REVOKE, "bob", ""), -ENOSPC);
    } else {
        ck_assert_int_eq(change_identity(REVOKE, "ann", ""), 0);
        ck_assert_int_eq(change_identity(REVOKE, "bob", ""), 0);
        ck_assert(is_revoked("ann", "0000") && is_revoked("bob", "01"));
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("admin_change");
    TCase *tcase = tcase_create("admin_change");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, a_setting_is_printed_as_it_was_set, 0,
                        N(settings));
    tcase_add_test(tcase,
                   data_of_an_earlier_policy_keeps_its_nodes_and_replicas);
    tcase_add_test(tcase, a_policy_can_come_with_its_replicas);
    tcase_add_test(tcase, invalid_changes_are_refused);
    tcase_add_test(tcase, maintenance_ends_at_its_limit_or_with_the_node);
    tcase_add_test(tcase, the_latest_evictions_are_kept);
    tcase_add_test(tcase, slots_reach_their_target_one_move_at_a_time);
    tcase_add_test(tcase, a_cancelled_move_is_completed);
    tcase_add_test(tcase, an_impossible_target_gives_no_valid_map);
    tcase_add_loop_test(tcase, an_edit_without_effect_gets_a_warning, 0,
                        N(edits));
    tcase_add_test(tcase, a_revoked_name_admits_only_what_is_added_later);
    tcase_add_loop_test(tcase, a_full_list_of_identities_drops_no_revocation, 0,
                        2);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
