/* Invariant W6 of docs/design/write-back.md: a write that has returned is what
 * every mount reads. No descriptor is closed or synced before the checks. */
#define FUSE_USE_VERSION 312 /* as fusefs/meson.build says */

#include <fcntl.h>
#include <pthread.h>

#include <check.h>

#include "tests/lib/fs_calls.h"
#include "tests/run_suite.h"
#include "tests/sim/mount/pair_sim.h"
#include "tests/sim/mount/shards_sim.h"
#include "tests/sim/mount/thread_sim.h"

#define OK(call)      ck_assert_int_eq(call, 0)
#define CALLER(mount) (&(struct fs_caller){ .client = pair_client(mount) })

constexpr unsigned N_RANKS = 3;
constexpr unsigned N_WRITES = 2000;
constexpr unsigned STRIDE = 8192;

/* A program with the file open. The last one is on the mount with leases=no. */
static struct rank {
    struct mount_sim *mount;
    struct fs_file *file;
    pthread_t thread;
} ranks[N_RANKS + 1];

static unsigned n_takes;
static bool is_interleaved;

typeof(meta_client_submit) __real_meta_client_submit, __wrap_meta_client_submit;

int __wrap_meta_client_submit(struct meta_client *client,
                              struct meta_submission *submission,
                              Gabion__SubmitReply **ret_reply)
{
    n_takes += submission->ops[0]->body_case == GABION__OP__BODY_TAKE_LEASE;
    return __real_meta_client_submit(client, submission, ret_reply);
}

static void open_as(struct rank *rank,
                    struct mount_sim *mount,
                    const char *path)
{
    uint64_t ino;

    rank->mount = mount;
    OK(mount_sim_find(mount, path, &ino));
    OK(fs_open(CALLER(mount), ino, O_RDWR, &rank->file));
}

static void begin(int seed)
{
    pair_begin((uint64_t)seed, 1);
    OK(pair_put(other, "/file", 'n', 0));
    open_as(&ranks[0], writer, "/file");
    for (unsigned i = 1; i <= N_RANKS; i++) {
        open_as(&ranks[i], i < N_RANKS ? mount_sim_new(true, 1) : other,
                "/file");
    }
    pair_wait_s(3);
    n_takes = 0;
}

static void end(void)
{
    for (unsigned i = 0; i <= N_RANKS; i++) {
        OK(fs_close(ranks[i].file, nullptr, nullptr));
    }
    for (unsigned i = 1; i < N_RANKS; i++) {
        OK(mount_sim_free(ranks[i].mount));
    }
    pair_end();
}

static void put(const struct rank *rank, uint64_t offset, uint64_t value)
{
    OK(fs_write(CALLER(rank->mount), rank->file, offset, &value, sizeof value));
}

static uint64_t get(const struct rank *rank, uint64_t offset)
{
    uint64_t value = 0;
    size_t size;

    OK(fs_read(rank->file, offset, &value, sizeof value, &size));
    return value;
}

START_TEST(every_mount_reads_the_last_write)
{
    uint64_t cells[12] = { 0 };

    begin(_i);
    shards_sim_lose(_i % 2 == 0 ? 0 : 20);
    for (uint64_t step = 1; step <= 150; step++) {
        const struct rank *rank = &ranks[thread_sim_random(N_RANKS + 1)];
        uint64_t cell = thread_sim_random(sizeof cells / sizeof cells[0]);

        if (thread_sim_random(3) == 0) {
            ck_assert_uint_eq(get(rank, cell * STRIDE), cells[cell]);
        } else {
            put(rank, cell * STRIDE, step);
            cells[cell] = step;
        }
        if (step % 50 == 0) {
            shards_sim_kill(0, 100);
        }
    }
    shards_sim_lose(0);
    end();
}
END_TEST

static uint64_t offset_of(uint64_t rank, uint64_t i)
{
    return FILE_INLINE_MAX +
           sizeof(uint64_t) *
               (is_interleaved ? i * N_RANKS + rank : rank * N_WRITES + i);
}

static void *write_part(void *context)
{
    const struct rank *rank = context;

    for (uint64_t i = 0; i < N_WRITES; i++) {
        uint64_t offset = offset_of((uint64_t)(rank - ranks), i);

        put(rank, offset, offset);
        thread_sim_sleep_ms(2);
    }
    return nullptr;
}

/* In turns, each rank would take the lease over fifty times. */
START_TEST(ranks_write_separate_parts_side_by_side)
{
    is_interleaved = _i % 2 == 0;
    begin(_i);
    for (unsigned i = 0; i < N_RANKS; i++) {
        OK(pthread_create(&ranks[i].thread, nullptr, write_part, &ranks[i]));
    }
    for (unsigned i = 0; i < N_RANKS; i++) {
        OK(pthread_join(ranks[i].thread, nullptr));
    }
    ck_assert_uint_lt(n_takes / N_RANKS, 8);
    for (unsigned i = 0; i < N_RANKS * N_WRITES; i++) {
        uint64_t offset = offset_of(i % N_RANKS, i / N_RANKS);

        ck_assert_uint_eq(get(&ranks[0], offset), offset);
    }
    end();
}
END_TEST

constexpr uint64_t REGION = (uint64_t)1 << 20;

static uint64_t region_of(uint64_t rank)
{
    return (1 + rank % N_RANKS) * REGION;
}

static void *punch_next_region(void *context)
{
    const struct rank *rank = context;

    OK(fs_fallocate(CALLER(rank->mount), rank->file,
                    FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                    region_of((uint64_t)(rank - ranks) + 1), REGION));
    return nullptr;
}

/* Only the first rank removes data. */
static void *resize(void *context)
{
    const struct rank *rank = context;
    const struct fs_setattr set = {
        .valid = FS_SET_SIZE,
        .size = rank == ranks ? 0 : (N_RANKS + 1) * REGION,
    };
    struct fs_attr attr;

    OK(fs_setattr(CALLER(rank->mount), inode_number(rank->file->inode), &set,
                  &attr));
    return nullptr;
}

START_TEST(simultaneous_cuts_remove_the_writes_of_all_ranks)
{
    begin(_i);
    for (unsigned round = 0; round < 4; round++) {
        for (unsigned i = 0; i < 4 * N_RANKS; i++) {
            put(&ranks[i % N_RANKS], region_of(i), 1);
        }
        for (unsigned i = 0; i < N_RANKS; i++) {
            OK(pthread_create(&ranks[i].thread, nullptr,
                              _i % 2 == 0 ? resize : punch_next_region,
                              &ranks[i]));
        }
        for (unsigned i = 0; i < N_RANKS; i++) {
            OK(pthread_join(ranks[i].thread, nullptr));
        }
        for (unsigned i = 0; i < N_RANKS; i++) {
            ck_assert_uint_eq(get(&ranks[N_RANKS], region_of(i)), 0);
        }
        pair_wait_s(1);
    }
    end();
}
END_TEST

static void *end_outage(void *unused)
{
    thread_sim_sleep_ms(2000);
    pair_set_nodes(3, FAKE_OK);
    return unused;
}

/* The appends are too many to go inline when the other mount wants the lock. */
START_TEST(appends_outlast_an_outage_of_the_nodes)
{
    static const uint64_t record[4096] = { 7 };
    const uint64_t last = 8;
    pthread_t thread;

    begin(_i);
    for (unsigned i = 0; i < 6; i++) {
        OK(fs_append(CALLER(writer), ranks[0].file, record, sizeof record));
    }
    pair_set_nodes(3, FAKE_GONE);
    OK(pthread_create(&thread, nullptr, end_outage, nullptr));
    OK(fs_append(CALLER(ranks[1].mount), ranks[1].file, &last, sizeof last));
    OK(pthread_join(thread, nullptr));
    ck_assert_uint_eq(get(&ranks[2], 5 * sizeof record), 7);
    ck_assert_uint_eq(get(&ranks[2], 6 * sizeof record), last);
    end();
}
END_TEST

/* The file loses the lease of its directory by a recall, or by a rename. */
START_TEST(writes_to_a_new_file_outlast_an_outage_of_the_nodes)
{
    static const uint64_t record[32768] = { 7 };
    const uint64_t last = 8;
    struct rank ours;
    struct rank theirs;
    pthread_t thread;

    pair_begin(1, 1);
    OK(pair_put(writer, "new", 'n', 0));
    open_as(&ours, writer, "new");
    OK(pair_sync());
    pair_set_nodes(3, FAKE_GONE);
    OK(fs_append(CALLER(writer), ours.file, record, sizeof record));
    OK(pthread_create(&thread, nullptr, end_outage, nullptr));
    if (_i == 1) {
        OK(mount_sim_rename(writer, "new", "/moved"));
    }
    open_as(&theirs, other, _i == 1 ? "/moved" : "/d/new");
    ck_assert_uint_eq(get(&theirs, 0), 7);
    OK(fs_append(CALLER(other), theirs.file, &last, sizeof last));
    OK(pthread_join(thread, nullptr));
    ck_assert_uint_eq(get(&ours, sizeof record), last);
    OK(fs_close(ours.file, nullptr, nullptr));
    OK(fs_close(theirs.file, nullptr, nullptr));
    pair_end();
}
END_TEST

START_TEST(writes_to_a_truncated_file_outlast_an_outage_of_the_nodes)
{
    static const uint64_t record[65536] = { 7 };
    struct fs_setattr set = { .valid = FS_SET_SIZE, .size = 2 * sizeof record };
    struct rank ours;
    struct rank theirs;
    struct fs_attr attr;
    pthread_t thread;

    pair_begin(1, 1);
    OK(pair_put(writer, "new", 'n', 100));
    open_as(&ours, writer, "new");
    OK(pair_sync());
    pair_set_nodes(3, FAKE_GONE);
    OK(fs_write(CALLER(writer), ours.file, 0, record, sizeof record));
    set.file = ours.file;
    OK(fs_setattr(CALLER(writer), inode_number(ours.file->inode), &set, &attr));
    OK(pthread_create(&thread, nullptr, end_outage, nullptr));
    open_as(&theirs, other, "/d/new");
    ck_assert_uint_eq(get(&theirs, 0), 7);
    OK(pthread_join(thread, nullptr));
    OK(fs_close(ours.file, nullptr, nullptr));
    OK(fs_close(theirs.file, nullptr, nullptr));
    pair_end();
}
END_TEST

START_TEST(a_write_that_outlives_its_session_replaces_nothing)
{
    begin(1);
    put(&ranks[0], 0, 1);
    pair_set_paused(true);
    pair_wait_s(20);
    put(&ranks[1], 0, 2);
    pair_set_paused(false);
    pair_wait_s(5);
    ck_assert_int_eq(fs_fsync(ranks[0].file), -EIO);
    ck_assert_uint_eq(get(&ranks[0], 0), 2);
    put(&ranks[0], 0, 3);
    ck_assert_uint_eq(get(&ranks[1], 0), 3);
    end();
}
END_TEST

/* The first write is discarded. No later one may succeed and go with it. */
START_TEST(a_write_does_not_join_data_that_was_overtaken)
{
    static const uint64_t record[32768] = { 7 };
    const uint64_t last = 3;

    begin(1);
    pair_set_nodes(3, FAKE_GONE);
    OK(fs_write(CALLER(writer), ranks[0].file, 0, record, sizeof record));
    ck_assert_int_ne(fs_fsync(ranks[0].file), 0);
    put(&ranks[1], 0, 2);
    OK(fs_fsync(ranks[1].file));
    pair_set_nodes(3, FAKE_OK);
    ck_assert_int_eq(
        _i == 0 ? fs_write(CALLER(writer), ranks[0].file, 8, &last, sizeof last)
                : fs_append(CALLER(writer), ranks[0].file, &last, sizeof last),
        -EIO);
    ck_assert_int_eq(fs_fsync(ranks[0].file), -EIO);
    put(&ranks[0], 8, last);
    ck_assert_uint_eq(get(&ranks[1], 0), 2);
    ck_assert_uint_eq(get(&ranks[1], 8), last);
    end();
}
END_TEST

START_TEST(a_lease_that_the_mount_does_not_know_is_returned)
{
    Gabion__ByteSet bytes = byte_set_encode(BYTE_SET_ALL);
    Gabion__TakeLease body = GABION__TAKE_LEASE__INIT;
    Gabion__Op op = session_op(&body.base);
    struct session_result result;
    const uint64_t value = 5;

    begin(1);
    body.ino = inode_number(ranks[0].file->inode);
    body.bytes = &bytes;
    OK(session_submit(pair_client(writer)->session, body.ino, &op, &result));
    session_result_clear(&result);
    OK(file_write(ranks[0].file->file, 0, sizeof value, (const uint8_t *)&value,
                  false));
    ck_assert_uint_eq(get(&ranks[1], 0), value);
    end();
}
END_TEST

START_TEST(writes_follow_a_file_out_of_its_leased_directory)
{
    struct rank ours;
    struct rank theirs;

    pair_begin(1, 1);
    OK(pair_put(writer, "new", 'n', 0));
    open_as(&ours, writer, "new");
    OK(pair_sync());
    put(&ours, 0, 1);
    OK(mount_sim_rename(writer, "new", "/moved"));
    open_as(&theirs, other, "/moved");
    ck_assert_uint_eq(get(&theirs, 0), 1);
    OK(fs_close(ours.file, nullptr, nullptr));
    OK(fs_close(theirs.file, nullptr, nullptr));
    pair_end();
}
END_TEST

START_TEST(a_file_without_a_name_is_still_buffered)
{
    begin(1);
    OK(mount_sim_remove(writer, "/file", false));
    put(&ranks[0], 0, 1);
    ck_assert(file_store_has_unsaved(pair_client(writer)->files));
    ck_assert_uint_eq(get(&ranks[1], 0), 1);
    end();
}
END_TEST

static struct byte_set random_set(void)
{
    struct byte_set set = { .first = thread_sim_random(20) };

    set.end = set.first + 1 + thread_sim_random(30);
    set.stride = thread_sim_random(3) * 4;
    set.length = set.stride > 0 ? 1 + thread_sim_random(set.stride - 1) : 0;
    return set;
}

START_TEST(byte_sets_meet_at_their_first_common_byte)
{
    thread_sim_begin(1, 0);
    for (unsigned i = 0; i < 20000; i++) {
        const struct byte_set a = random_set();
        const struct byte_set b = random_set();
        uint64_t common = BYTE_SET_END;

        for (uint64_t end = a.end; end > 0; end--) {
            if (byte_set_has(a, end - 1, end) &&
                byte_set_has(b, end - 1, end)) {
                common = end - 1;
            }
        }
        if (a.stride == b.stride || a.stride == 0 || b.stride == 0) {
            ck_assert_uint_eq(byte_set_meet(a, b), common);
        } else {
            ck_assert_uint_le(byte_set_meet(a, b), common);
        }
    }
    thread_sim_end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mount_writes");
    TCase *tcase = tcase_create("writes");

    tcase_add_loop_test(tcase, every_mount_reads_the_last_write, 0, 4);
    tcase_add_loop_test(tcase, ranks_write_separate_parts_side_by_side, 0, 2);
    tcase_add_loop_test(tcase, simultaneous_cuts_remove_the_writes_of_all_ranks,
                        0, 4);
    tcase_add_loop_test(tcase, appends_outlast_an_outage_of_the_nodes, 0, 2);
    tcase_add_loop_test(
        tcase, writes_to_a_new_file_outlast_an_outage_of_the_nodes, 0, 2);
    tcase_add_test(tcase,
                   writes_to_a_truncated_file_outlast_an_outage_of_the_nodes);
    tcase_add_test(tcase, a_write_that_outlives_its_session_replaces_nothing);
    tcase_add_loop_test(tcase, a_write_does_not_join_data_that_was_overtaken, 0,
                        2);
    tcase_add_test(tcase, a_lease_that_the_mount_does_not_know_is_returned);
    tcase_add_test(tcase, writes_follow_a_file_out_of_its_leased_directory);
    tcase_add_test(tcase, a_file_without_a_name_is_still_buffered);
    tcase_add_test(tcase, byte_sets_meet_at_their_first_common_byte);
    tcase_set_timeout(tcase, 120);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
