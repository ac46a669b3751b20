/* Rules for every row of cluster/meta/op_table.h, and for ops without a row. */
#include <errno.h>
#include <stdlib.h>

#include <check.h>

#include "cluster/meta/op.h"
#include "storaged/access/mirror_guard.h"
#include "storaged/meta/apply/apply_slots.h"
#include "tests/run_suite.h"

static void expect_refused(Gabion__Op *op)
{
    static const struct cluster_map map = { .has_mirrored = true };
    Gabion__SubmitRequest request = GABION__SUBMIT_REQUEST__INIT;
    struct apply apply = { .op = op };

    request.op = &op;
    request.n_op = 1;
    ck_assert_int_eq(op_permission(op), OP_FOR_NODES);
    ck_assert_int_eq(mirror_guard_check(&map, &request), -EROFS);
    ck_assert_int_eq(apply_check_slots(&apply), -EINVAL);
}

START_TEST(guards_refuse_an_unknown_op)
{
    Gabion__Op op = GABION__OP__INIT;

    ck_assert(!op_has(&op, ~0u));
    ck_assert_int_eq(validate_op(&op, nullptr), -EINVAL);
    expect_refused(&op);
}
END_TEST

static void check_row(const ProtobufCFieldDescriptor *field)
{
    const ProtobufCMessageDescriptor *type = field->descriptor;
    void *body = malloc(type->sizeof_message);
    Gabion__Op op = GABION__OP__INIT;

    ck_assert_ptr_nonnull(body);
    protobuf_c_message_init(type, body);
    op.body_case = (Gabion__Op__BodyCase)field->id;
    op.create = body; /* all members of the union are pointers */
    ck_assert_msg(op_has(&op, OP_BY_CLIENT | OP_BY_LEADER | OP_BY_COORDINATOR),
                  "%s has no origin", field->name);
    if (op_has(&op, OP_BY_CLIENT)) {
        ck_assert_msg(!op_has(&op, OP_BY_COORDINATOR),
                      "%s would skip the check of its slot", field->name);
    } else {
        expect_refused(&op);
    }
    free(body);
}

START_TEST(an_op_is_guarded_or_refused)
{
    for (unsigned i = 0; i < gabion__op__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *field =
            &gabion__op__descriptor.fields[i];

        if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
            check_row(field);
        }
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("op_guards");
    TCase *tcase = tcase_create("op_guards");

    tcase_add_test(tcase, guards_refuse_an_unknown_op);
    tcase_add_test(tcase, an_op_is_guarded_or_refused);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
