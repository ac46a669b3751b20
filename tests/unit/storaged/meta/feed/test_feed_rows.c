/* What a shard records, keeps and shows of its changes. */
#include <stdio.h>

#include <check.h>

#include "cluster/meta/feed_record.h"
#include "cluster/meta/ino.h"
#include "common/feature.h"
#include "proto/wire.h"
#include "storaged/meta/apply/feed_order.h"
#include "storaged/meta/db/meta_feed.h"
#include "storaged/meta/feed/feed_read.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned EPOCH = 7;
constexpr unsigned REALM = 3;
constexpr unsigned TABLE_SIZE = 100000;

static struct meta_fixture f;
static struct cluster_map map;
static Gabion__ReadFeedReply *page;

static void change_feed(uint64_t epoch, uint64_t n_reuses)
{
    Gabion__ChangeFeed op = GABION__CHANGE_FEED__INIT;

    op.epoch = epoch;
    op.size_max = TABLE_SIZE;
    op.n_reuses = n_reuses;
    ck_assert_int_eq(
        meta_fixture_apply_own(&f, GABION__OP__BODY_CHANGE_FEED, &op)->error,
        0);
}

static void set_up(void)
{
    meta_fixture_open(&f);
    meta_fixture_migrate(&f, FEATURE_LEVEL_MAX);
    change_feed(EPOCH, 0);
    map.n_reuses[REALM] = 0;
}

static void tear_down(void)
{
    gabion__read_feed_reply__free_unpacked(page, nullptr);
    page = nullptr;
    meta_fixture_check_and_close(&f);
}

static void read_page(uint32_t realm, uint64_t offset)
{
    const struct feed_scope scope = { &map, realm };
    Gabion__FeedPosition from = GABION__FEED_POSITION__INIT;

    from.epoch = EPOCH;
    from.offset = offset;
    gabion__read_feed_reply__free_unpacked(page, nullptr);
    page = wire_new(&gabion__read_feed_reply__descriptor);
    ck_assert_int_eq(feed_read_page(f.reader, &scope, &from, page), 0);
}

static bool learns_name(uint32_t realm, uint64_t ino)
{
    const struct feed_scope scope = { &map, realm };
    Gabion__ReadFeedNamesRequest request =
        GABION__READ_FEED_NAMES_REQUEST__INIT;
    Gabion__FeedName question = GABION__FEED_NAME__INIT;
    Gabion__FeedName *questions[] = { &question };
    Gabion__ReadFeedNamesReply *reply =
        wire_new(&gabion__read_feed_names_reply__descriptor);
    bool learns;

    question.ino = ino;
    request.name = questions;
    request.n_name = 1;
    ck_assert_int_eq(feed_read_names(f.reader, &scope, &request, reply), 0);
    learns = reply->name[0]->name.len > 0;
    gabion__read_feed_names_reply__free_unpacked(reply, nullptr);
    return learns;
}

START_TEST(nothing_is_stored_without_a_recording)
{
    (void)meta_fixture_file(&f, FILESYSTEM_ROOT, "recorded");
    change_feed(0, 0);
    (void)meta_fixture_file(&f, FILESYSTEM_ROOT, "missed");
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM feed"), 0);
    change_feed(EPOCH + 1, 0);
    read_page(0, 0);
    ck_assert(page->has_gap);
}
END_TEST

START_TEST(a_position_within_a_row_survives_a_restart)
{
    (void)meta_fixture_file(&f, FILESYSTEM_ROOT, "a");
    ck_assert_int_eq(meta_fixture_unlink(&f, FILESYSTEM_ROOT, "b", false),
                     ENOENT);
    ck_assert_int_eq(
        meta_fixture_rename(&f, FILESYSTEM_ROOT, "a", FILESYSTEM_ROOT, "b", 0),
        0);
    read_page(0, 0);
    ck_assert_uint_eq(page->n_record, 3);
    meta_fixture_reopen(&f);
    (void)meta_fixture_file(&f, FILESYSTEM_ROOT, "c");
    read_page(0, page->record[1]->next);
    ck_assert_uint_eq(page->n_record, 2);
    ck_assert(wire_is_text(&page->record[0]->name, "b"));
    ck_assert(wire_is_text(&page->record[1]->name, "c"));
}
END_TEST

START_TEST(old_records_make_way_and_leave_a_gap)
{
    int64_t size;

    for (unsigned i = 0; i < 1000; i++) {
        char name[256];

        (void)snprintf(name, sizeof name, "%0255u", i);
        (void)meta_fixture_file(&f, FILESYSTEM_ROOT, name);
    }
    size = meta_fixture_query(&f, "SELECT sum(length(records)) FROM feed");
    ck_assert(size >= TABLE_SIZE && size / 2 < TABLE_SIZE);
    read_page(0, 0);
    ck_assert(page->has_gap);
    read_page(0, page->next->offset - (uint64_t)size);
    ck_assert(!page->has_gap && page->has_more);
}
END_TEST

START_TEST(a_recovery_ends_the_recording)
{
    Gabion__Leap leap = GABION__LEAP__INIT;

    leap.by = 1000;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_LEAP, &leap);
    change_feed(EPOCH + 1, 0);
    read_page(0, 0);
    ck_assert(page->has_gap);
}
END_TEST

START_TEST(a_confined_client_sees_only_its_own_volume)
{
    uint64_t outside = meta_fixture_directory(&f, FILESYSTEM_ROOT, "outside");
    uint64_t volume;
    uint64_t inside;

    f.next_ino = ino_in_realm(f.next_ino, REALM);
    volume = meta_fixture_directory(&f, outside, "volume");
    inside = meta_fixture_directory(&f, volume, "inside");
    ck_assert_int_eq(meta_fixture_unlink(&f, volume, "inside", true), 0);
    read_page(REALM, 0);
    ck_assert_uint_eq(page->n_record, 2);
    ck_assert_uint_eq(page->n_client, 0);
    ck_assert(learns_name(REALM, inside) && learns_name(0, volume));
    ck_assert(!learns_name(REALM, volume) && !learns_name(REALM, outside));

    map.n_reuses[REALM] = 1; /* the number goes to another volume */
    change_feed(EPOCH, 1);
    read_page(REALM, 0);
    ck_assert(page->has_gap && page->n_record == 0);
    ck_assert(!learns_name(REALM, inside));
}
END_TEST

static Gabion__FeedRecord *add_record(Gabion__FeedRow *row,
                                      Gabion__RecordKind kind,
                                      const char *name)
{
    Gabion__FeedRecord *record = WIRE_ADD(row, record, feed_record);

    ck_assert_ptr_nonnull(record);
    record->kind = kind;
    record->ino = 7;
    record->parent = 5;
    ck_assert_int_eq(wire_copy(&record->name, name, strlen(name)), 0);
    return record;
}

START_TEST(a_commit_precedes_a_later_link_in_another_shard)
{
    Gabion__FeedRow *row = gabion__feed_row__unpack(nullptr, 0, nullptr);
    Gabion__FeedRecord *link;

    ck_assert_ptr_nonnull(row);
    link = add_record(row, GABION__RECORD_KIND__RECORD_LINK, "new");
    link->tie = RECORD_TIE_IS_SHARED | 1;
    link->time_ns = 1;
    (void)add_record(row, GABION__RECORD_KIND__RECORD_INODE, "");
    (void)add_record(row, GABION__RECORD_KIND__RECORD_INODE, "new");
    (void)add_record(row, GABION__RECORD_KIND__RECORD_INODE, "old");
    ck_assert_int_eq(feed_order_commit(row, 1), 0);
    ck_assert_uint_eq(row->n_record, 3);
    ck_assert_uint_eq(row->record[0]->name.len, 0);
    ck_assert(wire_is_text(&row->record[1]->name, "old"));
    ck_assert_ptr_eq(row->record[2], link);
    gabion__feed_row__free_unpacked(row, nullptr);
}
END_TEST

static uint64_t feed_end(void)
{
    return (uint64_t)meta_fixture_query(&f, "SELECT max(feed.end) FROM feed");
}

/* Ask for a name in the root at `offset`, as if its slot had moved at `move`.
 */
static void expect_across_move(uint64_t ino,
                               uint64_t offset,
                               uint64_t move,
                               const char *expected)
{
    const struct feed_scope scope = { &map, 0 };
    Gabion__ReadFeedNamesRequest request =
        GABION__READ_FEED_NAMES_REQUEST__INIT;
    Gabion__FeedName question = GABION__FEED_NAME__INIT;
    Gabion__FeedName *questions[] = { &question };
    Gabion__ReadFeedNamesReply *source =
        wire_new(&gabion__read_feed_names_reply__descriptor);
    Gabion__ReadFeedNamesReply *target =
        wire_new(&gabion__read_feed_names_reply__descriptor);
    const ProtobufCBinaryData *name;

    question.ino = ino;
    question.parent = FILESYSTEM_ROOT;
    request.name = questions;
    request.n_name = 1;
    request.offset = offset;
    request.end = move;
    ck_assert_int_eq(feed_read_names(f.reader, &scope, &request, source), 0);
    ck_assert_uint_eq(source->name[0]->name.len, 0);
    request.name = source->name;
    request.offset = move;
    request.end = 0;
    ck_assert_int_eq(feed_read_names(f.reader, &scope, &request, target), 0);
    name = &target->name[0]->name;
    ck_assert_msg(wire_is_text(name, expected), "the name is %.*s",
                  (int)name->len, (const char *)name->data);
    gabion__read_feed_names_reply__free_unpacked(source, nullptr);
    gabion__read_feed_names_reply__free_unpacked(target, nullptr);
}

START_TEST(the_name_of_an_arrival_survives_a_move_of_slots)
{
    static const size_t lengths[] = { 1, 7, 8, 255 };
    const uint64_t from = meta_fixture_directory(&f, FILESYSTEM_ROOT, "from");
    const uint64_t ino = meta_fixture_file(&f, from, "file");
    const uint64_t offset = feed_end();
    char name[256] = "";
    uint64_t move;

    for (size_t i = 0; i < lengths[_i]; i++) {
        name[i] = (char)(255 - i % 200);
    }
    ck_assert_int_eq(
        meta_fixture_rename(&f, from, "file", FILESYSTEM_ROOT, name, 0), 0);
    move = feed_end();
    ck_assert_int_eq(meta_fixture_link(&f, ino, FILESYSTEM_ROOT, "link"), 0);
    expect_across_move(ino, offset, move, name);
    ck_assert_int_eq(meta_fixture_unlink(&f, FILESYSTEM_ROOT, name, false), 0);
    expect_across_move(ino, offset, move, name);
}
END_TEST

/* The target of the move has the inode, and thus its half of the removal. */
START_TEST(a_removed_link_is_no_answer_after_a_move_of_slots)
{
    const uint64_t ino = meta_fixture_file(&f, FILESYSTEM_ROOT, "file");
    const uint64_t offset = feed_end();
    const Gabion__Op op = GABION__OP__INIT;
    Gabion__FeedRecord *half;
    uint64_t move;

    ck_assert_int_eq(meta_fixture_link(&f, ino, FILESYSTEM_ROOT, "link"), 0);
    ck_assert_int_eq(meta_fixture_unlink(&f, FILESYSTEM_ROOT, "link", false),
                     0);
    move = feed_end();
    ck_assert_int_eq(meta_feed_add(f.db, &op, &half), 0);
    half->kind = GABION__RECORD_KIND__RECORD_LINK;
    half->parent = FILESYSTEM_ROOT;
    half->old_ino = ino;
    ck_assert_int_eq(wire_copy(&half->name, "link", 4), 0);
    (void)meta_fixture_file(&f, FILESYSTEM_ROOT, "stores the row");
    expect_across_move(ino, offset, move, "file");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("feed_rows");
    TCase *tcase = tcase_create("rows");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, nothing_is_stored_without_a_recording);
    tcase_add_test(tcase, a_position_within_a_row_survives_a_restart);
    tcase_add_test(tcase, old_records_make_way_and_leave_a_gap);
    tcase_add_test(tcase, a_recovery_ends_the_recording);
    tcase_add_test(tcase, a_confined_client_sees_only_its_own_volume);
    tcase_add_loop_test(tcase, the_name_of_an_arrival_survives_a_move_of_slots,
                        0, 4);
    tcase_add_test(tcase, a_removed_link_is_no_answer_after_a_move_of_slots);
    suite_add_tcase(suite, tcase);
    tcase_add_test(tcase, a_commit_precedes_a_later_link_in_another_shard);
    return run_suite(suite);
}
