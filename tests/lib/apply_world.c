#include "tests/lib/apply_world.h"

#include "tests/run_suite.h"

struct meta_fixture f;

const Gabion__OpResult *last(void)
{
    return f.results.results[0];
}

int set_attr(uint64_t ino, uint32_t valid, uint32_t value, int64_t time)
{
    Gabion__SetAttr set = GABION__SET_ATTR__INIT;

    set.ino = ino;
    set.valid = valid;
    set.mode = value;
    set.uid = value;
    set.gid = value;
    set.size = value;
    set.atime_ns = time;
    set.mtime_ns = time;
    set.policy = value;
    return meta_fixture_run(&f, GABION__OP__BODY_SET_ATTR, &set)->error;
}

static void setup(void)
{
    meta_fixture_open(&f);
}

static void teardown(void)
{
    meta_fixture_close(&f);
}

int run_apply_suite(const char *name, void (*add_tests)(TCase *tcase))
{
    Suite *suite = suite_create(name);
    TCase *tcase = tcase_create(name);

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    add_tests(tcase);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
