#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <semaphore.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <check.h>

#include "storaged/block/block_get.h"
#include "storaged/block/service/more_ranges.h"
#include "storaged/block/service/read_ahead.h"
#include "tests/lib/block_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned LENGTH = 100000;
constexpr unsigned FULL_LENGTH = 256u << 10;
constexpr unsigned N_STRIPES = 40;

static struct fault_disk disk;
static struct block_store *store;
static struct read_ahead *ahead;
static sem_t completed;
static bool is_cold; /* false on tmpfs, where nothing needs reading ahead */

static void on_done(void *, void *request, struct block_piece *piece)
{
    if (piece != nullptr) {
        *(struct block_piece *)request = *piece;
    }
    (void)sem_post(&completed);
}

/* Objects 1 and 2 are written together, with their stripes out of order.
 * Object 4 has full blocks. */
static void setup(void)
{
    struct statfs fs;
    char path[128];
    int fd;

    fixture_setup();
    fault_disk_init(&disk);
    fixture_options.disk = &disk.disk;
    store = fixture_open();
    for (uint32_t i = 0; i < 2 * N_STRIPES; i++) {
        struct block_key key = fixture_key(1 + i % 2, (i / 2) ^ 1, 0);

        ck_assert_int_eq(fixture_put(store, &key, 0, LENGTH), 0);
    }
    for (uint32_t i = 0; i < 2; i++) {
        struct block_key key = fixture_key(4, i, 0);

        ck_assert_int_eq(fixture_put(store, &key, 0, FULL_LENGTH), 0);
    }
    ck_assert_int_eq(block_store_sync(store), 0);
    ck_assert(fixture_segment(0, path));
    fd = open(path, O_RDONLY | O_CLOEXEC);
    ck_assert_int_eq(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    ck_assert_int_eq(fstatfs(fd, &fs), 0);
    is_cold = fs.f_type != TMPFS_MAGIC;
    (void)close(fd);
    (void)sem_init(&completed, 0, 0);
    ck_assert_int_eq(read_ahead_new(store, on_done, nullptr, &ahead), 0);
}

static void teardown(void)
{
    read_ahead_free(ahead);
    block_store_close(store);
    (void)sem_destroy(&completed);
    fixture_teardown();
}

/* Get a block from `offset` on. Returns whether read-ahead has served it. */
static bool get_block(uint64_t serial, uint32_t stripe, uint32_t offset)
{
    static uint8_t wanted[LENGTH];
    struct block_piece piece = { .buf = nullptr };
    struct ahead_get get = { fixture_key(serial, stripe, 0), offset,
                             LENGTH - offset, &piece };
    const uint8_t *bytes;

    if (read_ahead_get(ahead, &get, &piece) == -EINPROGRESS) {
        ck_assert_int_eq(sem_wait(&completed), 0);
    }
    if (piece.buf == nullptr) {
        ck_assert(!read_ahead_note_miss(ahead, &get));
        return false;
    }
    bytes = piece.buf->data + piece.start;
    fixture_fill(&get.key, 0, LENGTH, wanted);
    ck_assert_uint_eq(piece.length, get.length);
    ck_assert_mem_eq(bytes, wanted + offset, piece.length);
    ck_assert_int_lt(checksum_verify(bytes, piece.length, piece.checksums), 0);
    buf_unref(piece.buf);
    return true;
}

START_TEST(gets_in_order_are_read_ahead)
{
    unsigned n_served = 0;

    for (uint32_t i = 0; i < N_STRIPES; i++) {
        n_served += get_block(1, i, 0);
        n_served += get_block(2, i, CHECKSUM_UNIT);
    }
    ck_assert(!is_cold || n_served > N_STRIPES);
    ck_assert(!get_block(1, N_STRIPES, 0));
}
END_TEST

START_TEST(an_early_second_get_waits_for_the_first_turn)
{
    struct block_piece piece = { .buf = nullptr };
    struct ahead_get get = { fixture_key(4, 1, 0), 0, FULL_LENGTH, &piece };
    struct index_row row;

    ck_assert_int_eq(block_get_find_row(store, &get.key, &row), 0);
    ck_assert_int_eq(read_ahead_get(ahead, &get, &piece), -ENOENT);
    ck_assert(read_ahead_would_overtake(ahead, &get) == is_cold);
    ck_assert(read_ahead_note_miss(ahead, &get));
    ck_assert_int_eq(sem_wait(&completed), 0);
    ck_assert((piece.buf != nullptr) == is_cold);
    buf_unref(piece.buf);
}
END_TEST

static off_t prefetched_size;

static void count_prefetch(struct disk *, int, off_t, off_t size)
{
    prefetched_size += size;
}

START_TEST(three_further_ranges_of_a_block_read_all_of_it)
{
    const struct block_key key = fixture_key(4, 0, 0);
    Gabion__GetBlockRequest request = GABION__GET_BLOCK_REQUEST__INIT;
    Gabion__BlockRange range = GABION__BLOCK_RANGE__INIT;
    Gabion__BlockKey wire = GABION__BLOCK_KEY__INIT;
    uint8_t id[OBJECT_ID_SIZE];
    struct more_ranges more;

    /* A restart puts all blocks into the index. */
    read_ahead_free(ahead);
    ahead = nullptr;
    block_store_close(store);
    disk.disk.prefetch = count_prefetch;
    store = fixture_open();

    object_id_encode(&key.object, id);
    wire.object = (ProtobufCBinaryData){ sizeof id, id };
    range.key = &wire;
    range.length = CHECKSUM_UNIT;
    request.more = (Gabion__BlockRange *[]){ &range, &range, &range };
    for (request.n_more = 2; request.n_more <= 3; request.n_more++) {
        prefetched_size = 0;
        ck_assert(more_ranges_read(&more, store, &request, false));
        more_ranges_close(&more);
        ck_assert_int_eq(prefetched_size >= FULL_LENGTH, request.n_more == 3);
    }
}
END_TEST

START_TEST(scattered_gets_read_nothing_ahead)
{
    for (uint32_t i = 0; i < N_STRIPES; i++) {
        ck_assert(!get_block(1, i * 17 % N_STRIPES, 0));
        ck_assert(!get_block(2, i, 20 * CHECKSUM_UNIT));
    }
    ck_assert_uint_eq(disk.n_calls, 0);
}
END_TEST

START_TEST(the_store_serves_what_cannot_be_read_ahead)
{
    disk.fail_read = -EIO;
    for (uint32_t i = 0; i < N_STRIPES; i++) {
        ck_assert(!get_block(1, i, 0));
        ck_assert(!get_block(3, i, 0));
    }
}
END_TEST

START_TEST(deleted_blocks_are_not_read_ahead)
{
    struct object_id object = fixture_key(1, 0, 0).object;
    uint64_t n;

    ck_assert_int_eq(block_store_delete_objects(store, &object, 1, &n), 0);
    ck_assert_int_eq(block_store_reclaim(store), 0);
    for (uint32_t i = 0; i < N_STRIPES; i++) {
        ck_assert(!get_block(1, i, 0));
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("read_ahead");
    TCase *tcase = tcase_create("read_ahead");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, gets_in_order_are_read_ahead);
    tcase_add_test(tcase, an_early_second_get_waits_for_the_first_turn);
    tcase_add_test(tcase, scattered_gets_read_nothing_ahead);
    tcase_add_test(tcase, three_further_ranges_of_a_block_read_all_of_it);
    tcase_add_test(tcase, the_store_serves_what_cannot_be_read_ahead);
    tcase_add_test(tcase, deleted_blocks_are_not_read_ahead);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
