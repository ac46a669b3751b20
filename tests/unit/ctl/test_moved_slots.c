/* Commands succeed although slots move after they have fetched the map. */
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "cli/admin/map_change.h"
#include "cli/admin/newest_map.h"
#include "cli/admin/trash_view.h"
#include "cli/command_list.h"
#include "cli/tree_arguments.h"
#include "cluster/calls/cluster_client.h"
#include "cluster/calls/routes.h"
#include "common/clock.h"
#include "ctl/fsck/loan_check.h"
#include "ctl/fsck/object_states.h"
#include "storaged/membership/node_change.h"
#include "storaged/membership/slot_change.h"
#include "tests/lib/whole_clients.h"
#include "tests/run_suite.h"

#include "client/api/feed.h"

#define WRAP(name) typeof(name) __real_##name, __wrap_##name

/* The last slot of shard 0, at first. */
constexpr unsigned SLOT = METADATA_SLOTS / 2 - 1;

/* Keeps a move in the map until a command waits for it. */
static atomic_bool holds_move;

/* The version of the slots from which on all objects are lent. */
static uint64_t lent_version;

WRAP(slot_change_finish_move);
WRAP(newest_map_await_moves);
WRAP(node_change_narrow);
WRAP(node_change_apply);
WRAP(object_states_query);

int __wrap_object_states_query(const struct object_states *query,
                               struct errmsg *)
{
    for (size_t i = 0; i < query->n; i++) {
        query->objects[i]->is_referenced = true;
        if (query->checks_loans) {
            query->objects[i]->is_lent =
                query->map->slots_version >= lent_version;
        }
    }
    return 0;
}

int __wrap_slot_change_finish_move(Gabion__ClusterMap *map, uint64_t number)
{
    return holds_move ? -EAGAIN : __real_slot_change_finish_move(map, number);
}

bool __wrap_newest_map_await_moves(struct rpc_client *rpc,
                                   struct cluster_map **map,
                                   int64_t *deadline_ms)
{
    holds_move = false;
    return __real_newest_map_await_moves(rpc, map, deadline_ms);
}

/* These two make a drain search the metadata, as if it left a single node. */
uint32_t __wrap_node_change_narrow(Gabion__ClusterMap *,
                                   const Gabion__ChangeNodeRequest *)
{
    return 1;
}

int __wrap_node_change_apply(Gabion__ClusterMap *,
                             const Gabion__ChangeNodeRequest *,
                             struct errmsg *)
{
    return 0;
}

static bool has_advanced(const struct cluster_map *before, size_t node_index)
{
    const struct cluster_query query = {
        .nodes = &before->nodes[node_index],
        .n_seeds = 1,
        .cluster = before->id,
        .deadline_ms = clock_mono_ms() + NODE_WORLD_PATIENCE_MS,
    };
    struct cluster_map *map = nullptr;
    bool has = cluster_client_get_map(world.rpc, &query, &map, nullptr) == 0 &&
               map->version > before->version &&
               (holds_move ? map->n_moves > 0
                           : map->slots_version > before->slots_version);

    cluster_map_unref(map);
    return has;
}

/* Move SLOT to the other shard, as the balancer would. Returns a reference to
 * the map from before. */
static struct cluster_map *move_slot(void)
{
    struct cluster_map *before = node_world_get_map(&world);
    Gabion__SetShards body = GABION__SET_SHARDS__INIT;
    uint8_t shards[METADATA_SLOTS] = { 0 };
    struct errmsg msg = { "" };

    memset(&shards[SLOT], 1, METADATA_SLOTS - SLOT);
    shards[SLOT] = before->slot_shard[SLOT] == 0;
    body.n_shards = 2;
    body.slot_shard = (ProtobufCBinaryData){ sizeof shards, shards };
    body.automatic = true;
    OK(map_change_administer(
        world.rpc, before,
        &ADMINISTER_REQUEST(.body_case =
                                GABION__ADMINISTER_REQUEST__BODY_SHARDS,
                            .shards = &body),
        &msg));
    /* A command may get its next map from any node. */
    for (size_t i = 0; i < before->n_nodes; i++) {
        for (int64_t since_ms = 0; !has_advanced(before, i);) {
            keep_waiting(&since_ms);
        }
    }
    return before;
}

/* Run a command with an outdated map. Its output must contain `expected`. */
static void run(const char *command, const char *expected)
{
    static const struct tree_group *const groups[] = { COMMAND_LIST };
    char line[256], output[4096] = "";
    struct errmsg msg = { "" };
    char *argv[16] = { nullptr };
    struct tree_call call;
    int argc = 0;
    int rc;

    (void)snprintf(line, sizeof line, "gabion %s --cluster %s", command,
                   world.addresses[1]);
    for (char *rest = line; rest != nullptr;) {
        argv[argc++] = strsep(&rest, " ");
    }
    OK(tree_arguments_parse(groups, argc, argv, &call, &msg));
    call.rpc = world.rpc;
    call.map = move_slot();
    call.file = fmemopen(output, sizeof output - 1, "w");
    rc = call.command->run(&call, &msg);
    OK(fclose(call.file));
    cluster_map_unref(call.map);
    tree_call_close(&call);
    ck_assert_msg(rc == 0 && strstr(output, expected) != nullptr,
                  "%s: %d %s %s", command, rc, msg.text, output);
}

/* Create a directory in the root and in SLOT, with a file. */
static struct fs_name make_file(const char *directory)
{
    const struct fs_properties properties = noted("");
    struct fs_name file = { .name = "file" };
    struct fs_info made;

    OK(fs_whole_mkdir(one, (struct fs_name){ fs_root(one), directory },
                      &properties, &(struct fs_placement){ .slot = SLOT },
                      &made));
    file.parent = made.ino;
    (void)put(file, 1, SHORT_SIZE);
    return file;
}

START_TEST(usage_is_read_from_the_new_shard)
{
    struct usage_total total = { .ino = make_file("used").parent };
    struct cluster_map *map = move_slot();
    const struct usage_client client = { .rpc = world.rpc,
                                         .map = map,
                                         .timeout_ms = NODE_WORLD_PATIENCE_MS };

    OK(tree_path_measure(&client, &total));
    ck_assert(total.is_known);
    cluster_map_unref(map);
    run("du /used", "/used");
    run("du / --depth 2", "/used");
}
END_TEST

/* Empty the trash of /kept, with a move before each step. */
static void empty_in_steps(uint64_t directory)
{
    struct tree_call call = { .rpc = world.rpc, .map = move_slot() };
    struct errmsg msg = { "" };
    struct trash_view view;
    Gabion__TrashRule rule;

    trash_view_init(&view, &call, &msg);
    (void)snprintf(view.top.path, sizeof view.top.path, "/kept");
    OK(trash_rules_get(&view.rules, directory, &rule));
    ck_assert_uint_eq(rule.keep_s, 86400);
    cluster_map_unref(move_slot());
    OK(trash_view_load(&view));
    ck_assert_uint_eq(view.n_items, 1);
    view.items[0].is_chosen = true;
    view.items[0].entry->until_ms = 0;
    cluster_map_unref(move_slot());
    OK(trash_view_store(&view));
    trash_view_close(&view);
    cluster_map_unref(call.map);
}

START_TEST(the_trash_follows_its_slots)
{
    struct fs_name file = make_file("kept");

    run("trash set /kept --keep 1d", "/kept");
    OK(fs_whole_remove(one, file, ANY, nullptr));
    run("trash restore /kept/file", "restored 1 entry");
    OK(fs_whole_remove(one, file, ANY, nullptr));
    empty_in_steps(file.parent);
    run("trash list /kept", "nothing in the trash");
}
END_TEST

START_TEST(fsck_waits_for_a_move)
{
    run("fsck --metadata", "between shards");
}
END_TEST

/* The move ends just after the owner's reply, or only when fsck waits. */
START_TEST(fsck_misses_no_loan_that_a_move_has_yet_to_take)
{
    struct checked_object object = { .info.id.session = 1 };
    struct errmsg msg = { "" };
    struct cluster_map *map = nullptr;
    struct loan_check check = { .rpc = world.rpc, .map = &map, .msg = &msg };
    uint32_t owner;
    size_t n = 1;

    holds_move = _i == 1;
    map = move_slot();
    lent_version = map->slots_version + 1;
    owner = map->slot_shard[SLOT];
    object.info.id.serial = object_serial(owner, 1);
    loan_check_page(&check, 1 - owner, &object, &n);
    cluster_map_unref(map);
    OK(check.rc);
    ck_assert(object.is_lent);
    ck_assert_uint_eq(check.n_restored, 0);
    ck_assert_uint_eq(n, 0);
}
END_TEST

START_TEST(a_search_of_the_planner_waits_for_a_move)
{
    struct errmsg msg = { "" };
    struct cluster_map *map;

    (void)make_file("wide");
    holds_move = true;
    map = move_slot();
    FAILS(CALL_CHANGE_NODE(TO_PLANNER(world.rpc, map, &msg), nullptr, .node = 3,
                           .change = GABION__NODE_CHANGE__NODE_DRAIN),
          ENOSPC);
    cluster_map_unref(map);
}
END_TEST

static int note_first_path(void *path, const struct feed_event *event)
{
    if (*(char *)path == '\0' && event->kind != FEED_GAP) {
        (void)snprintf(path, NAME_MAX, "%s", event->at.path);
    }
    return 0;
}

static uint64_t make_in_slot(uint64_t parent, const char *name)
{
    const struct fs_properties properties = noted("");
    struct fs_info made;

    OK(fs_whole_mkdir(one, (struct fs_name){ parent, name }, &properties,
                      &(struct fs_placement){ .slot = SLOT }, &made));
    return made.ino;
}

static struct feed *start_feed(uint64_t root)
{
    const struct feed_config config = { .root = root, .keep_s = 3600 };
    char path[NAME_MAX] = "";
    struct feed *feed;

    OK(fs_open_feed(two, &config, &feed, nullptr));
    for (int64_t since_ms = 0; !feed_is_started(feed);
         keep_waiting(&since_ms)) {
        OK(feed_read(feed, 0, note_first_path, path));
    }
    return feed;
}

/* Closes the feed. */
static void expect_first_path(struct feed *feed, const char *expected)
{
    char path[NAME_MAX] = "";

    for (int64_t since_ms = 0; path[0] == '\0'; keep_waiting(&since_ms)) {
        OK(feed_read(feed, 0, note_first_path, path));
    }
    feed_close(feed);
    ck_assert_str_eq(path, expected);
}

START_TEST(a_listener_skips_a_hard_link_that_spans_a_move)
{
    const struct fs_name file = { make_in_slot(dir, "linked"), "file" };
    const struct fs_setattr set = { .valid = FS_SET_MODE, .mode = 0600 };
    struct fs_entry entry;
    struct feed *feed;

    (void)put(file, 1, 10);
    OK(fs_lookup(mounted.client, file.parent, "file", &entry));
    feed = start_feed(file.parent);
    OK(fs_setattr(&mounted, entry.ino, &set, &entry.attr));
    OK(fs_sync(mounted.client));
    OK(fs_link(mounted.client, entry.ino, file.parent, "link", &entry));
    OK(fs_sync(mounted.client));
    cluster_map_unref(move_slot());
    OK(fs_unlink(mounted.client, file.parent, "link"));
    OK(fs_sync(mounted.client));
    expect_file(file, 1, 10); /* the new map */
    expect_first_path(feed, "file");
    fs_forget(mounted.client, entry.ino, 2);
}
END_TEST

START_TEST(a_listener_finds_old_names_in_the_former_shard)
{
    uint64_t root = make_in_slot(dir, "root");
    uint64_t inner = make_in_slot(make_in_slot(root, "old"), "inner");
    uint64_t elsewhere[] = { make_dir("a", 0), make_dir("b", 1) };
    struct feed *feed = start_feed(root);

    (void)put((struct fs_name){ inner, "file" }, 1, 10);
    OK(fs_rename(&mounted, root, "old", root, "new", 0));
    OK(fs_sync(mounted.client));
    for (size_t i = 0; i < 2; i++) { /* the arrival is not the next record */
        (void)put((struct fs_name){ elsewhere[i], "file" }, 1, 10);
    }
    cluster_map_unref(move_slot());
    expect_file((struct fs_name){ inner, "file" }, 1, 10); /* the new map */
    expect_first_path(feed, "old/inner/file");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("moved_slots");
    TCase *tcase = add_whole_case(suite);

    tcase_add_test(tcase, usage_is_read_from_the_new_shard);
    tcase_add_test(tcase, the_trash_follows_its_slots);
    tcase_add_test(tcase, a_listener_finds_old_names_in_the_former_shard);
    tcase_add_test(tcase, a_listener_skips_a_hard_link_that_spans_a_move);
    tcase_add_test(tcase, fsck_waits_for_a_move);
    tcase_add_loop_test(tcase, fsck_misses_no_loan_that_a_move_has_yet_to_take,
                        0, 2);
    tcase_add_test(tcase, a_search_of_the_planner_waits_for_a_move);
    return run_suite(suite);
}
