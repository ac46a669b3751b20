#include <stdio.h>
#include <string.h>

#include "cluster/map/slot_set.h"
#include "common/feature.h"
#include "proto/annotation.pb-c.h"
#include "proto/wire.h"
#include "storaged/meta/snapshot/changes.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned ROOT = 1;
constexpr uint64_t BLOCK = 4096;

static struct meta_fixture f;
static struct slot_set slots;
static uint64_t file;

static void take(uint64_t number)
{
    ck_assert_int_eq(meta_fixture_history(&f, HISTORY_OP(BEGIN_EPOCH), number),
                     0);
}

static void setup(void)
{
    meta_fixture_open(&f);
    (void)meta_fixture_symlink(&f, ROOT, "early");
    meta_fixture_migrate(&f, FEATURE_LEVEL_HISTORY);
    slots = (struct slot_set){ { 1 } };
    file = meta_fixture_file(&f, ROOT, "file");
    ck_assert_int_eq(meta_fixture_write(&f, file, 0, 65536), 0);
}

static void teardown(void)
{
    meta_fixture_close(&f);
}

static void print_page(const Gabion__ChangesReply *page, FILE *out)
{
    if (page->error != 0) {
        (void)fputs(strerrorname_np(page->error), out);
    }
    for (size_t i = 0; i < page->n_entry; i++) {
        const Gabion__EntryChange *entry = page->entry[i];

        (void)fprintf(out, "%s%s%.*s ", entry->older_ino != 0 ? "-" : "",
                      entry->newer_ino != 0 ? "+" : "", (int)entry->name.len,
                      entry->name.data);
    }
    for (size_t i = 0; i < page->n_inode; i++) {
        if (page->inode[i]->ino != ROOT) {
            (void)fputs(page->inode[i]->has_other_data ? "data " : "attr ",
                        out);
        }
    }
}

static void expect(uint64_t older,
                   uint64_t newer,
                   uint32_t limit,
                   const char *wanted)
{
    Gabion__ChangesRequest request = GABION__CHANGES_REQUEST__INIT;
    Gabion__ChangesReply *last = nullptr;
    char text[256] = "";
    FILE *out = fmemopen(text, sizeof text, "w");

    request.older = older;
    request.newer = newer;
    request.slots = wire_bytes(&slots, sizeof slots);
    request.limit = limit;
    do {
        Gabion__ChangesReply *page;

        ck_assert_int_eq(changes_list(f.reader, &request, &page), 0);
        ck_assert_uint_le(page->n_entry, limit);
        print_page(page, out);
        gabion__changes_reply__free_unpacked(last, nullptr);
        last = page;
        request.cursor = page->next;
    } while (request.cursor != nullptr);
    gabion__changes_reply__free_unpacked(last, nullptr);
    (void)fclose(out);
    ck_assert_str_eq(text, wanted);
}

/* Compare the file in blocks of 4 KiB: "d" is new data, "h" a new hole. */
static void expect_ranges(uint64_t older,
                          uint64_t newer,
                          uint32_t limit,
                          const char *wanted)
{
    Gabion__ChangedRangesRequest request = GABION__CHANGED_RANGES_REQUEST__INIT;
    char text[] = "....................";

    request.older = older;
    request.newer = newer;
    request.ino = file;
    request.limit = limit;
    do {
        Gabion__ChangedRangesReply *page;

        ck_assert_int_eq(changes_ranges(f.reader, &request, &page), 0);
        ck_assert_int_eq(page->error, 0);
        for (size_t i = 0; i < page->n_range; i++) {
            const Gabion__ChangedRange *range = page->range[i];

            ck_assert_uint_ge(range->offset, request.offset);
            ck_assert_uint_le(range->offset + range->length,
                              strlen(text) * BLOCK);
            memset(text + range->offset / BLOCK, range->is_hole ? 'h' : 'd',
                   range->length / BLOCK);
        }
        request.offset = page->next;
        gabion__changed_ranges_reply__free_unpacked(page, nullptr);
    } while (request.offset != 0);
    ck_assert_str_eq(text, wanted);
}

START_TEST(pages_of_any_size_list_new_data_and_new_holes)
{
    take(1);
    ck_assert_int_eq(meta_fixture_write(&f, file, BLOCK, BLOCK), 0);
    ck_assert_int_eq(meta_fixture_allocate(&f, file, 4 * BLOCK, 3 * BLOCK, 2),
                     0);
    ck_assert_int_eq(meta_fixture_set_size(&f, file, 12 * BLOCK), 0);
    take(2);
    ck_assert_int_eq(meta_fixture_clone(&f, file, 0, file, 5 * BLOCK, BLOCK),
                     0);
    ck_assert_int_eq(meta_fixture_write(&f, file, 18 * BLOCK, BLOCK), 0);
    take(3);
    ck_assert_int_eq(meta_fixture_write(&f, file, 0, 9 * BLOCK), 0);
    expect_ranges(1, 2, (uint32_t)_i, ".d..hhh.............");
    expect_ranges(2, 3, (uint32_t)_i, ".....d............d.");
    expect_ranges(1, 3, (uint32_t)_i, ".d..hdh.....hhhh..d.");
    expect_ranges(0, 3, (uint32_t)_i, "dddd.d.ddddd......d.");
}
END_TEST

START_TEST(a_cut_is_a_hole_although_its_extents_remain)
{
    for (uint64_t i = 0; i < 9000; i++) {
        ck_assert_int_eq(meta_fixture_write(&f, file, BLOCK + i, 1), 0);
    }
    take(1);
    ck_assert_int_eq(meta_fixture_allocate(&f, file, BLOCK, 9 * BLOCK, 2), 0);
    take(2);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT count(*) FROM cut"), 1);
    expect_ranges(0, 2, 8192, "d.........dddddd....");
}
END_TEST

START_TEST(pages_of_any_size_list_each_net_change_once)
{
    uint64_t other = meta_fixture_file(&f, ROOT, "other");

    (void)meta_fixture_file(&f, ROOT, "again");
    (void)meta_fixture_file(&f, ROOT, "victim");
    ck_assert_int_eq(meta_fixture_set_xattr(&f, other, "user.a", "1", 1, 0), 0);
    take(1);
    (void)meta_fixture_file(&f, ROOT, "brief");
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "again", false), 0);
    take(2);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "other", ROOT, "away", 0),
                     0);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "away", ROOT, "other", 0),
                     0);
    ck_assert_int_eq(meta_fixture_rename(&f, ROOT, "brief", ROOT, "victim", 0),
                     0);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "early", false), 0);
    (void)meta_fixture_file(&f, ROOT, "again");
    (void)meta_fixture_file(&f, meta_fixture_directory(&f, ROOT, "new"), "x");
    ck_assert_int_eq(meta_fixture_set_xattr(&f, other, "user.a", "2", 1, 0), 0);
    ck_assert_int_eq(meta_fixture_write(&f, file, 0, 4096), 0);
    take(5);
    (void)meta_fixture_file(&f, ROOT, "later");
    expect(1, 2, (uint32_t)_i, "-again +brief ");
    expect(1, 5, (uint32_t)_i, "-early -+again -+victim +new attr data ");
}
END_TEST

START_TEST(moving_data_is_no_change)
{
    Gabion__ClaimObject claim = GABION__CLAIM_OBJECT__INIT;
    Gabion__MoveExtents move = GABION__MOVE_EXTENTS__INIT;
    Gabion__MovedPiece piece = GABION__MOVED_PIECE__INIT;
    uint8_t ids[2][OBJECT_ID_SIZE];
    Gabion__ObjectInfo copy;

    take(1);
    object_id_encode(&(struct object_id){ f.session, f.serial }, ids[0]);
    copy = meta_fixture_object(&f, 65536, ids[1]);
    claim.number =
        (uint64_t)meta_fixture_query(&f, "SELECT next_object FROM counter");
    object_id_encode(&(struct object_id){ OBJECT_SESSION_SHARD, claim.number },
                     ids[1]);
    piece.ino = file;
    piece.length = 65536;
    move.object = &copy;
    move.old = &(ProtobufCBinaryData){ OBJECT_ID_SIZE, ids[0] };
    move.n_old = 1;
    move.piece = (Gabion__MovedPiece *[]){ &piece };
    move.n_piece = 1;
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_CLAIM_OBJECT, &claim);
    (void)meta_fixture_apply_own(&f, GABION__OP__BODY_MOVE_EXTENTS, &move);
    ck_assert_int_eq(meta_fixture_query(&f, "SELECT session FROM extent"),
                     INT64_MAX);
    take(2);
    expect(1, 2, 100, "");
    expect_ranges(1, 2, 8, "....................");
}
END_TEST

START_TEST(the_progress_of_lifecycle_rules_is_no_change)
{
    Gabion__S3__Lifecycle lifecycle = GABION__S3__LIFECYCLE__INIT;
    Gabion__Annotate op = GABION__ANNOTATE__INIT;
    Gabion__S3__Annotation annotation;
    Gabion__S3__Bucket bucket;
    uint8_t bytes[3][64];

    gabion__s3__annotation__init(&annotation);
    gabion__s3__bucket__init(&bucket);
    annotation.bucket = &bucket;
    bucket.lifecycle = &lifecycle;
    op.ino = meta_fixture_directory(&f, ROOT, "bucket");
    for (uint32_t i = 0; i < 3; i++) {
        lifecycle.pass_s = lifecycle.phase = i;
        lifecycle.generation = i / 2;
        op.expected = op.annotation;
        op.annotation = wire_bytes(
            bytes[i], gabion__s3__annotation__pack(&annotation, bytes[i]));
        ck_assert_int_eq(
            meta_fixture_run(&f, GABION__OP__BODY_ANNOTATE, &op)->error, 0);
        take(i + 1);
    }
    expect(1, 2, 100, "");
    expect(2, 3, 100, "attr ");
}
END_TEST

START_TEST(bad_requests_are_refused)
{
    take(1);
    take(2);
    expect(2, 1, 100, "EINVAL");
    expect(0, 1, 100, "EINVAL");
    expect(1, 2, 0, "EINVAL");
    expect(1, 3, 100, "ESTALE");
    slot_set_add(&slots, METADATA_SLOTS - 1);
    expect(1, 2, 100, "EBADSLT");
}
END_TEST

static void expect_locations(uint64_t ino, uint64_t parent, const char *wanted)
{
    Gabion__LocateRequest request = GABION__LOCATE_REQUEST__INIT;
    Gabion__LocateReply *reply;
    char text[256] = "";
    FILE *out = fmemopen(text, sizeof text, "w");

    request.snapshot = 1;
    request.ino = &ino;
    request.n_ino = 1;
    request.parent = &parent;
    request.n_parent = parent != 0;
    ck_assert_int_eq(changes_locate(f.reader, &request, &reply), 0);
    ck_assert_uint_eq(reply->n_done, 1);
    for (size_t i = 0; i < reply->n_location; i++) {
        const Gabion__Location *found = reply->location[i];

        (void)fprintf(out, "%d/%.*s ", (int)found->parent, (int)found->name.len,
                      found->name.len > 0 ? (char *)found->name.data : "");
    }
    gabion__locate_reply__free_unpacked(reply, nullptr);
    (void)fclose(out);
    ck_assert_str_eq(text, wanted);
}

START_TEST(names_are_located_as_they_were)
{
    ck_assert_int_eq(meta_fixture_link(&f, file, ROOT, "link"), 0);
    take(1);
    ck_assert_int_eq(meta_fixture_unlink(&f, ROOT, "link", false), 0);
    expect_locations(file, 0, "1/link 1/ ");
    expect_locations(file, ROOT, "1/file 1/link ");
    expect_locations(ROOT, 0, "");
    expect_locations(meta_fixture_file(&f, ROOT, "later"), 0, "");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("changes");
    TCase *tc = tcase_create("changes");

    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_set_timeout(tc, 60);
    tcase_add_loop_test(tc, pages_of_any_size_list_each_net_change_once, 1, 6);
    tcase_add_loop_test(tc, pages_of_any_size_list_new_data_and_new_holes, 1,
                        8);
    tcase_add_test(tc, a_cut_is_a_hole_although_its_extents_remain);
    tcase_add_test(tc, moving_data_is_no_change);
    tcase_add_test(tc, the_progress_of_lifecycle_rules_is_no_change);
    tcase_add_test(tc, bad_requests_are_refused);
    tcase_add_test(tc, names_are_located_as_they_were);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
