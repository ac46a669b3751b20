/* Packing of small files by a shard, with the blocks of nodes in memory. */
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <check.h>
#include <sqlite3.h>

#include "common/clock.h"
#include "common/object/objio.h"
#include "common/object/objio_impl.h"
#include "common/object/policy.h"
#include "proto/services.pb-c.h"
#include "storaged/convert/meta_migrate.h"
#include "storaged/meta/db/meta_db_internal.h"
#include "storaged/meta/db/meta_inline.h"
#include "storaged/meta/jobs/garbage.h"
#include "storaged/meta/jobs/object_copier.h"
#include "storaged/meta/snapshot/rows/history_list.h"
#include "tests/lib/block_fake.h"
#include "tests/lib/service_fixture.h"
#include "tests/run_suite.h"

constexpr int SOON_MS = 60000;
constexpr unsigned N_FILES = 24;
constexpr unsigned FILE_SIZE = 16000;
constexpr unsigned VALID_POLICY = 64;

static struct block_fake *fake;
static struct objio *objio;
static struct mount mount;
static uint32_t feature_level; /* after restart() */
static uint64_t snapshot;      /* that is read */
static uint64_t files[N_FILES];
static uint8_t contents[N_FILES][FILE_SIZE];
static void (*_Atomic while_copying)(void); /* runs once */

/* Where the first extent of a file is. */
struct place {
    struct object_info object; /* id.session 0: inline */
    uint64_t offset;
    uint64_t length;
    Gabion__Attr attr;
};

static struct disk_scheduler scheduler;

/* The scheduler's clock: on the rewriter's thread, around each stripe. */
static int64_t hooked_clock(void)
{
    void (*run)(void) = atomic_exchange(&while_copying, nullptr);

    if (run != nullptr) {
        run();
    }
    return 0;
}

/* `change` may be NULL. */
static void restart_with(uint32_t rewrite_after_s,
                         const Gabion__ChangeHistory *change)
{
    struct errmsg msg = { "" };
    struct meta_shard_id id;
    struct meta_db *db;
    uint64_t cluster;

    fixture_stop();
    ck_assert_int_eq(meta_db_identify(fixture.path, &cluster, &id, &msg), 0);
    ck_assert_int_eq(meta_db_open(fixture.path, cluster, &id, &db, &msg), 0);
    ck_assert_int_eq(meta_db_begin(db), 0);
    ck_assert_int_eq(meta_migrate(db, feature_level), 0);
    ck_assert(change == nullptr ||
              history_list_change(&db->history, change, nullptr) == 0);
    ck_assert_int_eq(meta_db_commit(db), 0);
    meta_db_close(db);
    fixture.map->rewrite_after_s = rewrite_after_s;
    fixture_start();
}

static void restart(uint32_t rewrite_after_s)
{
    restart_with(rewrite_after_s, nullptr);
}

static void setup(void)
{
    struct objio_config config = { .timeout_ms = SOON_MS };
    struct object_copier_config copier = { .scheduler = &scheduler };

    snapshot = 0;
    while_copying = nullptr;
    feature_level = FEATURE_LEVEL_FLOOR;
    fixture_setup();
    mount = mount_open();
    fake = block_fake_new(FIXTURE_NODES, 1);
    config.io = block_fake_io(fake);
    config.placement = fixture.map->placement;
    ck_assert_int_eq(objio_new(&config, &objio), 0);
    disk_scheduler_init(&scheduler, hooked_clock);
    copier.objio = objio;
    ck_assert_int_eq(object_copier_new(&copier, &fixture.copier), 0);
}

static void teardown(void)
{
    fixture_teardown();
    object_copier_free(fixture.copier);
    objio_free(objio);
    block_fake_free(fake);
}

/* Write new inline bytes at the start of file `i`. */
static void write_file(size_t i, size_t size, int64_t ctime_ns)
{
    static const struct object_id unused = { 1, 1 };
    struct op_box box;

    for (size_t at = 0; at < size; at++) {
        contents[i][at] = (uint8_t)(mount.sequence * 31 + at * 7 + at / 255);
    }
    op_commit(&box, mount.session, ++mount.sequence, files[i], &unused);
    box.body.commit.n_object = 0;
    box.extent.object = 0;
    box.extent.length = box.file.end = size;
    box.extent.data = (ProtobufCBinaryData){ size, contents[i] };
    box.file.ctime_ns = ctime_ns;
    ck_assert_int_eq(fixture_submit_op(&box, nullptr), 0);
}

static uint64_t create(uint64_t parent, size_t number, uint32_t mode)
{
    struct op_box box;
    char name[32];

    (void)snprintf(name, sizeof name, "%o-%zu", mode, number);
    op_create(&box, mount.session, ++mount.sequence, name, mount.next_ino);
    box.body.create.parent = parent;
    box.body.create.mode = mode;
    ck_assert_int_eq(fixture_submit_op(&box, nullptr), 0);
    return mount.next_ino++;
}

/* Create the files in two directories in turn. */
static void write_files(void)
{
    const uint64_t directories[] = { create(META_ROOT_INO, 0, 040755),
                                     create(META_ROOT_INO, 1, 040755) };

    for (size_t i = 0; i < N_FILES; i++) {
        files[i] = create(directories[i % 2], i, 0100644);
        write_file(i, FILE_SIZE, 0);
    }
}

static void set_policy(size_t i, uint32_t policy)
{
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;
    struct op_box box;

    op_init(&box, mount.session, ++mount.sequence);
    box.op.body_case = GABION__OP__BODY_SET_ATTR;
    set.ino = files[i];
    set.valid = VALID_POLICY;
    set.policy = policy;
    box.op.set_attr = &set;
    ck_assert_int_eq(fixture_submit_op(&box, nullptr), 0);
}

static struct place get_place(size_t i)
{
    Gabion__GetLayoutRequest request = GABION__GET_LAYOUT_REQUEST__INIT;
    Gabion__GetLayoutReply *reply;
    struct place place = { .offset = 0 };

    request.cluster = FIXTURE_CLUSTER;
    request.ino = files[i];
    request.limit = 1;
    request.snapshot = snapshot;
    reply = fixture_call(&rpc_meta_get_layout, &request.base);
    ck_assert_int_eq(reply->error, 0);
    ck_assert_uint_eq(reply->n_extent, 1);
    place.attr = *reply->attr;
    place.length = reply->extent[0]->length;
    place.offset = reply->extent[0]->object_offset;
    if (reply->n_object > 0) {
        const Gabion__ObjectInfo *info = reply->object[0];

        place.object = (struct object_info){
            .size = info->size, .k = info->k, .m = info->m, .unit = info->unit
        };
        object_id_decode(info->id.data, &place.object.id);
    } else {
        ck_assert_mem_eq(reply->extent[0]->data.data, contents[i],
                         reply->extent[0]->length);
    }
    free_reply(reply);
    return place;
}

static bool is_inline(size_t i)
{
    return get_place(i).object.id.session == 0;
}

/* Wait until file `i` is in an object, with `k` data blocks unless that is 0.
 */
static struct place wait_for_pack(size_t i, uint32_t k)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;
    struct place place = get_place(i);

    while (place.object.id.session == 0 || (k != 0 && place.object.k != k)) {
        ck_assert(look_again(deadline_ms));
        place = get_place(i);
    }
    return place;
}

/* Compare all files, each of one extent, with what was written. */
static void check_packed_contents(void)
{
    struct place places[N_FILES];
    uint8_t bytes[FILE_SIZE];

    for (size_t i = 0; i < N_FILES; i++) {
        places[i] = wait_for_pack(i, 0);
    }
    fixture_stop(); /* the fake nodes serve one thread at a time */
    for (size_t i = 0; i < N_FILES; i++) {
        ck_assert_int_eq(objio_read(objio, &places[i].object, places[i].offset,
                                    FILE_SIZE, bytes),
                         0);
        ck_assert_mem_eq(bytes, contents[i], FILE_SIZE);
    }
    fixture_start();
}

START_TEST(files_are_packed_by_directory_and_keep_their_attributes)
{
    struct place before;
    struct place first;

    feature_level = (uint32_t)_i;
    restart(0);
    write_files();
    before = get_place(0);
    restart(1);
    first = wait_for_pack(0, 0);
    ck_assert_uint_eq(first.attr.data_version, before.attr.data_version);
    ck_assert_int_eq(first.attr.mtime_ns, before.attr.mtime_ns);
    ck_assert_int_eq(first.attr.ctime_ns, before.attr.ctime_ns);
    ck_assert_uint_eq(first.attr.allocated, FILE_SIZE);
    ck_assert_uint_eq(first.object.size, (uint64_t)N_FILES * FILE_SIZE);
    for (size_t i = 0; i < N_FILES; i++) {
        ck_assert_uint_eq(get_place(i).offset,
                          (i % 2 * N_FILES / 2 + i / 2) * FILE_SIZE);
    }
    check_packed_contents();
}
END_TEST

/* Put the inline bytes into the rows of their extents, as release 0.1 has. */
static void store_in_base_format(void)
{
    sqlite3 *db;

    fixture_stop();
    ck_assert_int_eq(sqlite3_open(fixture.path, &db), SQLITE_OK);
    ck_assert_int_eq(
        sqlite3_exec(db,
                     "UPDATE extent SET data = d.data FROM inline_data d"
                     " WHERE d.ino = extent.ino AND d.offset = extent.offset;"
                     "DELETE FROM inline_data;"
                     "INSERT INTO inline_upgrade VALUES (1, 0, 0)",
                     nullptr, nullptr, nullptr),
        SQLITE_OK);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
    fixture_start();
}

/* The files lie beyond the step of the upgrade that the migration takes. */
START_TEST(files_of_the_base_format_are_packed)
{
    for (size_t i = 0; i < 520; i++) {
        files[0] = create(META_ROOT_INO, i, 0100644);
        write_file(0, 1, 0);
    }
    write_files();
    store_in_base_format();
    restart(1);
    check_packed_contents();
}
END_TEST

START_TEST(tiny_busy_and_lone_files_stay_inline)
{
    restart(0);
    write_files();
    files[0] = create(META_ROOT_INO, 0, 0100644);
    write_file(0, META_INLINE_IN_ROW_MAX, 0);
    write_file(1, FILE_SIZE, clock_real_ns());
    set_policy(2, policy_pack(1, 1));
    for (size_t i = 3; i < N_FILES / 2; i++) {
        set_policy(i, policy_pack(3, 0));
    }
    restart(3600);
    (void)wait_for_pack(3, 3); /* the last policy in the packer's order */
    ck_assert(!is_inline(N_FILES - 1));
    ck_assert_uint_eq(get_place(N_FILES - 1).object.k, fixture.map->policy.k);
    ck_assert(is_inline(0));
    ck_assert(is_inline(1));
    ck_assert(is_inline(2));
}
END_TEST

static void change_some(void)
{
    write_file(0, FILE_SIZE, 0);
    set_policy(1, policy_pack(1, 1));
}

START_TEST(a_change_during_the_copy_wins)
{
    restart(0);
    write_files();
    while_copying = change_some;
    restart(1);
    (void)wait_for_pack(N_FILES - 1, 0);
    ck_assert(while_copying == nullptr);
    ck_assert(is_inline(0));
    ck_assert(is_inline(1));
}
END_TEST

START_TEST(a_pack_that_lacks_a_block_is_not_used)
{
    const struct object_id first = { OBJECT_SESSION_SHARD, 1 };
    const uint32_t *nodes = placement_nodes(fixture.map->placement, &first);
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    restart(0);
    write_files();
    objio->config.timeout_ms = 300; /* for the nodes that are down */
    for (uint32_t node = 1; node <= FIXTURE_NODES; node++) {
        if (node != nodes[0] && node != nodes[1]) {
            block_fake_set_mode(fake, node, FAKE_DOWN);
        }
    }
    fixture.map->policy.min_write = fixture.map->policy.k;
    restart(1);
    while (fake_times_deleted(&fixture.fakes[nodes[0] - 1], &first) == 0) {
        ck_assert(look_again(deadline_ms));
    }
    ck_assert(is_inline(0));
}
END_TEST

START_TEST(packed_files_share_an_object_under_a_new_policy)
{
    struct object_copier *copier = fixture.copier;

    restart(0);
    write_files();
    restart(1);
    (void)wait_for_pack(0, 0);
    fixture.copier = nullptr; /* no rewriting until all policies are set */
    restart(1);
    for (size_t i = 0; i < N_FILES; i++) {
        set_policy(i, policy_pack(1, 1));
    }
    fixture.copier = copier;
    restart(1);
    ck_assert_uint_eq(wait_for_pack(0, 1).object.size,
                      (uint64_t)N_FILES * FILE_SIZE);
    check_packed_contents();
}
END_TEST

static int request_pack(uint64_t ino, uint64_t end)
{
    Gabion__PackFileRequest request = GABION__PACK_FILE_REQUEST__INIT;
    Gabion__PackFileReply *reply;
    int error;

    request.cluster = FIXTURE_CLUSTER;
    request.ino = ino;
    request.end = end;
    reply = fixture_call(&rpc_meta_pack_file, &request.base);
    error = reply->error;
    free_reply(reply);
    return error;
}

/* Write a part of `contents`, taken as a whole, inline to the first file. */
static void write_log(size_t offset, size_t size)
{
    static const struct object_id unused = { 1, 1 };
    struct op_box box;

    op_commit(&box, mount.session, ++mount.sequence, files[0], &unused);
    box.body.commit.n_object = 0;
    box.extent.object = 0;
    box.extent.offset = offset;
    box.extent.length = size;
    box.extent.data =
        (ProtobufCBinaryData){ size, (uint8_t *)contents + offset };
    box.file.end = offset + size;
    ck_assert_int_eq(fixture_submit_op(&box, nullptr), 0);
}

/* The last extent is written first, so that its bytes stay in its row. */
START_TEST(a_requested_file_becomes_one_extent_of_the_same_version)
{
    uint8_t bytes[2 * FILE_SIZE + 10];
    struct place before;
    struct place after;

    feature_level = FEATURE_LEVEL_MAX;
    restart(0);
    write_files();
    write_log(sizeof bytes - 10, 10);
    ck_assert_int_eq(request_pack(files[0], sizeof bytes), 0);
    ck_assert(is_inline(0));
    write_log(FILE_SIZE, FILE_SIZE);
    before = get_place(0);
    ck_assert_int_eq(request_pack(files[0], sizeof bytes), 0);
    after = get_place(0);
    ck_assert_uint_eq(after.length, sizeof bytes);
    ck_assert_uint_eq(after.attr.data_version, before.attr.data_version);
    ck_assert(is_inline(1));
    fixture_stop();
    ck_assert_int_eq(
        objio_read(objio, &after.object, after.offset, sizeof bytes, bytes), 0);
    ck_assert_mem_eq(bytes, contents, sizeof bytes);
    fixture_start();
}
END_TEST

START_TEST(a_request_fails_while_the_data_stays_inline)
{
    restart(0);
    write_files();
    write_log(FILE_SIZE, FILE_SIZE);
    ck_assert_int_eq(request_pack(UINT64_MAX, UINT64_MAX), 0);
    objio->config.timeout_ms = 300; /* for the nodes that are down */
    for (uint32_t node = 1; node <= FIXTURE_NODES; node++) {
        block_fake_set_mode(fake, node, FAKE_DOWN);
    }
    ck_assert_int_eq(request_pack(files[0], 0), EBUSY);
    ck_assert(is_inline(0));
}
END_TEST

static unsigned times_deleted(const struct object_id *id)
{
    uint32_t node = placement_nodes(fixture.map->placement, id)[0];

    return fake_times_deleted(&fixture.fakes[node - 1], id);
}

static void change_history(Gabion__HistoryAction action, uint64_t number)
{
    Gabion__ShardSnapshot listed = GABION__SHARD_SNAPSHOT__INIT;
    Gabion__ChangeHistory change = GABION__CHANGE_HISTORY__INIT;

    /* The catalog lacks the snapshot, so only a lock keeps it. */
    change.agreed_ms = listed.locked_until_ms = INT64_MAX;
    listed.number = number;
    change.action = action;
    change.snapshot = &listed;
    restart_with(0, &change);
}

static void wait_until_deleted(const struct object_id *id)
{
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;

    while (times_deleted(id) == 0) {
        ck_assert(look_again(deadline_ms));
    }
}

/* Overwrite the files, but keep their old `contents`. */
static void overwrite_unseen(void)
{
    uint8_t kept[FILE_SIZE];

    for (size_t i = 0; i < N_FILES; i++) {
        memcpy(kept, contents[i], FILE_SIZE);
        write_file(i, FILE_SIZE, 0);
        memcpy(contents[i], kept, FILE_SIZE);
    }
}

/* The pack has three generations, and becomes sparse without two of them. */
START_TEST(the_data_of_snapshots_is_packed_compacted_and_freed)
{
    struct object_id pack;

    restart(0);
    write_files();
    for (uint64_t number = 1; number <= 3; number++) {
        change_history(GABION__HISTORY_ACTION__HISTORY_BEGIN_EPOCH, number);
        overwrite_unseen();
    }
    snapshot = 1;
    restart(1);
    check_packed_contents();
    pack = get_place(0).object.id;
    change_history(GABION__HISTORY_ACTION__HISTORY_DROP, 3);
    change_history(GABION__HISTORY_ACTION__HISTORY_DROP, 2);
    restart(1);
    wait_until_deleted(&pack);
    check_packed_contents();
    ck_assert_uint_eq(fixture_stats().snapshot_size, sizeof contents);
    pack = get_place(0).object.id;
    change_history(GABION__HISTORY_ACTION__HISTORY_DROP, 1);
    wait_until_deleted(&pack);
}
END_TEST

START_TEST(a_full_node_removes_files_of_a_snapshot_and_prunes_it)
{
    Gabion__SetAttr change_mode = GABION__SET_ATTR__INIT;
    int64_t deadline_ms = clock_mono_ms() + SOON_MS;
    struct op_box box;

    files[0] = mount_create(&mount, "file");
    write_file(0, FILE_SIZE, 0);
    change_history(GABION__HISTORY_ACTION__HISTORY_BEGIN_EPOCH, 1);
    write_file(0, FILE_SIZE, 0);
    fixture.reserve = INT64_MAX;
    restart(0);
    op_unlink(&box, mount.session, mount.sequence + 1, "file");
    change_mode.ino = files[0];
    change_mode.valid = 1;
    box.op.body_case = GABION__OP__BODY_SET_ATTR;
    box.op.set_attr = &change_mode;
    ck_assert_int_eq(fixture_submit_op(&box, nullptr), -ENOSPC);
    mount_unlink(&mount, "file");
    ck_assert_uint_eq(fixture_stats().snapshot_size, FILE_SIZE);
    change_history(GABION__HISTORY_ACTION__HISTORY_DROP, 1);
    while (fixture_stats().snapshot_size > 0) {
        ck_assert(look_again(deadline_ms));
    }
    fixture.reserve = 0;
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("packer");
    TCase *tcase = tcase_create("packer");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 150);
    tcase_add_loop_test(tcase,
                        files_are_packed_by_directory_and_keep_their_attributes,
                        FEATURE_LEVEL_FLOOR, FEATURE_LEVEL_MAX + 1);
    tcase_add_test(tcase,
                   a_requested_file_becomes_one_extent_of_the_same_version);
    tcase_add_test(tcase, a_request_fails_while_the_data_stays_inline);
    tcase_add_test(tcase, files_of_the_base_format_are_packed);
    tcase_add_test(tcase, tiny_busy_and_lone_files_stay_inline);
    tcase_add_test(tcase, a_change_during_the_copy_wins);
    tcase_add_test(tcase, a_pack_that_lacks_a_block_is_not_used);
    tcase_add_test(tcase, packed_files_share_an_object_under_a_new_policy);
    tcase_add_test(tcase, the_data_of_snapshots_is_packed_compacted_and_freed);
    tcase_add_test(tcase,
                   a_full_node_removes_files_of_a_snapshot_and_prunes_it);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
