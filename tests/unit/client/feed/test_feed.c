/* A listener and its events, on real nodes. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "tests/lib/whole_clients.h"
#include "tests/run_suite.h"

#include "client/feed/feed_impl.h"

static struct feed *feed;
static char events[4096];
static bool skips_modify;
static int refusal; /* of the next event */

static int note(void *, const struct feed_event *event)
{
    static const char *const kinds[] = { "create", "delete", "move", "modify",
                                         "attrib", "close",  "gap" };
    size_t length = strlen(events);
    bool is_move = event->kind == FEED_MOVE;

    if (refusal == 0 && !(skips_modify && event->kind == FEED_MODIFY)) {
        (void)snprintf(events + length, sizeof events - length, "%s %s%s%s;",
                       event->is_published ? "put" : kinds[event->kind],
                       is_move ? event->from.path : "", is_move ? " " : "",
                       event->kind != FEED_GAP ? event->at.path : "");
    }
    return refusal;
}

static int read_some(int64_t since_ms)
{
    ck_assert_msg(clock_mono_ms() - since_ms < NODE_WORLD_PATIENCE_MS, "%s",
                  events);
    return feed_read(feed, clock_mono_ms() + 100, note, nullptr);
}

/* The listener is `two`. */
static void listen_to(uint64_t root, const char *cursor)
{
    const struct feed_config config = {
        .root = root, .cursor = cursor, .keep_s = 3600, .skips_own = true
    };

    OK(fs_open_feed(two, &config, &feed, nullptr));
    for (int64_t since_ms = clock_mono_ms(); !feed_is_started(feed);) {
        OK(read_some(since_ms));
    }
}

static void stop_listening(void)
{
    feed_close(feed);
    feed = nullptr;
    skips_modify = false;
    events[0] = '\0';
}

static void expect(const char *expected)
{
    for (int64_t since_ms = clock_mono_ms();
         strlen(events) < strlen(expected);) {
        OK(read_some(since_ms));
    }
    ck_assert_str_eq(events, expected);
    events[0] = '\0';
}

static void set_mode(uint64_t ino)
{
    struct fs_attr attr;

    OK(fs_setattr(&mounted, ino,
                  &(struct fs_setattr){ .valid = FS_SET_MODE, .mode = 0700 },
                  &attr));
}

START_TEST(a_close_is_reported_only_when_it_happens)
{
    struct fs_created made;

    listen_to(dir, nullptr);
    OK(fs_create(&mounted, dir, "log", 0644, O_WRONLY, &made));
    expect("create log;");
    OK(fs_write(&mounted, made.file, 0, "line", 4));
    expect("modify log;");
    set_mode(made.entry.ino);
    expect("attrib log;");
    OK(fs_close(made.file, nullptr, nullptr));
    expect("close log;");
    mount_write(made.entry.ino, 1, 4, 100);
    expect("modify log;close log;");
    OK(fs_rename(&mounted, dir, "log", dir, "old", 0));
    OK(fs_unlink(mounted.client, dir, "old"));
    set_mode(dir);
    expect("move log old;delete old;attrib ;");
    fs_forget(mounted.client, made.entry.ino, 1);
}
END_TEST

/* A directory that the mount has leased, in a shard that is known to record. */
static uint64_t listen_to_leased(void)
{
    struct fs_entry made;

    listen_to(dir, nullptr);
    OK(fs_mkdir(&mounted, dir, "leased", 0755, &made));
    expect("create leased;");
    stop_listening();
    listen_to(made.ino, nullptr);
    return made.ino;
}

/* Write-back may come at any moment, so `modify` has no fixed place. */
START_TEST(a_close_keeps_its_place_among_the_changes_of_its_file)
{
    const uint64_t root = listen_to_leased();
    const bool is_synced = _i % 3 > 0;
    struct fs_created made;
    struct fs_entry entry;
    struct fs_info info;

    skips_modify = true;
    OK(fs_create(&mounted, root, "a", 0644, O_WRONLY, &made));
    OK(fs_write(&mounted, made.file, 0, "text", 4));
    OK(fs_rename(&mounted, root, "a", root, "b", 0));
    OK(is_synced ? fs_fsync(made.file) : 0);
    if (_i % 3 == 2) { /* this recalls the lease */
        OK(fs_whole_lookup(one, (struct fs_name){ root, "b" }, &info));
    }
    OK(fs_close(made.file, nullptr, nullptr));
    if (_i < 3) {
        OK(fs_rename(&mounted, root, "b", root, "c", 0));
        expect("create a;move a b;close b;move b c;");
    } else if (_i < 6) {
        OK(fs_link(mounted.client, made.entry.ino, root, "c", &entry));
        OK(fs_unlink(mounted.client, root, "b"));
        expect("create a;move a b;close b;create c;delete b;");
    } else if (_i < 9) {
        OK(fs_setxattr(&mounted, made.entry.ino, "user.a", "b", 1, 0));
        expect("create a;move a b;close b;attrib b;");
    } else {
        OK(is_synced ? 0 : fs_sync(mounted.client));
        OK(fs_unlink(mounted.client, root, "b"));
        expect("create a;move a b;close b;delete b;");
    }
}
END_TEST

START_TEST(a_rename_over_the_root_removes_it)
{
    listen_to(make_dir("root", 0), nullptr);
    (void)make_dir("other", 0);
    OK(fs_rename(&mounted, dir, "other", dir, "root", RENAME_EXCHANGE));
    (void)make_dir("third", 0);
    OK(fs_rename(&mounted, dir, "third", dir, "other", 0));
    expect("delete ;");
}
END_TEST

START_TEST(only_the_changes_of_others_below_the_root_count)
{
    uint64_t root = make_dir("root", 1);
    const struct fs_name inside = { root, "in" };

    listen_to(root, nullptr);
    (void)put(at("out"), 1, 10);
    OK(fs_rename(&mounted, dir, "out", root, "in", 0));
    expect("create in;");
    OK(fs_whole_remove(two, inside, ANY, nullptr));
    (void)put(inside, 1, 10);
    OK(fs_rename(&mounted, root, "in", dir, "out", 0));
    expect("put in;delete in;");
    OK(fs_rmdir(mounted.client, dir, "root"));
    expect("delete ;");
}
END_TEST

START_TEST(paths_are_those_of_the_time_of_the_change)
{
    uint64_t far = make_dir("far", 1);
    uint64_t near = make_dir("near", 0);
    uint64_t file = put((struct fs_name){ far, "a" }, 1, 10).ino;
    char *cursor;

    listen_to(dir, nullptr);
    cursor = feed_cursor(feed);
    stop_listening();
    set_mode(file);
    OK(fs_rename(&mounted, dir, "far", dir, "moved", 0));
    OK(fs_rename(&mounted, far, "a", near, "b", 0));
    set_mode(file);
    OK(fs_unlink(mounted.client, near, "b"));
    OK(fs_rmdir(mounted.client, dir, "moved"));
    OK(fs_rmdir(mounted.client, dir, "near"));
    OK(fs_sync(mounted.client));
    for (uint32_t node = 1; node <= 3; node++) {
        node_world_stop(&world, node);
        node_world_start(&world, node);
    }
    node_world_settle(&world);
    listen_to(dir, cursor);
    free(cursor);
    expect("attrib far/a;move far moved;move moved/a near/b;attrib near/b;"
           "delete near/b;delete moved;delete near;");
}
END_TEST

/* Remove a directory of shard 1 and its file. Then open a listener from before
 * that, which has not asked any shard yet. */
static void listen_to_past_removal(void)
{
    struct feed_config config = { .root = dir, .awaits_transactions = true };
    const struct fs_name file = { make_dir("far", 1), "a" };
    char *cursor;

    (void)put(file, 1, 10);
    listen_to(dir, nullptr);
    for (int64_t since_ms = clock_mono_ms(); !feed_is_drained(feed);) {
        OK(read_some(since_ms));
    }
    config.cursor = cursor = feed_cursor(feed);
    stop_listening();
    OK(fs_whole_remove(one, file, ANY, nullptr));
    OK(fs_rmdir(mounted.client, dir, "far"));
    OK(fs_sync(mounted.client));
    OK(fs_open_feed(two, &config, &feed, nullptr));
    free(cursor);
}

START_TEST(a_removal_waits_for_the_changes_in_a_slow_shard)
{
    const struct feed_item *head = nullptr;

    listen_to_past_removal();
    feed->shards[1].asked_ms = 1; /* it has long been silent */
    feed->shards[1].due_ms = INT64_MAX;
    /* Other listeners give up after half of this time. */
    for (int64_t since_ms = clock_mono_ms();
         head == nullptr || feed->polled_ms < head->received_ms + 1000;
         head = feed_shard_head(&feed->shards[0])) {
        OK(read_some(since_ms));
        ck_assert_str_eq(events, "");
    }
    feed->shards[1].due_ms = 0;
    expect("delete far/a;delete far;");
}
END_TEST

START_TEST(a_removal_does_not_wait_for_records_before_the_start)
{
    listen_to_past_removal();
    feed->shards[1].is_new = true;
    expect("delete far;");
}
END_TEST

START_TEST(a_change_is_reported_for_each_hard_link)
{
    uint64_t file = put(at("first"), 1, 10).ino;
    struct fs_entry entry;

    listen_to(dir, nullptr);
    OK(fs_link(mounted.client, file, dir, "second", &entry));
    set_mode(file);
    expect("create second;attrib first;attrib second;");
    OK(fs_unlink(mounted.client, dir, "first"));
    set_mode(file);
    expect("delete first;attrib second;");
    fs_forget(mounted.client, file, 1);
}
END_TEST

START_TEST(a_link_keeps_its_name_if_its_slot_leaves_and_returns)
{
    const char *expected = "attrib d/first;attrib d/second;delete d/second;";
    const uint64_t parent = make_dir("d", 1);
    const uint64_t file = put((struct fs_name){ parent, "first" }, 1, 10).ino;
    struct feed_move *move = calloc(1, sizeof *move);
    struct feed_config config = { .root = dir };
    struct fs_entry entry;
    char *cursor;

    ck_assert_ptr_nonnull(move);
    listen_to(dir, nullptr);
    OK(fs_link(mounted.client, file, parent, "second", &entry));
    expect("create d/second;");
    config.cursor = cursor = feed_cursor(feed);
    set_mode(file);
    OK(fs_sync(mounted.client));
    OK(fs_unlink(mounted.client, parent, "second"));
    expect(expected);
    for (int64_t since_ms = clock_mono_ms(); !feed_is_drained(feed);) {
        OK(read_some(since_ms));
    }
    *move = (struct feed_move){ .number = 1,
                                .source = 1,
                                .end = feed->shards[1].passed.offset };
    slot_set_add(&move->slots, ino_slot(parent));
    stop_listening();
    OK(fs_open_feed(two, &config, &feed, nullptr));
    feed->moves = move;
    feed->n_moves = 1;
    expect(expected);
    free(cursor);
    fs_forget(mounted.client, file, 1);
}
END_TEST

START_TEST(a_refused_event_comes_again)
{
    int64_t since_ms = clock_mono_ms();
    int rc;

    listen_to(dir, nullptr);
    (void)put(at("file"), 1, 10);
    refusal = -EAGAIN;
    do {
        rc = read_some(since_ms);
    } while (rc == 0);
    refusal = 0;
    FAILS(rc, EAGAIN);
    ck_assert(!feed_is_drained(feed) && feed_has_reached(feed, since_ms));
    ck_assert(!feed_has_reached(feed, clock_mono_ms() + 1));
    expect("put file;");
}
END_TEST

START_TEST(a_cursor_without_positions_gives_a_gap)
{
    struct feed_config config = { .root = dir };
    struct feed *refused = nullptr;
    char *cursor;

    OK(fs_open_feed(two, &config, &feed, nullptr));
    config.cursor = cursor = feed_cursor(feed);
    stop_listening();
    listen_to(dir, cursor);
    cursor[4] = cursor[4] == '0' ? '1' : '0';
    FAILS(fs_open_feed(two, &config, &refused, nullptr), EINVAL);
    free(cursor);
    for (int64_t since_ms = clock_mono_ms(); !feed_is_drained(feed);) {
        OK(read_some(since_ms));
    }
    ck_assert_mem_eq(events, "gap ;", 5);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("feed");
    TCase *tcase = add_whole_case(suite);

    tcase_add_checked_fixture(tcase, nullptr, stop_listening);
    tcase_add_test(tcase, a_close_is_reported_only_when_it_happens);
    tcase_add_loop_test(
        tcase, a_close_keeps_its_place_among_the_changes_of_its_file, 0, 12);
    tcase_add_test(tcase, a_rename_over_the_root_removes_it);
    tcase_add_test(tcase, only_the_changes_of_others_below_the_root_count);
    tcase_add_test(tcase, a_change_is_reported_for_each_hard_link);
    tcase_add_test(tcase, a_removal_waits_for_the_changes_in_a_slow_shard);
    tcase_add_test(tcase, a_removal_does_not_wait_for_records_before_the_start);
    tcase_add_test(tcase, a_link_keeps_its_name_if_its_slot_leaves_and_returns);
    tcase_add_test(tcase, a_refused_event_comes_again);
    tcase_add_test(tcase, a_cursor_without_positions_gives_a_gap);
    tcase_add_test(tcase, paths_are_those_of_the_time_of_the_change);
    return run_suite(suite);
}
