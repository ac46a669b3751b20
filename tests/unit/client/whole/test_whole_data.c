/* client/api/fs_whole.h: drafts and readers. */
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/lib/whole_clients.h"
#include "tests/run_suite.h"

#include "client/whole/whole_impl.h"

static const size_t sizes[] = { INLINE_SIZE,     SHORT_SIZE,
                                STAGED_SIZE,     0,
                                FILE_INLINE_MAX, FILE_INLINE_MAX + 1,
                                256 * KIB,       256 * KIB + 1 };

constexpr int N_KINDS = 3; /* the first of `sizes` */
constexpr int N_SIZES = (int)(sizeof sizes / sizeof *sizes);

/* Atomic: the serial of an object that counts as deleted, or 0. */
static uint64_t deleted_serial;
static struct objio *deleted_for; /* atomic: the reader that misses it */

int __real_objio_read(struct objio *objio,
                      const struct object_info *object,
                      uint64_t offset,
                      size_t length,
                      uint8_t *target);
typeof(__real_objio_read) __wrap_objio_read;
typeof(objio_read_slices) __real_objio_read_slices, __wrap_objio_read_slices;

/* The nodes read too, also after the clients have been freed. */
static bool is_deleted(const struct objio *objio,
                       const struct object_info *object)
{
    return objio == __atomic_load_n(&deleted_for, __ATOMIC_SEQ_CST) &&
           object_id_session(&object->id) == session_number(one->session) &&
           object->id.serial ==
               __atomic_load_n(&deleted_serial, __ATOMIC_SEQ_CST);
}

int __wrap_objio_read(struct objio *objio,
                      const struct object_info *object,
                      uint64_t offset,
                      size_t length,
                      uint8_t *target)
{
    return is_deleted(objio, object)
               ? -EIO
               : __real_objio_read(objio, object, offset, length, target);
}

int __wrap_objio_read_slices(struct objio *objio,
                             const struct object_info *object,
                             uint64_t offset,
                             size_t length,
                             struct slices *ret_slices)
{
    return is_deleted(objio, object)
               ? -EIO
               : __real_objio_read_slices(objio, object, offset, length,
                                          ret_slices);
}

/* How the start of a file is stored. */
struct storage {
    uint32_t unit;
    struct object_id object; /* zeroed if the data is inline */
    uint32_t m;
    bool is_encrypted;
};

static struct storage storage_of(uint64_t ino)
{
    Gabion__InodeQuery query = GABION__INODE_QUERY__INIT;
    struct storage storage = { .m = 0 };
    const Gabion__GetLayoutReply *layout;
    Gabion__InodeInfo *info;

    query.ino = ino;
    query.n_extents = 1;
    OK(whole_inspect(one, &query, &info));
    layout = info->layout;
    ck_assert_uint_eq(layout->n_extent, 1);
    if (layout->n_object > 0) {
        object_id_decode(layout->object[0]->id.data, &storage.object);
        storage.m = layout->object[0]->m;
        storage.unit = layout->object[0]->unit;
    }
    storage.is_encrypted =
        layout->extent[0]->stream != 0 || object_id_key(&storage.object) != 0;
    gabion__inode_info__free_unpacked(info, nullptr);
    return storage;
}

static bool is_stored_in(uint64_t ino, struct storage storage)
{
    struct storage current = storage_of(ino);

    return object_id_compare(&current.object, &storage.object) == 0;
}

static struct fs_range all_of(struct fs_info info)
{
    return (struct fs_range){ info.ino, info.content_version, 0, info.size };
}

/* Wait until the shard has freed the inode. */
static void await_freed(uint64_t ino)
{
    int64_t end_ms = clock_mono_ms() + INT64_C(3) * NODE_WORLD_PATIENCE_MS;
    Gabion__Attr attr;

    while (meta_client_get_attr(one->meta, ino, &attr) != -ENOENT) {
        ck_assert_msg(clock_mono_ms() < end_ms, "the inode was not freed");
        (void)usleep(20000);
    }
}

/* ------------------------------------------------------------------ drafts */

START_TEST(a_published_file_is_seen_by_all_clients)
{
    const struct fs_properties properties = noted("note");
    struct fs_draft *draft = make_draft(one, dir, 1, sizes[_i]);
    struct fs_info made;
    struct fs_info seen;
    struct fs_entry entry;

    FAILS(fs_lookup(mounted.client, dir, "f", &entry), ENOENT);
    OK(fs_draft_publish(draft, at("f"), ABSENT, &properties, &made));
    FAILS(fs_draft_write(draft, "x", 1), EINVAL);
    FAILS(publish(draft, at("g"), ANY, nullptr), EINVAL);
    fs_draft_free(draft);
    expect_file(at("f"), 1, sizes[_i]);

    OK(fs_whole_lookup(two, at("f"), &seen));
    expect_note(&seen, "note");
    ck_assert_uint_eq(seen.ino, made.ino);
    ck_assert_uint_eq(seen.content_version, FS_CONTENT_PUBLISHED);
    ck_assert_int_eq(seen.mtime_ns, made.mtime_ns);
    fs_info_clear(&seen);

    OK(fs_lookup(mounted.client, dir, "f", &entry));
    ck_assert_uint_eq(entry.attr.stat.st_size, sizes[_i]);
    ck_assert_uint_eq(entry.attr.stat.st_mode, S_IFREG | 0750);
    ck_assert_uint_eq(entry.attr.stat.st_uid, 1000);
    ck_assert_uint_eq(entry.attr.stat.st_nlink, 1);
}
END_TEST

START_TEST(a_refused_draft_can_be_published_elsewhere)
{
    struct fs_name elsewhere = { make_dir("d", 1), "f" };
    struct fs_name nowhere = { make_dir("gone", 0), "f" };
    struct fs_draft *draft = make_draft(one, dir, 2, sizes[_i]);
    struct fs_info old = put(at("f"), 1, 10);

    OK(fs_whole_rmdir(two, at("gone"), nullptr));
    mount_write(old.ino, 1, 0, 10);
    FAILS(publish(draft, at("f"), ABSENT, nullptr), EUCLEAN);
    FAILS(publish(draft, at("f"), unchanged(&old), nullptr), EUCLEAN);
    FAILS(publish(draft, at("d"), ANY, nullptr), EISDIR);
    FAILS(publish(draft, nowhere, ANY, nullptr), ENOENT);
    old = put(elsewhere, 1, 10);
    OK(publish(draft, elsewhere, unchanged(&old), nullptr));
    fs_draft_free(draft);
    expect_file(at("f"), 1, 10);
    expect_file(elsewhere, 2, sizes[_i]);
}
END_TEST

START_TEST(a_draft_has_the_policy_of_its_directory)
{
    struct storage storage;

    set_policy(dir, "copies:2,encrypted");
    storage = storage_of(put(at("f"), 1, sizes[_i]).ino);
    ck_assert(storage.is_encrypted);
    ck_assert_uint_eq(storage.m, sizes[_i] == INLINE_SIZE ? 0 : 1);
    expect_file(at("f"), 1, sizes[_i]);
}
END_TEST

/* Uncommitted blocks would be deleted after `orphan_after`. */
START_TEST(an_idle_draft_is_committed_and_kept_until_it_is_freed)
{
    struct fs_draft *idle = make_draft(one, dir, 1, STAGED_SIZE);
    struct fs_draft *abandoned = make_draft(one, dir, 2, STAGED_SIZE);
    uint64_t ino = inode_number(abandoned->inode);
    Gabion__Attr attr = { .size = 0 };
    int64_t since_ms = 0;

    fs_draft_free(abandoned);
    await_freed(ino);
    while (attr.size < STAGED_SIZE) {
        keep_waiting(&since_ms);
        OK(meta_client_get_attr(one->meta, inode_number(idle->inode), &attr));
    }
    OK(publish(idle, at("f"), ABSENT, nullptr));
    fs_draft_free(idle);
    expect_file(at("f"), 1, STAGED_SIZE);
}
END_TEST

/* ------------------------------------------------------------------ ranges */

START_TEST(ranges_are_shared_where_possible_and_else_copied)
{
    struct fs_name far = { make_dir("far", 1), "f" };
    struct fs_name coded = { make_dir("coded", 0), "f" };
    struct fs_range ranges[4];
    struct fs_reader *reader;
    struct fs_draft *draft;
    struct fs_info info;

    set_policy(coded.parent, "copies:2");
    ranges[0] = all_of(put(at("near"), 1, SHORT_SIZE));
    ranges[1] = all_of(put(coded, 2, SHORT_SIZE));
    ranges[2] = all_of(put(at("empty"), 3, 0));
    ranges[3] = all_of(put(far, 4, MIB));
    ranges[3].offset = 5;
    ranges[3].length = 300 * KIB;
    OK(fs_draft_new(one, dir, &draft));
    OK(fs_draft_append(draft, ranges, 4));
    OK(write_pattern(draft, 5, 7));
    OK(fs_draft_append(draft, ranges, 1));
    OK(publish(draft, at("f"), ABSENT, &info));
    fs_draft_free(draft);

    ck_assert(is_stored_in(info.ino, storage_of(ranges[0].ino)));
    ck_assert_uint_eq(info.size, 3 * SHORT_SIZE + 300 * KIB + 7);
    reader = open_reader(two, at("f"));
    ck_assert(has_pattern(reader, 0, SHORT_SIZE, 1, 0));
    ck_assert(has_pattern(reader, SHORT_SIZE, SHORT_SIZE, 2, 0));
    ck_assert(has_pattern(reader, 2 * SHORT_SIZE, 300 * KIB, 4, 5));
    ck_assert(has_pattern(reader, info.size - SHORT_SIZE - 7, 7, 5, 0));
    ck_assert(has_pattern(reader, info.size - SHORT_SIZE, SHORT_SIZE, 1, 0));
    fs_reader_close(reader);
}
END_TEST

START_TEST(a_file_of_another_shard_is_shared_and_outlived)
{
    struct fs_name far = { make_dir("far", 1), "source" };
    struct fs_range range = all_of(put(far, 1, STAGED_SIZE));
    struct storage storage = storage_of(range.ino);
    struct fs_draft *draft;
    struct fs_info info;

    OK(fs_draft_new(one, dir, &draft));
    OK(fs_draft_append(draft, &range, 1));
    OK(publish(draft, at("f"), ABSENT, &info));
    fs_draft_free(draft);
    ck_assert(is_stored_in(info.ino, storage));

    OK(fs_whole_remove(one, far, ANY, nullptr));
    await_freed(range.ino);
    expect_file(at("f"), 1, STAGED_SIZE);
}
END_TEST

START_TEST(data_that_a_mount_has_written_is_shared)
{
    struct fs_range range = all_of(put(at("source"), 1, SHORT_SIZE));
    struct fs_draft *draft;
    struct fs_info info;

    mount_write(range.ino, 2, 0, SHORT_SIZE);
    OK(fs_whole_stat(one, range.ino, &info));
    range = all_of(info);
    fs_info_clear(&info);
    OK(fs_draft_new(one, dir, &draft));
    OK(fs_draft_append(draft, &range, 1));
    OK(publish(draft, at("f"), ABSENT, &info));
    fs_draft_free(draft);

    ck_assert(is_stored_in(info.ino, storage_of(range.ino)));
    expect_file(at("f"), 2, SHORT_SIZE);
}
END_TEST

static uint64_t n_extents_fetched(const struct client *client)
{
    struct file_store_stats stats;

    file_store_get_stats(client->files, &stats);
    return stats.n_extents_fetched;
}

/* The small cache of these clients allows twice the unit. */
START_TEST(a_long_stream_has_larger_blocks_unless_compressed)
{
    static const char *const policies[] = { "default", "default,encrypted",
                                            "default,zstd" };
    struct fs_draft *draft;
    struct fs_info info;
    uint32_t unit;

    set_policy(dir, policies[_i]);
    unit = storage_of(put(at("short"), 1, SHORT_SIZE).ino).unit;
    OK(fs_draft_new(one, dir, &draft));
    fs_draft_expect(draft, 5 * MIB + 17);
    OK(write_pattern(draft, 2, 5 * MIB + 17));
    OK(publish(draft, at("long"), ABSENT, &info));
    fs_draft_free(draft);
    ck_assert_uint_eq(storage_of(info.ino).unit,
                      _i < 2 ? UINT64_C(2) * unit : unit);
    expect_file(at("long"), 2, 5 * MIB + 17);
}
END_TEST

/* Each extent has 5 bytes. The mount's write makes a second page unusable. */
START_TEST(a_reader_of_a_range_opens_with_its_extents_only)
{
    const size_t n_wanted = _i == 0 ? 2 : 50;
    const struct fs_span span = { 1500, 5 * n_wanted };
    struct fs_range source = all_of(put(at("source"), 1, SHORT_SIZE));
    uint64_t n_before = n_extents_fetched(two);
    struct fs_range ranges[400];
    struct fs_reader *reader;
    struct fs_draft *draft;
    struct fs_info info;

    for (size_t i = 0; i < 400; i++) {
        ranges[i] = source;
        ranges[i].offset = 7 * i;
        ranges[i].length = 5;
    }
    OK(fs_draft_new(one, dir, &draft));
    OK(fs_draft_append(draft, ranges, 400));
    OK(publish(draft, at("f"), ABSENT, &info));
    fs_draft_free(draft);
    OK(fs_reader_open(two, at("f"), span, &reader));
    mount_write(info.ino, 2, 2000, 10);
    for (size_t i = 300; i < 300 + n_wanted; i++) {
        ck_assert(has_pattern(reader, 5 * i, 5, 1, 7 * i));
    }
    /* A heartbeat at the wrong moment makes it repeat the first page. */
    ck_assert_uint_le(n_extents_fetched(two) - n_before, 3 * n_wanted + 4);
    fs_reader_close(reader);
}
END_TEST

/* The ranges fill several messages, and their extents several pages. */
START_TEST(thousands_of_ranges_make_one_file)
{
    const size_t n = test_sized(2500, 10000);
    struct fs_range source = all_of(put(at("source"), 1, SHORT_SIZE));
    struct fs_range *ranges = calloc(n, sizeof *ranges);
    struct fs_reader *reader;
    struct fs_draft *draft;
    uint8_t *data = malloc(5 * n);
    uint64_t n_before;

    for (size_t i = 0; i < n; i++) {
        ranges[i] = source;
        ranges[i].offset = 7 * i;
        ranges[i].length = 5;
    }
    OK(fs_draft_new(one, dir, &draft));
    OK(fs_draft_append(draft, ranges, n));
    OK(publish(draft, at("f"), ABSENT, nullptr));
    fs_draft_free(draft);
    reader = open_reader(two, at("f"));
    n_before = n_extents_fetched(two);
    ck_assert(has_pattern(reader, 5 * (n / 2), 5, 1, 7 * (n / 2)));
    ck_assert_uint_eq(n_extents_fetched(two) - n_before, LAYOUT_PAGE_SHORT);
    ck_assert(has_pattern(reader, 5 * (n - 1), 5, 1, 7 * (n - 1)));
    OK(fs_reader_read(reader, 0, data, 5 * n));
    for (size_t i = 0; i < n; i++) {
        uint8_t expected[5];

        fill_pattern(1, 7 * i, expected, 5);
        ck_assert_mem_eq(data + 5 * i, expected, 5);
    }
    fs_reader_close(reader);
    free(data);
    free(ranges);
}
END_TEST

static int append_alone(struct fs_range range)
{
    struct fs_draft *draft;
    int rc;

    OK(fs_draft_new(one, dir, &draft));
    rc = fs_draft_append(draft, &range, 1);
    ck_assert_int_eq(publish(draft, at("f"), ANY, nullptr), rc);
    fs_draft_free(draft);
    return rc;
}

/* The source is 0: in the same shard; 1: in another; 2: also long enough to be
 * borrowed. */
START_TEST(a_range_must_exist_in_its_version)
{
    struct fs_name name = { make_dir("d", _i > 0), "source" };
    struct fs_range range = all_of(put(name, 1, _i < 2 ? SHORT_SIZE : MIB));

    OK(append_alone(range));
    range.offset = 1;
    FAILS(append_alone(range), EINVAL);
    range.offset = 0;
    mount_write(range.ino, 2, 0, 1);
    FAILS(append_alone(range), ESTALE);
    range.ino += 1000000;
    FAILS(append_alone(range), ESTALE);
}
END_TEST

/* ----------------------------------------------------------------- readers */

START_TEST(a_reader_sees_what_a_mount_has_closed)
{
    static const uint8_t zeros[100];
    uint8_t data[sizeof zeros];
    struct fs_created created;
    struct fs_reader *reader;
    struct fs_entry leased;

    OK(fs_mkdir(&mounted, dir, "d", 0755, &leased));
    OK(fs_create(&mounted, leased.ino, "f", 0644, O_WRONLY, &created));
    OK(fs_close(created.file, nullptr, nullptr));
    mount_write(created.entry.ino, 1, MIB, SHORT_SIZE);
    reader = open_reader(two, (struct fs_name){ leased.ino, "f" });
    ck_assert(has_pattern(reader, MIB, SHORT_SIZE, 1, MIB));
    memset(data, 1, sizeof data);
    OK(fs_reader_read(reader, MIB - sizeof data, data, sizeof data));
    ck_assert_mem_eq(data, zeros, sizeof zeros);
    FAILS(fs_reader_read(reader, MIB + SHORT_SIZE, data, 1), EINVAL);
    fs_reader_close(reader);

    reader = open_reader(two, at("d"));
    ck_assert(S_ISDIR(fs_reader_info(reader)->mode));
    FAILS(fs_reader_read(reader, 0, data, 0), EINVAL);
    fs_reader_close(reader);
}
END_TEST

START_TEST(a_reader_keeps_a_replaced_file_alive)
{
    uint64_t held = put(at("f"), 1, STAGED_SIZE).ino;
    struct fs_reader *reader = open_reader(two, at("f"));
    uint64_t unused = put(at("f"), 2, 10).ino;
    Gabion__Attr attr;

    OK(fs_whole_remove(one, at("f"), ANY, nullptr));
    await_freed(unused);
    OK(meta_client_get_attr(one->meta, held, &attr));
    ck_assert(has_pattern(reader, 0, STAGED_SIZE, 1, 0));
    fs_reader_close(reader);
    await_freed(held);
}
END_TEST

static void delete_object(struct storage storage)
{
    __atomic_store_n(&deleted_for, two->objio, __ATOMIC_SEQ_CST);
    __atomic_store_n(&deleted_serial, storage.object.serial, __ATOMIC_SEQ_CST);
}

START_TEST(a_reader_fails_rather_than_mix_versions)
{
    uint64_t ino = put(at("f"), 1, SHORT_SIZE).ino;
    struct fs_reader *reader = open_reader(two, at("f"));
    struct storage storage = storage_of(ino);
    uint8_t byte;

    delete_object(storage);
    FAILS(fs_reader_read(reader, 0, &byte, 1), EIO);
    mount_write(ino, 2, 0, SHORT_SIZE);
    FAILS(fs_reader_read(reader, 0, &byte, 1), ESTALE);
    fs_reader_close(reader);
    expect_file(at("f"), 2, SHORT_SIZE);
}
END_TEST

START_TEST(a_reader_follows_data_that_has_moved)
{
    uint64_t ino = put(at("f"), 1, SHORT_SIZE).ino;
    struct fs_reader *reader = open_reader(two, at("f"));
    struct storage storage = storage_of(ino);
    int64_t since_ms = 0;

    set_policy(ino, "copies:2");
    while (is_stored_in(ino, storage)) {
        keep_waiting(&since_ms);
    }
    delete_object(storage);
    ck_assert(has_pattern(reader, 0, SHORT_SIZE, 1, 0));
    fs_reader_close(reader);
}
END_TEST

/* ----------------------------------------------------------------- threads */

constexpr unsigned N_THREADS = 64;

/* A thread that publishes the pattern `index`. */
struct transfer {
    pthread_t thread;
    struct client *client;
    unsigned index;
    size_t size;
    char name[8];
    int rc;              /* of publishing */
    bool is_intact;      /* the file was read back */
    uint64_t memory_max; /* of the client, as sampled */
};

static pthread_barrier_t all_written;

static void sample_memory(struct transfer *transfer)
{
    struct file_store_stats stats;

    file_store_get_stats(transfer->client->files, &stats);
    if (stats.write_bytes + stats.read_bytes > transfer->memory_max) {
        transfer->memory_max = stats.write_bytes + stats.read_bytes;
    }
}

/* All drafts exist at once, so none can count on another one's release. */
static void *run_transfer(void *context)
{
    struct transfer *transfer = context;
    struct fs_reader *reader = nullptr;
    struct fs_draft *draft = nullptr;
    int rc = fs_draft_new(transfer->client, dir, &draft);

    rc = rc != 0 ? rc : write_pattern(draft, transfer->index, transfer->size);
    sample_memory(transfer);
    (void)pthread_barrier_wait(&all_written);
    transfer->rc =
        rc != 0 ? rc : publish(draft, at(transfer->name), ABSENT, nullptr);
    fs_draft_free(draft);
    transfer->is_intact =
        fs_reader_open(transfer->client, at(transfer->name), FS_ANY_SPAN,
                       &reader) == 0 &&
        has_pattern(reader, 0, transfer->size, transfer->index, 0);
    sample_memory(transfer);
    fs_reader_close(reader);
    return nullptr;
}

static void run_transfers(struct transfer *transfers, unsigned n)
{
    OK(pthread_barrier_init(&all_written, nullptr, n));
    for (unsigned i = 0; i < n; i++) {
        transfers[i].index = i;
        OK(pthread_create(&transfers[i].thread, nullptr, run_transfer,
                          &transfers[i]));
    }
    for (unsigned i = 0; i < n; i++) {
        OK(pthread_join(transfers[i].thread, nullptr));
    }
    OK(pthread_barrier_destroy(&all_written));
}

START_TEST(exactly_one_of_racing_drafts_is_published)
{
    struct transfer transfers[N_THREADS / 2];
    unsigned n_winners = 0;

    for (unsigned i = 0; i < N_THREADS / 2; i++) {
        transfers[i] = (struct transfer){ .client = i % 2 == 0 ? one : two,
                                          .size = (size_t)10 * KIB * (i + 1),
                                          .name = "f" };
    }
    run_transfers(transfers, N_THREADS / 2);
    for (unsigned i = 0; i < N_THREADS / 2; i++) {
        ck_assert_int_eq(transfers[i].rc,
                         transfers[i].is_intact ? 0 : -EUCLEAN);
        n_winners += transfers[i].is_intact;
    }
    ck_assert_uint_eq(n_winners, 1);
}
END_TEST

START_TEST(parallel_transfers_stay_within_the_cache_size)
{
    struct transfer transfers[N_THREADS];

    for (unsigned i = 0; i < N_THREADS; i++) {
        transfers[i] = (struct transfer){
            .client = one, .size = i % 2 == 0 ? 200 * KIB : MIB + 200 * KIB
        };
        (void)snprintf(transfers[i].name, sizeof transfers[i].name, "%u", i);
    }
    run_transfers(transfers, N_THREADS);
    for (unsigned i = 0; i < N_THREADS; i++) {
        OK(transfers[i].rc);
        ck_assert(transfers[i].is_intact);
        ck_assert_uint_le(transfers[i].memory_max, CACHE_SIZE);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("whole_data");
    TCase *calls = add_whole_case(suite);

    tcase_add_loop_test(calls, a_published_file_is_seen_by_all_clients, 0,
                        N_SIZES);
    tcase_add_loop_test(calls, a_refused_draft_can_be_published_elsewhere, 0,
                        N_KINDS);
    tcase_add_loop_test(calls, a_draft_has_the_policy_of_its_directory, 0,
                        N_KINDS);
    tcase_add_test(calls,
                   an_idle_draft_is_committed_and_kept_until_it_is_freed);
    tcase_add_test(calls, ranges_are_shared_where_possible_and_else_copied);
    tcase_add_test(calls, a_file_of_another_shard_is_shared_and_outlived);
    tcase_add_test(calls, data_that_a_mount_has_written_is_shared);
    tcase_add_loop_test(
        calls, a_long_stream_has_larger_blocks_unless_compressed, 0, 3);
    tcase_add_test(calls, thousands_of_ranges_make_one_file);
    tcase_add_loop_test(calls, a_reader_of_a_range_opens_with_its_extents_only,
                        0, 2);
    tcase_add_loop_test(calls, a_range_must_exist_in_its_version, 0, 3);
    tcase_add_test(calls, a_reader_sees_what_a_mount_has_closed);
    tcase_add_test(calls, a_reader_keeps_a_replaced_file_alive);
    tcase_add_test(calls, a_reader_fails_rather_than_mix_versions);
    tcase_add_test(calls, a_reader_follows_data_that_has_moved);
    tcase_add_test(calls, exactly_one_of_racing_drafts_is_published);
    tcase_add_test(calls, parallel_transfers_stay_within_the_cache_size);
    return run_suite(suite);
}
