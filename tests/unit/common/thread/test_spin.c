#include <check.h>

#include "common/thread/spin.h"
#include "tests/run_suite.h"

constexpr int LIMIT_NS = 100000;

static int64_t now_ns;
static bool is_saturated;

int64_t fake_clock(void) __asm__("__wrap_clock_mono_ns");
bool fake_load(void) __asm__("__wrap_cpu_load_is_saturated");

int64_t fake_clock(void)
{
    return now_ns;
}

bool fake_load(void)
{
    return is_saturated;
}

static bool is_due(void *due_ns)
{
    now_ns += LIMIT_NS / 2;
    return now_ns >= *(int64_t *)due_ns;
}

static const struct {
    int64_t pause_ns; /* before each wait */
    int64_t wait_ns;
    bool is_saturated;
    int n_spins_min;
    int n_spins_max;
} cases[] = {
    { LIMIT_NS, 1, false, 200, 200 },
    { LIMIT_NS, 1, true, 0, 0 },
    { LIMIT_NS, LIMIT_NS + 1, false, 1, 6 },
    { 1000, 1, false, 1, 6 },
};

START_TEST(a_wait_spins_only_while_that_pays)
{
    struct spin spin = { 0 };
    int n_spins = 0;

    is_saturated = cases[_i].is_saturated;
    now_ns = LIMIT_NS;
    for (int i = 0; i < 200; i++) {
        int64_t begin_ns = now_ns += cases[_i].pause_ns;
        int64_t due_ns = begin_ns + cases[_i].wait_ns;
        bool has_happened = spin_until(&spin, LIMIT_NS, is_due, &due_ns);

        ck_assert(has_happened == (now_ns >= due_ns));
        ck_assert_int_le(now_ns, begin_ns + LIMIT_NS);
        n_spins += now_ns > begin_ns;
    }
    ck_assert_int_ge(n_spins, cases[_i].n_spins_min);
    ck_assert_int_le(n_spins, cases[_i].n_spins_max);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("spin");
    TCase *tc = tcase_create("spin");

    tcase_add_loop_test(tc, a_wait_spins_only_while_that_pays, 0,
                        (int)(sizeof cases / sizeof *cases));
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
