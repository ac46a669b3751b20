/* What calls cost a client that has limits. */
#include <check.h>

#include "proto/block.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "storaged/access/call_cost.h"
#include "tests/lib/meta_ops.h"
#include "tests/lib/method_of.h"
#include "tests/run_suite.h"

constexpr uint64_t MIB = UINT64_C(1) << 20;

static void expect(const ProtobufCMessage *request,
                   uint64_t payload_size,
                   struct call_cost right)
{
    struct call_cost cost =
        call_cost_of(method_of(request), request, payload_size, 4);

    ck_assert_uint_eq(cost.ops, right.ops);
    ck_assert_uint_eq(cost.bytes, right.bytes);
    ck_assert_uint_eq(cost.kind, right.kind);
}

START_TEST(a_block_stands_for_its_stripe)
{
    Gabion__GetBlockRequest get = GABION__GET_BLOCK_REQUEST__INIT;
    Gabion__PutBlockRequest put = GABION__PUT_BLOCK_REQUEST__INIT;
    Gabion__SyncBlocksRequest sync = GABION__SYNC_BLOCKS_REQUEST__INIT;

    get.length = UINT32_MAX;
    put.length = 1; /* it lies */
    expect(&get.base, 0,
           (struct call_cost){ CALL_READ, 1, 4 * (uint64_t)UINT32_MAX });
    expect(&put.base, MIB, (struct call_cost){ CALL_WRITE, 1, 4 * MIB });
    expect(&sync.base, 0, (struct call_cost){ CALL_WRITE, 1, 0 });
}
END_TEST

START_TEST(ranges_of_one_get_count_each)
{
    Gabion__GetBlockRequest get = GABION__GET_BLOCK_REQUEST__INIT;
    Gabion__BlockRange range = GABION__BLOCK_RANGE__INIT;
    Gabion__BlockRange *more[] = { &range, &range };

    get.length = 1;
    range.length = 10;
    get.n_more = 2;
    get.more = more;
    expect(&get.base, 0, (struct call_cost){ CALL_READ, 3, 84 });
}
END_TEST

START_TEST(ops_of_one_message_count_each)
{
    Gabion__SubmitRequest submit;
    Gabion__Op ops[4];
    Gabion__Op *list[] = { &ops[0], &ops[1], &ops[2], &ops[3] };
    Gabion__CommitWrites writes = GABION__COMMIT_WRITES__INIT;
    Gabion__FileWrite file = GABION__FILE_WRITE__INIT;
    Gabion__FileWrite *files[] = { &file, &file, &file };
    Gabion__Extent extent = GABION__EXTENT__INIT;
    Gabion__Extent *extents[] = { &extent, &extent };

    extent.data.len = 3000;
    file.extent = extents;
    file.n_extent = 2;
    writes.file = files;
    writes.n_file = 3;
    for (size_t i = 0; i < 4; i++) {
        gabion__op__init(&ops[i]);
    }
    ops[0].body_case = GABION__OP__BODY_CREATE;
    ops[1].body_case = GABION__OP__BODY_COMMIT_WRITES;
    ops[1].commit_writes = &writes;
    ops[2].body_case = GABION__OP__BODY_GIVE_LEASES;
    ops[3].body_case = GABION__OP__BODY_OPEN_SESSION;
    gabion__submit_request__init(&submit);
    submit.op = list;
    submit.n_op = 4;
    expect(&submit.base, 0, (struct call_cost){ CALL_METADATA, 4, 18000 });
}
END_TEST

START_TEST(whole_file_calls_count_their_queries_and_bytes)
{
    Gabion__InspectRequest inspect = GABION__INSPECT_REQUEST__INIT;
    Gabion__ListByNameRequest list = GABION__LIST_BY_NAME_REQUEST__INIT;
    Gabion__SubmitRequest submit = GABION__SUBMIT_REQUEST__INIT;
    Gabion__Publish publish = GABION__PUBLISH__INIT;
    const struct object_id id = { 1, 1 };
    struct op_box box;

    inspect.n_query = 5;
    expect(&inspect.base, 0, (struct call_cost){ CALL_METADATA, 5, 0 });
    expect(&list.base, 0, (struct call_cost){ CALL_METADATA, 1, 0 });
    op_commit(&box, 1, 1, 2, &id);
    box.extent.data.len = 3000;
    publish.content = &box.body.commit;
    box.op.body_case = GABION__OP__BODY_PUBLISH;
    box.op.publish = &publish;
    submit.op = &box.pointer;
    submit.n_op = 1;
    expect(&submit.base, 0, (struct call_cost){ CALL_METADATA, 1, 3000 });
}
END_TEST

START_TEST(sessions_are_kept_for_nothing)
{
    Gabion__HeartbeatRequest beat = GABION__HEARTBEAT_REQUEST__INIT;
    Gabion__LookupRequest lookup = GABION__LOOKUP_REQUEST__INIT;

    expect(&beat.base, 0, (struct call_cost){ .ops = 0 });
    expect(&lookup.base, 0, (struct call_cost){ .ops = 1 });
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("call_cost");
    TCase *tcase = tcase_create("call_cost");

    tcase_add_test(tcase, a_block_stands_for_its_stripe);
    tcase_add_test(tcase, ranges_of_one_get_count_each);
    tcase_add_test(tcase, ops_of_one_message_count_each);
    tcase_add_test(tcase, whole_file_calls_count_their_queries_and_bytes);
    tcase_add_test(tcase, sessions_are_kept_for_nothing);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
