/* A scan of a shard's objects, beside a writer that is faster. */
#include <check.h>

#include "storaged/meta/query/meta_read_repair.h"
#include "storaged/meta/shard/shard_job.h"
#include "tests/lib/meta_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned PORTION = 2;
constexpr unsigned N_OLD = 5; /* objects of each of the sessions 1 and 2 */

static struct meta_fixture f;
static uint64_t file;
static uint64_t sequences[4]; /* by session */

/* NOLINTBEGIN: the linker chooses these names */
typeof(shard_reader_take) __wrap_shard_reader_take;
typeof(shard_reader_release) __wrap_shard_reader_release;

int __wrap_shard_reader_take(struct shard *, struct meta_reader **ret_reader)
{
    *ret_reader = f.reader;
    return 0;
}

void __wrap_shard_reader_release(struct shard *, struct meta_reader *)
{
}
/* NOLINTEND */

static void write_objects(uint64_t session, unsigned n)
{
    sequences[f.session] = f.sequence;
    f.session = session;
    f.sequence = sequences[session];
    for (unsigned i = 0; i < n; i++) {
        ck_assert_int_eq(meta_fixture_write(&f, file, f.serial << 16, 1 << 16),
                         0);
    }
}

/* The writer is session `_i`. */
START_TEST(a_round_covers_all_old_objects_and_ends)
{
    struct shard_job_round round;
    uint64_t last_old;
    unsigned n_old = 0;

    meta_fixture_open(&f);
    file = meta_fixture_file(&f, META_ROOT_INO, "file");
    meta_fixture_open_session(&f, 2);
    meta_fixture_open_session(&f, 3);
    sequences[2] = sequences[3] = 1;
    write_objects(1, N_OLD);
    write_objects(2, N_OLD);
    last_old = f.serial;
    ck_assert_int_eq(shard_job_round_begin(&round, nullptr), 0);
    for (unsigned n_portions = 0; !round.is_over; n_portions++) {
        struct meta_stored_object objects[PORTION];
        size_t n;

        ck_assert_uint_lt(n_portions, 20);
        write_objects((uint64_t)_i, 2 * PORTION);
        ck_assert_int_eq(
            meta_read_objects(f.reader, &round.after, PORTION, objects, &n), 0);
        for (size_t i = 0; i < n; i++) {
            n_old += objects[i].id.serial <= last_old;
        }
        ck_assert_int_eq(
            shard_job_round_advance(&round, n == PORTION ? &objects[n - 1].id
                                                         : nullptr),
            0);
    }
    ck_assert_uint_eq(n_old, N_OLD + N_OLD);
    meta_fixture_close(&f);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("shard_job_round");
    TCase *tcase = tcase_create("shard_job_round");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, a_round_covers_all_old_objects_and_ends, 1, 4);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
