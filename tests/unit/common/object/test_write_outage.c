/* Narrower codes and prompt failures while too few nodes can take a block. */
#include <poll.h>

#include <check.h>

#include "common/clock.h"
#include "common/object/object_writer.h"
#include "common/object/policy.h"
#include "tests/lib/objio_world.h"
#include "tests/run_suite.h"

static void set_modes(struct cluster *c, uint32_t n, enum fake_mode mode)
{
    for (uint32_t node = 1; node <= n; node++) {
        block_fake_set_mode(c->fake, node, mode);
    }
}

static struct objio_policy fit(struct cluster *c)
{
    struct objio_policy policy = small42;

    write_outage_fit(c->objio, &policy);
    return policy;
}

static void await_end_of_outage(struct cluster *c)
{
    int64_t until_ms = clock_mono_ms() + SOON_MS;

    while (write_outage_effect(c->objio, &small42, nullptr) != OUTAGE_NONE) {
        ck_assert_int_lt(clock_mono_ms(), until_ms);
        (void)poll(nullptr, 0, 10);
    }
}

START_TEST(a_narrow_code_keeps_the_parity_and_survives_a_failure)
{
    for (uint32_t k = 1; k <= EC_K_MAX; k++) {
        for (uint32_t m = 0; m <= EC_M_MAX; m++) {
            const struct objio_policy wide =
                policy_to_objio(policy_pack(k, m), &small42);

            for (uint32_t n = 0; n < wide.min_write; n++) {
                struct objio_policy narrow = wide;

                ck_assert(policy_narrow(&narrow, n) == (n >= 2));
                ck_assert(narrow.is_narrow == (n >= 2));
                ck_assert_uint_ge(narrow.m, m);
                if (narrow.is_narrow) {
                    ck_assert(narrow.k + narrow.m == n || narrow.k == 1);
                    ck_assert_uint_gt(narrow.min_write, narrow.k);
                    ck_assert_uint_le(narrow.min_write, n);
                }
            }
        }
    }
}
END_TEST

START_TEST(a_narrow_code_keeps_a_higher_min_write)
{
    struct objio_policy policy = { .k = 4, .m = 2, .min_write = 6 };

    ck_assert(!policy_narrow(&policy, 2));
    ck_assert(policy_narrow(&policy, 5));
    ck_assert(policy.k == 3 && policy.m == 2 && policy.min_write == 5);
}
END_TEST

/* The nodes fail before the put, or between it and the sync. */
START_TEST(an_object_is_too_wide_and_its_successor_survives_two_losses)
{
    struct cluster *c = new_cluster(6, &small42);

    write_outage_allow_narrowing(c->objio, true);
    begin_object(c, 10000);
    if (_i == 1) {
        put_all(c);
    }
    set_modes(c, 2, FAKE_UNSEEN);
    ck_assert(!fit(c).is_narrow);
    ck_assert_int_eq(_i == 1 ? object_writer_try_sync(c->writer)
                             : put_stripe(c, 0),
                     -ERR_TOO_WIDE);
    c->policy = fit(c);
    ck_assert(c->policy.is_narrow && c->policy.k == 2 && c->policy.m == 2);
    write_object(c, 50000);
    ck_assert_uint_eq(object_writer_missing(c->writer), 0);
    set_modes(c, 4, FAKE_DOWN);
    expect_readable(c);
    set_modes(c, 4, FAKE_UP);
    await_end_of_outage(c);
    ck_assert(!fit(c).is_narrow);
    free_cluster(c);
}
END_TEST

/* Store an object as a mount does. Returns its k, or the error. */
static int store_fitted(struct cluster *c)
{
    int rc = -ERR_TOO_WIDE;

    for (unsigned i = 0; i < 2 && rc == -ERR_TOO_WIDE; i++) {
        c->policy = fit(c);
        begin_object(c, 4000);
        rc = put_stripe(c, 0);
        rc = rc != 0 ? rc : object_writer_sync(c->writer);
    }
    if (rc != 0) {
        return rc;
    }
    c->info.missing = object_writer_missing(c->writer);
    expect_readable(c);
    return (int)c->policy.k;
}

constexpr unsigned MIX_NODES_MAX = 7;

static const struct mix_scene {
    uint32_t n_nodes;
    bool may_narrow;
    uint32_t n_fewest; /* nodes with which a write succeeds */
} mix_scenes[] = { { 6, true, 2 }, { MIX_NODES_MAX, false, 5 } };

/* The result of store_fitted() with such faults on random nodes. */
static int try_mix(const struct mix_scene *scene,
                   uint32_t n_down,
                   uint32_t n_full)
{
    uint32_t n = scene->n_nodes;
    /* Waiting is right if nodes must return, and that would be enough. */
    bool may_wait =
        n - n_down < scene->n_fewest && n - n_full >= scene->n_fewest;
    struct cluster *c =
        new_cluster_with(n, &small42, may_wait ? SHORT_MS : LONG_MS, 0);
    uint32_t first = (uint32_t)(next_random() % n);
    int64_t begin_ms = clock_mono_ms();
    int result;

    write_outage_allow_narrowing(c->objio, scene->may_narrow);
    for (uint32_t i = 0; i < n_down + n_full; i++) {
        enum fake_mode down = next_random() % 2 == 0 ? FAKE_DOWN : FAKE_UNSEEN;

        block_fake_set_mode(c->fake, 1 + (first + i) % n,
                            i < n_down ? down : FAKE_FULL);
    }
    result = store_fitted(c);
    ck_assert_int_lt(clock_mono_ms() - begin_ms, SOON_MS);
    ck_assert_msg(n - n_down - n_full >= scene->n_fewest
                      ? result > 0
                      : result == (may_wait ? -EHOSTUNREACH : -ENOSPC),
                  "%u down and %u full give %d", n_down, n_full, result);
    free_cluster(c);
    return result;
}

START_TEST(a_further_failure_never_helps_and_an_error_names_its_cause)
{
    const struct mix_scene *scene = &mix_scenes[_i];
    int widths[MIX_NODES_MAX + 1][MIX_NODES_MAX + 1]; /* 0: it has failed */

    for (uint32_t down = 0; down <= scene->n_nodes; down++) {
        for (uint32_t full = 0; down + full <= scene->n_nodes; full++) {
            int result = try_mix(scene, down, full);
            int width = widths[down][full] = result > 0 ? result : 0;

            ck_assert(full == 0 || width <= widths[down][full - 1]);
            ck_assert(down == 0 || width <= widths[down - 1][full]);
            ck_assert(down == 0 || width == widths[down - 1][full + 1]);
        }
    }
}
END_TEST

START_TEST(the_code_is_narrow_until_the_full_nodes_have_space)
{
    struct cluster *c = new_cluster(6, &small42);

    write_outage_allow_narrowing(c->objio, true);
    set_modes(c, 2, FAKE_FULL);
    ck_assert_int_eq(store_fitted(c), 2);
    for (uint64_t n = block_fake_started(c->fake, BLOCK_ROOM) + 8;
         block_fake_started(c->fake, BLOCK_ROOM) < n;
         (void)poll(nullptr, 0, 10)) {
        ck_assert(fit(c).is_narrow);
    }
    set_modes(c, 1, FAKE_UP);
    await_end_of_outage(c);
    ck_assert_int_eq(store_fitted(c), 4);
    free_cluster(c);
}
END_TEST

/* The second of the two faulty nodes is full, or down. */
START_TEST(full_nodes_narrow_no_code_of_a_job)
{
    struct cluster *c = new_cluster(6, &small42);

    write_outage_ignore_full(c->objio);
    write_outage_allow_narrowing(c->objio, true);
    set_modes(c, 2, _i == 0 ? FAKE_FULL : FAKE_DOWN);
    set_modes(c, 1, FAKE_FULL);
    ck_assert_int_eq(store_fitted(c), -ENOSPC);
    ck_assert(write_outage_effect(c->objio, &small42, nullptr) == OUTAGE_NONE);
    free_cluster(c);
}
END_TEST

START_TEST(a_hard_mount_waits_for_the_node_that_has_space)
{
    struct cluster *c = new_cluster_with(6, &small42, SHORT_MS, 0);

    c->objio->config.is_hard = true;
    set_modes(c, 2, FAKE_DOWN);
    set_modes(c, 1, FAKE_FULL);
    block_fake_schedule(c->fake, clock_mono_ms() + 1500, 2, FAKE_UP);
    begin_object(c, 4000);
    put_all(c);
    free_cluster(c);
}
END_TEST

/* One node has space, and four are full or down. Node 5 is down for a while. */
START_TEST(a_hard_mount_waits_only_if_too_few_nodes_are_up)
{
    struct cluster *c = new_cluster_with(6, &small42, SHORT_MS, 0);

    c->objio->config.is_hard = true;
    write_outage_allow_narrowing(c->objio, true);
    set_modes(c, 5, FAKE_DOWN);
    set_modes(c, 4, FAKE_FULL);
    set_modes(c, 1, _i == 0 ? FAKE_FULL : FAKE_DOWN);
    block_fake_schedule(c->fake, clock_mono_ms() + (_i == 0 ? SOON_MS : 1500),
                        5, FAKE_UP);
    ck_assert_int_eq(store_fitted(c), _i == 0 ? -ENOSPC : 1);
    free_cluster(c);
}
END_TEST

START_TEST(nodes_that_fail_slowly_are_down_until_they_reply)
{
    struct cluster *c = new_cluster(6, &small42);

    write_outage_allow_narrowing(c->objio, true);
    set_modes(c, 2, FAKE_UNSEEN);
    block_fake_set_delay(c->fake, 1, 300);
    block_fake_set_delay(c->fake, 2, 300);
    ck_assert_int_eq(store_fitted(c), 2);
    for (uint64_t n = block_fake_started(c->fake, BLOCK_ROOM) + 4;
         block_fake_started(c->fake, BLOCK_ROOM) < n;
         (void)poll(nullptr, 0, 10)) {
        ck_assert(fit(c).is_narrow);
    }
    set_modes(c, 2, FAKE_UP);
    await_end_of_outage(c);
    free_cluster(c);
}
END_TEST

START_TEST(a_spilled_object_does_not_wait_for_its_nodes)
{
    struct cluster *c = new_cluster(6, &small42);

    c->policy.is_spilled = true;
    begin_object(c, 10000);
    set_modes(c, _i == 0 ? 2 : 6, _i == 0 ? FAKE_DOWN : FAKE_FULL);
    ck_assert_int_eq(put_stripe(c, 0), -ERR_TOO_WIDE);
    ck_assert(write_outage_effect(c->objio, &small42, nullptr) ==
              OUTAGE_BLOCKS);
    free_cluster(c);
}
END_TEST

/* Narrower codes are off, or a single node is left. */
START_TEST(only_the_first_impossible_write_waits)
{
    struct cluster *c = new_cluster_with(6, &small42, SHORT_MS, 0);
    int64_t begin_ms = clock_mono_ms();
    uint64_t n_puts;

    write_outage_allow_narrowing(c->objio, _i == 1);
    begin_object(c, 10000);
    set_modes(c, _i == 1 ? 5 : 2, FAKE_DOWN);
    ck_assert_int_eq(put_stripe(c, 0), -EHOSTUNREACH);
    ck_assert_int_ge(clock_mono_ms() - begin_ms, SHORT_MS);
    set_timeout(c, LONG_MS);
    n_puts = block_fake_started(c->fake, BLOCK_PUT);
    begin_object(c, 10000);
    ck_assert_int_eq(put_stripe(c, 0), -EHOSTUNREACH);
    ck_assert_uint_eq(block_fake_started(c->fake, BLOCK_PUT), n_puts);

    set_modes(c, 5, FAKE_UP);
    await_end_of_outage(c);
    write_object(c, 10000);

    /* The next outage is waited for again. */
    begin_object(c, 10000);
    set_modes(c, 5, FAKE_DOWN);
    for (uint32_t node = 1; node <= 5; node++) {
        block_fake_schedule(c->fake, clock_mono_ms() + SHORT_MS, node, FAKE_UP);
    }
    put_all(c);
    free_cluster(c);
}
END_TEST

START_TEST(a_sync_waits_for_a_slow_node_that_nothing_can_replace)
{
    struct cluster *c = new_cluster(6, &small42);

    begin_object(c, 10000);
    put_all(c);
    block_fake_set_mode(c->fake, 1, FAKE_DOWN);
    block_fake_set_delay(c->fake, 2, SYNC_GRACE_MS + 1000);
    ck_assert_int_eq(object_writer_try_sync(c->writer), 0);
    free_cluster(c);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("write_outage");
    TCase *tcase = tcase_create("write_outage");

    tcase_set_timeout(tcase, 240);
    tcase_add_test(tcase,
                   a_narrow_code_keeps_the_parity_and_survives_a_failure);
    tcase_add_test(tcase, a_narrow_code_keeps_a_higher_min_write);
    tcase_add_loop_test(
        tcase, an_object_is_too_wide_and_its_successor_survives_two_losses, 0,
        2);
    tcase_add_loop_test(
        tcase, a_further_failure_never_helps_and_an_error_names_its_cause, 0,
        sizeof mix_scenes / sizeof *mix_scenes);
    tcase_add_test(tcase, the_code_is_narrow_until_the_full_nodes_have_space);
    tcase_add_loop_test(tcase, full_nodes_narrow_no_code_of_a_job, 0, 2);
    tcase_add_test(tcase, a_hard_mount_waits_for_the_node_that_has_space);
    tcase_add_loop_test(tcase, a_hard_mount_waits_only_if_too_few_nodes_are_up,
                        0, 2);
    tcase_add_test(tcase, nodes_that_fail_slowly_are_down_until_they_reply);
    tcase_add_loop_test(tcase, a_spilled_object_does_not_wait_for_its_nodes, 0,
                        2);
    tcase_add_loop_test(tcase, only_the_first_impossible_write_waits, 0, 2);
    tcase_add_test(tcase,
                   a_sync_waits_for_a_slow_node_that_nothing_can_replace);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
