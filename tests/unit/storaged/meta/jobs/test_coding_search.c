/* The search for outdated data in a shard with more weak data than one step
 * reads. */
#include <check.h>

#include "common/clock.h"
#include "common/object/policy.h"
#include "common/op_flags.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/query/meta_read_census.h"
#include "tests/lib/service_fixture.h"
#include "tests/run_suite.h"

constexpr unsigned BATCH = 16;
#define WEAK policy_pack(2, 0)

static struct mount mount;

static void set_policy(uint64_t ino, uint32_t policy)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;
    struct op_box box;

    op_init(&box, mount.session, ++mount.sequence);
    body.ino = ino;
    body.valid = SET_ATTR_POLICY;
    body.policy = policy;
    box.op.body_case = GABION__OP__BODY_SET_ATTR;
    box.op.set_attr = &body;
    ck_assert_int_eq(fixture_submit_op(&box, nullptr), 0);
}

static void append_batch(uint64_t ino)
{
    static struct op_box boxes[BATCH];
    Gabion__Op *ops[BATCH];
    Gabion__SubmitReply *reply;

    for (size_t i = 0; i < BATCH; i++) {
        const struct object_id id = { mount.session, ++mount.sequence };

        op_commit(&boxes[i], mount.session, mount.sequence, ino, &id);
        boxes[i].object.m = 0;
        boxes[i].extent.offset = id.serial * boxes[i].extent.length;
        boxes[i].file.end += boxes[i].extent.offset;
        boxes[i].op.acked = mount.sequence - i - 1;
        ops[i] = &boxes[i].op;
    }
    reply = fixture_submit(ops, BATCH);
    ck_assert_int_eq(reply->error, 0);
    free_reply(reply);
}

/* Create a file that has chosen the weak policy. */
static uint64_t write_file(const char *name, uint32_t n_objects)
{
    uint64_t ino = mount_create(&mount, name);

    set_policy(ino, WEAK);
    for (uint32_t i = 0; i < n_objects; i += BATCH) {
        append_batch(ino);
    }
    return ino;
}

/* The first result that the shard reports as known. */
static uint32_t await_result(void)
{
    Gabion__ShardStatsRequest request = GABION__SHARD_STATS_REQUEST__INIT;
    int64_t deadline_ms = clock_mono_ms() + 60000;
    bool is_known = false;
    uint32_t policy = 0;

    request.cluster = FIXTURE_CLUSTER;
    request.margin_groups = true;
    while (!is_known) {
        Gabion__ShardStatsReply *reply =
            fixture_call(&rpc_meta_shard_stats, &request.base);

        ck_assert_uint_gt(reply->n_objects, META_OUTDATED_ROWS + BATCH);
        is_known = !reply->searches_outdated;
        policy = reply->outdated_policy;
        free_reply(reply);
        ck_assert(look_again(deadline_ms));
    }
    return policy;
}

START_TEST(chosen_data_does_not_hide_outdated_data)
{
    uint64_t last;

    fixture_stop();
    fixture.expiry_ms = 600000; /* the test sends no heartbeats */
    fixture_start();
    mount = mount_open();
    (void)write_file("first", META_OUTDATED_ROWS + BATCH);
    last = write_file("last", BATCH);
    ck_assert_uint_eq(await_result(), 0);
    set_policy(last, 0);
    ck_assert_uint_eq(await_result(), WEAK);
    fixture_stop();
    fixture_start();
    ck_assert_uint_eq(await_result(), WEAK);
    set_policy(last, WEAK);
    ck_assert_uint_eq(await_result(), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("coding_search");
    TCase *tcase = tcase_create("coding_search");

    tcase_add_checked_fixture(tcase, fixture_setup, fixture_teardown);
    tcase_set_timeout(tcase, 180);
    tcase_add_test(tcase, chosen_data_does_not_hide_outdated_data);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
