/* Each condition of the table is in the status, the metric, the dashboard's
 * state and the notifications. The clusters are made up;
 * tests/mount/monitoring/monitoring.sh has a real one. */
#include <stdlib.h>
#include <string.h>

#include <check.h>

#include "cluster/health/space_accounts.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "common/rpc/path/path_watch.h"
#include "ctl/dashboard/view.h"
#include "ctl/notify/notice.h"
#include "ctl/status/node_list.h"
#include "storaged/cluster_metrics.h"
#include "tests/lib/status_scene.h"
#include "tests/run_suite.h"

constexpr unsigned N_NODES = 12;
constexpr int64_t DAY_S = 86400;

/* In every path of a case. */
#define SECRET "/secret"

#define NEW(type, ...)                                                        \
    ((type *)memcpy(ARENA_NEW(&scene_arena, type, 1), &(type){ __VA_ARGS__ }, \
                    sizeof(type)))

static char secret[] = SECRET;
static char no_text[] = "";
static const char *reminder = "";
static struct history history;
static struct replica_status *leader;
static Gabion__NodeStatsReply *first; /* of node 1 */

struct errmsg __wrap_status_disks_read_reminder(const struct cluster_map *map);
struct errmsg __wrap_status_disks_read_reminder(const struct cluster_map *)
{
    struct errmsg text;

    errmsg_set(&text, "%s", reminder);
    return text;
}

static void open_cluster(uint32_t n_nodes, uint32_t n_hosts)
{
    scene_close();
    scene_open(n_nodes, n_hosts, 0);
    scene.map->feature_level = FEATURE_LEVEL_MAX;
    scene.quotas = NEW(Gabion__ListQuotasReply, .n_quota = 0);
    leader = &scene.shards->replicas[0];
    first = scene.nodes[0].reply;
    first->node = 1;
    first->data_path =
        (ProtobufCBinaryData){ strlen(secret), (uint8_t *)secret };
}

static void set_up(void)
{
    reminder = "";
    open_cluster(N_NODES, N_NODES);
    ck_assert_int_eq(history_init(&history), 0);
}

static void tear_down(void)
{
    history_close(&history);
    scene_close();
}

/* ---------------------------------------------------------------- the cases */

static void take_down(uint32_t index, uint32_t n)
{
    for (uint32_t i = index; i < index + n; i++) {
        scene_take_down(i);
    }
}

static void lose_shard(uint32_t n_down)
{
    take_down((uint32_t)scene.map->n_nodes - n_down, n_down);
    leader->leads = false;
}

static void leave_free(uint32_t n_nodes, unsigned percent)
{
    for (uint32_t i = 0; i < n_nodes; i++) {
        scene.nodes[i].available = SCENE_DISK_BYTES / 100 * percent;
        scene.nodes[i].used = SCENE_DISK_BYTES - scene.nodes[i].available;
    }
}

static void leave_free_for_metadata(uint32_t n_nodes, unsigned percent)
{
    for (uint32_t i = N_NODES - n_nodes; i < N_NODES; i++) {
        scene.nodes[i].metadata_filesystem = 100 + i;
        scene.nodes[i].metadata_total = SCENE_DISK_BYTES;
        scene.nodes[i].metadata_available = SCENE_DISK_BYTES / 100 * percent;
    }
}

static void queue_repair(int margin, uint64_t n_endangered, uint64_t n_lost)
{
    leader->n_repair = 10;
    leader->margin = margin;
    leader->n_endangered = n_endangered;
    leader->n_lost = n_lost;
}

/* The first three nodes have SSDs. */
static void add_classes(void)
{
    scene_add_class(policy_with_class(policy_pack(1, 2), DISK_CLASS_SSD), 0, 3);
    scene_add_class(policy_with_class(policy_pack(4, 2), DISK_CLASS_HDD), 3,
                    N_NODES - 3);
}

static void add_quota(const char *path, uint64_t bytes, uint64_t files)
{
    size_t n = scene.quotas->n_quota;
    Gabion__Quota **quotas = ARENA_NEW(&scene_arena, Gabion__Quota *, n + 1);

    for (size_t i = 0; i < n; i++) {
        quotas[i] = scene.quotas->quota[i];
    }
    quotas[n] = NEW(
        Gabion__Quota, .kind = GABION__QUOTA_KIND__QUOTA_DIRECTORY,
        .path = { strlen(path), (uint8_t *)arena_strdup(&scene_arena, path) },
        .bytes = bytes, .bytes_max = 100, .files = files, .files_max = 100);
    scene.quotas =
        NEW(Gabion__ListQuotasReply, .quota = quotas, .n_quota = n + 1);
}

static Gabion__BackupJob *add_backup(void)
{
    const Gabion__BackupReport report = {
        .time_ms = 1, .max_age_s = 3600, .snapshot = no_text, .failure = no_text
    };
    Gabion__BackupJob *job =
        NEW(Gabion__BackupJob, .path = secret, .location = secret,
            .stored = ARENA_NEW(&scene_arena, Gabion__BackupReport, 1),
            .verified = ARENA_NEW(&scene_arena, Gabion__BackupReport, 1));

    *job->stored = *job->verified = report;
    scene.schedules =
        NEW(Gabion__ListSnapshotsReply, .now_ms = 60000, .n_backup = 1,
            .backup = NEW(Gabion__BackupJob *, job));
    return job;
}

static void add_hold(void)
{
    Gabion__Snapshot **all = ARENA_NEW(&scene_arena, Gabion__Snapshot *, 2);

    all[0] = NEW(Gabion__Snapshot, .path = secret, .name = no_text, .n_hold = 1,
                 .hold = NEW(char *, arena_strdup(&scene_arena, "mirror-1")));
    all[1] = NEW(Gabion__Snapshot, .path = secret, .name = no_text);
    scene.snapshots = NEW(Gabion__ListSnapshotsReply, .snapshot = all,
                          .n_snapshot = 2, .now_ms = 2 * DAY_S * 1000);
}

static void set_clocks(int64_t first_ms, int64_t step_ms)
{
    for (uint32_t i = 0; i < N_NODES; i++) {
        scene.nodes[i].has_clock = true;
        scene.nodes[i].clock_offset_ms = i == 0 ? first_ms : i * step_ms;
    }
}

static void delay_expiry(int64_t days)
{
    first->agreed_ns = clock_real_ns();
    first->expiry_ns = first->agreed_ns - days * DAY_S * 1000000000;
}

static void slow_down(bool is_link)
{
    first->slow_part = NEW(Gabion__SlowPart *,
                           NEW(Gabion__SlowPart, .node = 1, .is_link = is_link,
                               .path = first->data_path));
    first->n_slow_part = 1;
}

static void stop_pair(void)
{
    scene.shards->n_replicas = scene.map->shards->n_replicas = 2;
    lose_shard(1);
}

static void unbalance(void)
{
    const size_t n = 4;
    struct shard_status *shards =
        ARENA_NEW(&scene_arena, struct shard_status, n);
    struct cluster_shard *places =
        ARENA_NEW(&scene_arena, struct cluster_shard, n);

    leader->layout = cluster_map_layout(scene.map);
    for (size_t i = 0; i < n; i++) {
        shards[i] = *scene.shards;
        places[i] = *scene.map->shards;
    }
    shards[1].replicas[0].n_inodes = 1000000;
    scene.shards = shards;
    scene.map->shards = places;
    scene.n_shards = scene.map->n_shards = n;
}

static void lose_key(void)
{
    scene.map->keys = ARENA_NEW(&scene_arena, typeof(*scene.map->keys), 1);
    scene.map->n_keys = 1;
    for (uint32_t i = 0; i < N_NODES; i++) {
        scene.nodes[i].reply->has_key = NEW(protobuf_c_boolean, i != 0);
        scene.nodes[i].reply->n_has_key = 1;
    }
}

/* Consecutive nodes, and so the blocks of a stripe, share a host. */
static void crowd_hosts(void)
{
    scene.map->version = 2;
    for (uint32_t i = 0; i < N_NODES; i++) {
        scene.map->nodes[i].weight = 100;
        scene.map->nodes[i].address =
            arena_printf(&scene_arena, "host%u:%u", i / 4, 7700 + i);
        scene.nodes[i].address = scene.map->nodes[i].address;
    }
}

static void shrink_disk(void)
{
    open_cluster(6, 6);
    scene.map->version = 2;
    for (uint32_t i = 0; i < 6; i++) {
        scene.map->nodes[i].weight = 100;
        scene.map->nodes[i].weight_source = GABION__WEIGHT_SOURCE__WEIGHT_FIXED;
    }
    scene.nodes[0].total /= 100;
}

static void fill_quickly(void)
{
    for (int64_t hours = 0; hours <= 48; hours++) {
        const struct sample sample = { .time_s = 1800000000 + hours * 3600,
                                       .n_up = 1,
                                       .total = SCENE_DISK_BYTES,
                                       .available = SCENE_DISK_BYTES / 100 *
                                                    (uint64_t)(100 - hours) };

        history_add_sample(&history, nullptr, &sample);
    }
}

/* Change the healthy cluster so that the condition holds. Returns a part of its
 * text, or NULL if there is no such case. */
/* clang-format off */
#define CASE(constant, part, ...) case CONDITION_##constant: { __VA_ARGS__; return part; }

static const char *produce_outage(enum condition_id id)
{
    switch (id) {
    CASE(UNREACHABLE, "no node replies", take_down(0, N_NODES))
    CASE(NODE_DOWN, "host host0 is down", take_down(0, 1))
    CASE(NODE_DEAD, "node 1 is dead", scene.map->nodes[0].is_dead = true)
    CASE(NODE_MAINTENANCE, "down for maintenance", take_down(0, 1); scene.map->nodes[0].maintenance_until_ms = 1)
    CASE(NODE_NEW, "node 1 has never started", take_down(0, 1); scene.map->nodes[0].incarnation = 0)
    CASE(NODE_DRAINED, "node 1 is drained", scene.map->nodes[0].is_draining = true)
    CASE(PAIR_STOPPED, "the other disk waits for node 12", stop_pair())
    CASE(NO_QUORUM, "no quorum in 1 of 1", lose_shard(3))
    CASE(NO_LEADER, "their shards have no leader", lose_shard(0))
    CASE(REPLICA_DOWN, "1 metadata replica is not", scene.shards->replicas[1].up = false)
    CASE(SHARDS_UNBALANCED, "has 1000000 inodes", unbalance())
    CASE(WRITES_LACK_NODES, "too few nodes are up", open_cluster(6, 6); take_down(0, 2); scene.map->strict_policy = true)
    CASE(WRITES_NARROW, "with a narrower code", open_cluster(6, 6); take_down(0, 2))
    CASE(NARROW_DATA, "400 MiB awaits conversion", leader->reply->n_narrow = 7; leader->reply->narrow_size = 400 << 20)
    CASE(OBJECTS_LOST, "2 objects have lost", queue_repair(-1, 2, 2))
    CASE(OBJECTS_ENDANGERED, "10 objects have reduced", queue_repair(0, 2, 0))
    CASE(OBJECTS_DEGRADED, "10 objects have reduced", queue_repair(1, 0, 0))
    CASE(BLOCKS_UNCHECKED, "checking where", leader->reply->verifies = true)
    CASE(MASS_DELETION, "no record of 500", scene.nodes[0].n_held_orphans = 500)
    CASE(KEY_MISSING, "node 1 lacks data key", lose_key())
    CASE(CODING_OUTDATED, "stored as ec:2+1", leader->reply->outdated_policy = policy_pack(2, 1))
    CASE(NO_REDUNDANCY, "has no redundancy", leader->policies[DISK_CLASS_ANY][1] = 1)
    CASE(DURABILITY_LOW, "fewer than the 20 nines", scene.map->min_nines = 20)
    CASE(NOT_SPREAD, "not spread over", crowd_hosts())
    CASE(HOST_SPELLING, "are on one host", scene.nodes[1].machine = scene.nodes[0].machine)
    CASE(CLASS_LACKS_NODES, "ssd lacks 1 node", add_classes(); scene.map->nodes[0].is_draining = true)
    CASE(CLASS_LACKS_DOMAINS, "ssd has too few failure", add_classes();
         scene.map->nodes[0].disk_class = DISK_CLASS_HDD; scene.map->nodes[11].disk_class = DISK_CLASS_SSD)
    CASE(CLASS_AT_RISK, "of the class ssd may fail", add_classes(); take_down(0, 2))
    default:
        return nullptr;
    }
}

static const char *produce_shortage(enum condition_id id)
{
    switch (id) {
    CASE(WRITES_LACK_SPACE, "file data cannot be stored", leave_free(N_NODES, 0))
    CASE(METADATA_LACKS_SPACE, "files cannot be created", leave_free_for_metadata(5, 0))
    CASE(DISK_FULL, "node 1 is full", leave_free(1, 0))
    CASE(DISK_NEARLY_FULL, "less than 10 % free space for file data", leave_free(1, 9))
    CASE(DISK_LOW, "less than 20 % free space for file data", leave_free(1, 19))
    CASE(METADATA_DISK_FULL, "no space is left for metadata", leave_free_for_metadata(1, 0))
    CASE(METADATA_DISK_NEARLY_FULL, "less than 10 % free space for metadata", leave_free_for_metadata(1, 9))
    CASE(METADATA_DISK_LOW, "less than 20 % free space for metadata", leave_free_for_metadata(1, 19))
    CASE(FILLING_UP, "full within 3 days", fill_quickly())
    CASE(SPACE_KEPT, "snapshots and the trash", leave_free(N_NODES, 5); leader->trash_size = SCENE_DISK_BYTES)
    CASE(SPACE_KEPT_FOR_BACKUP, "kept for a backup", leave_free(1, 5); leader->kept_size = 1)
    CASE(BOTTLENECK, "limits the capacity", shrink_disk())
    CASE(QUOTA_BYTES, SECRET " uses 90% of its quota of bytes", add_quota(SECRET, 90, 89))
    CASE(QUOTA_FILES, SECRET " uses 100% of its quota of files", add_quota(SECRET, 0, 100))
    CASE(CLASS_SPILLING, "spills to the cold tier", add_classes();
         scene.map->classes[DISK_CLASS_SSD].spill = GABION__SPILL__SPILL_FULL)
    CASE(CLASS_NEARLY_FULL, "ssd has less than 10 %", add_classes(); leave_free(3, 5))
    default:
        return nullptr;
    }
}

static const char *produce_fault(enum condition_id id)
{
    switch (id) {
    CASE(DISK_FAILING, "failing disk at " SECRET, first->disk_is_failing = true)
    CASE(DISK_UNSTABLE, SECRET ", keeps failing", first->n_recent_disk_outages = 100)
    CASE(DISK_ERRORS, "2 damaged blocks", first->n_recent_disk_errors = 2)
    CASE(SLOW_DISK, "slow disk at " SECRET, slow_down(false))
    CASE(SLOW_LINK, "slow network link", slow_down(true))
    CASE(LINK_FAULTY, "packets between", first->n_link_fault = 1;
         first->link_fault = NEW(Gabion__LinkFault *, NEW(Gabion__LinkFault, .node = 2, .kind = PATH_LOSS)))
    CASE(CONF_IGNORED, "node 1: " SECRET, errmsg_set(&scene.nodes[0].conf_warning, SECRET))
    CASE(KEYS_EXPOSED, SECRET, reminder = SECRET)
    CASE(SCHEDULE_MISSED, "1 snapshot schedule has", leader->reply->n_missed_schedules = 1)
    CASE(MIRROR_LATE, "of 1 mirror is too old", leader->reply->n_late_mirrors = 1)
    CASE(MIRROR_HOLD, "snapshot release " SECRET, add_hold())
    CASE(BACKUP_FAILED, "has failed: " SECRET, add_backup()->stored->failure = secret)
    CASE(BACKUP_LATE, "the backup of " SECRET, add_backup()->stored->max_age_s = 1)
    CASE(BACKUP_UNVERIFIED, "the verification of " SECRET, add_backup()->verified->max_age_s = 1)
    CASE(BACKUP_IN_CLUSTER, "stored in this cluster", add_backup()->stored->is_in_cluster = true)
    CASE(NO_AGREED_TIME, "no agreed time", set_clocks(0, 3600000))
    CASE(CLOCK_SKEW, "node 1: clock skew", set_clocks(3600000, 0))
    CASE(EXPIRY_BEHIND, "expiry is 2d behind", delay_expiry(2))
    CASE(EXPIRY_FAR_BEHIND, "expiry is 30d behind", delay_expiry(30))
    CASE(CERTIFICATE_EXPIRING, "node 1: its certificate expires", first->certificate_ends_s = clock_real_s() + DAY_S)
    CASE(RENEWAL_FAILING, "renewal fails", first->renewal_fails = true)
    CASE(CALLER_EXPIRING, "admin/ann: its certificate", first->n_caller = 1;
         first->caller = NEW(Gabion__CallerCertificate *, NEW(Gabion__CallerCertificate,
             .identity = arena_strdup(&scene_arena, "admin/ann"), .ends_s = clock_real_s() + DAY_S)))
    CASE(AUTHORITY_EXPIRING, "the certificate authority: ", first->authority_ends_s = clock_real_s() + 100 * DAY_S)
    default:
        return nullptr;
    }
}
/* clang-format on */

/* ---------------------------------------------------------------- the views */

struct views {
    const char *text;
    const json_t *status; /* "conditions" */
    const json_t *advice; /* of the dashboard's state */
    const char *metrics;
    struct notice notice;
};

static void release_json(void *value)
{
    json_decref(value);
}

static const char *print_metrics(void)
{
    struct cluster_metrics metrics = { 0 };
    char *text = nullptr;
    size_t size;
    FILE *file = open_memstream(&text, &size);

    cluster_metrics_update(&metrics, &scene);
    cluster_metrics_print(&metrics, file);
    ck_assert_int_eq(fclose(file), 0);
    arena_defer(&scene_arena, free, text);
    return text;
}

static struct views look(void)
{
    json_t *status = json_loads(scene_print(SCENE_JSON), 0, nullptr);
    struct sample sample = {
        .status = scene,
        .total = SCENE_DISK_BYTES,
        .available = SCENE_DISK_BYTES / 2,
        .nodes = ARENA_NEW(&scene_arena, struct node_sample, scene.map->n_nodes)
    };
    struct views views = { .metrics = print_metrics(),
                           .status = json_object_get(status, "conditions") };
    json_t *state;

    for (size_t i = 0; i < scene.map->n_nodes; i++) {
        sample.nodes[i].state = node_state(&scene, i);
        sample.n_up += scene.nodes[i].up;
    }
    state = view_cluster(nullptr, &sample, &history);
    views.advice = json_object_get(state, "advice");
    views.notice = notice_of_sample(&sample);
    views.text = views.notice.details; /* is the text of the status */
    arena_defer(&scene_arena, release_json, status);
    arena_defer(&scene_arena, release_json, state);
    arena_defer(&scene_arena, free, views.notice.details);
    return views;
}

static const char *get(const json_t *item, const char *key)
{
    return json_string_value(json_object_get(item, key));
}

static const json_t *find_item(const json_t *list, const char *name)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (strcmp(get(json_array_get(list, i), "condition"), name) == 0) {
            return json_array_get(list, i);
        }
    }
    return nullptr;
}

/* The line of the metric for a condition; "" if it has none. */
static const char *find_sample(const struct views *views, const char *name)
{
    const char *line = strstr(
        views->metrics,
        arena_printf(&scene_arena,
                     "\ngabion_cluster_condition{condition=\"%s\"", name));

    return line != nullptr
               ? arena_copy(&scene_arena, line + 1, strcspn(line + 1, "\n"))
               : "";
}

/* -------------------------------------------------------------------- tests */

START_TEST(a_healthy_cluster_has_no_condition)
{
    const struct views views = look();

    ck_assert_uint_eq(json_array_size(views.status), 0);
    ck_assert_uint_eq(json_array_size(views.advice), 0);
    ck_assert_uint_eq(views.notice.condition, NOTICE_ALL_WELL);
    for (size_t i = 0; i < CONDITIONS; i++) {
        const char *line = find_sample(&views, condition_table[i].name);

        if ((condition_table[i].traits & TRAIT_LOCAL) == 0) {
            CHECK_HAS(line, "\"} 0");
        }
    }
}
END_TEST

START_TEST(each_condition_is_in_every_view)
{
    const enum condition_id id = (enum condition_id)_i;
    const struct condition *condition = &condition_table[id];
    const char *part = produce_outage(id);
    const json_t *item;
    struct views views;
    const char *line;

    part = part != nullptr ? part : produce_shortage(id);
    part = part != nullptr ? part : produce_fault(id);
    ck_assert_msg(part != nullptr, "%s has no case", condition->name);
    views = look();
    item = find_item(views.advice, condition->name);
    ck_assert_msg(item != nullptr, "no %s in %.2000s", condition->name,
                  views.text);
    CHECK_HAS(get(item, "problem"), part);

    /* Only the dashboard has a history. */
    if (id != CONDITION_FILLING_UP) {
        ck_assert(json_equal(views.status, views.advice));
        CHECK_HAS(views.text, get(item, "problem"));
        CHECK_HAS(views.text, get(item, "action"));
        ck_assert(condition->severity == SEVERITY_INFO ||
                  views.notice.condition != NOTICE_ALL_WELL);
    }
    line = find_sample(&views, condition->name);
    if ((condition->traits & TRAIT_LOCAL) != 0) {
        ck_assert_str_eq(line, "");
    } else {
        CHECK_HAS(line, "\"} 1");
        CHECK_HAS(line, arena_printf(&scene_arena, "severity=\"%s\"",
                                     get(item, "severity")));
    }
    CHECK_LACKS(views.metrics, SECRET);
}
END_TEST

START_TEST(a_node_rules_out_only_what_it_knows)
{
    struct views views;

    scene.quotas = nullptr;
    views = look();
    ck_assert_str_eq(find_sample(&views, "quota_bytes"), "");
    ck_assert_str_ne(find_sample(&views, "objects_lost"), "");
    lose_shard(3);
    views = look();
    ck_assert_str_eq(find_sample(&views, "objects_lost"), "");
}
END_TEST

START_TEST(the_fullest_quota_comes_first)
{
    const json_t *item;

    for (uint64_t i = 0; i < 8; i++) {
        add_quota(i == 6 ? "/full" : "/other", 90 + i, i == 6 ? 100 : 0);
    }
    first->disk_is_failing = true;
    item = json_array_get(look().advice, 0);
    ck_assert_str_eq(
        get(item, "problem"),
        "the directory /full uses 100% of its quota of files, so writes fail");
    ck_assert_str_eq(get(item, "severity"), "warning");
}
END_TEST

START_TEST(stopped_nodes_get_the_same_advice_when_marked_as_dead)
{
    const json_t *down;

    open_cluster(6, 1);
    take_down(0, 2);
    down = json_array_get(look().advice, 0);
    ck_assert_str_eq(get(down, "severity"), "critical");
    ck_assert_str_eq(
        get(json_array_get(json_object_get(down, "commands"), 1), "command"),
        "systemctl start gabion-storaged@{1,2}");
    scene.map->nodes[0].is_dead = scene.map->nodes[1].is_dead = true;
    ck_assert(json_equal(json_array_get(look().advice, 0), down));
}
END_TEST

START_TEST(advice_on_space_follows_the_accounts)
{
    const struct space_accounts accounts = { .sizes[ACCOUNT_SNAPSHOTS] =
                                                 SCENE_DISK_BYTES,
                                             .total = SCENE_DISK_BYTES };
    struct views views;

    leave_free(N_NODES, 0);
    CHECK_LACKS(look().text, "delete files");
    scene.accounts = &accounts;
    views = look();
    CHECK_HAS(get(find_item(views.advice, "disk_full"), "action"),
              "delete snapshots (");
    CHECK_LACKS(views.text, "delete files");
    CHECK_HAS(views.text, "or add disks (critical)");
    CHECK_LACKS(views.text, "other programs");
    for (size_t i = 0; i < N_NODES; i++) {
        scene.nodes[i].used = 0;
    }
    CHECK_HAS(look().text, "remove what other programs keep");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("conditions");
    TCase *tc = tcase_create("conditions");

    tcase_set_timeout(tc, 120);
    tcase_add_checked_fixture(tc, set_up, tear_down);
    tcase_add_test(tc, a_healthy_cluster_has_no_condition);
    tcase_add_loop_test(tc, each_condition_is_in_every_view, 0, CONDITIONS);
    tcase_add_test(tc, a_node_rules_out_only_what_it_knows);
    tcase_add_test(tc, the_fullest_quota_comes_first);
    tcase_add_test(tc, stopped_nodes_get_the_same_advice_when_marked_as_dead);
    tcase_add_test(tc, advice_on_space_follows_the_accounts);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
