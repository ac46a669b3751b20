/* The table of actions. */
#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/access/action.h"

START_TEST(only_unrouted_and_preflight_requests_have_no_action)
{
    bool has_none = _i == S3_OP_UNKNOWN || _i == S3_OP_PREFLIGHT;

    ck_assert((action_of(_i, false) == nullptr) == has_none);
    ck_assert((action_of(_i, true) == nullptr) == has_none);
}
END_TEST

START_TEST(a_read_only_user_may_only_get_head_and_list)
{
    const char *name = s3_operation_name(_i);
    bool is_read = strncmp(name, "Get", 3) == 0 ||
                   strncmp(name, "Head", 4) == 0 ||
                   strncmp(name, "List", 4) == 0 ||
                   /* These change nothing. */
                   _i == S3_OP_RESTORE_OBJECT || s3_operation_is_sts(_i);

    ck_assert_msg(action_of(_i, false)->is_read == is_read, "%s", name);
    ck_assert_msg(action_of(_i, true)->is_read == is_read, "%s", name);
}
END_TEST

START_TEST(no_grant_allows_deleting_a_version)
{
    const struct action *action = action_of(S3_OP_DELETE_OBJECT, true);

    ck_assert_str_eq(action->name, "s3:DeleteObjectVersion");
    ck_assert_int_eq(action->permission, PERMISSION_NONE);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("action");
    TCase *tcase = tcase_create("action");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase,
                        only_unrouted_and_preflight_requests_have_no_action, 0,
                        S3_OP_COUNT);
    tcase_add_loop_test(tcase, a_read_only_user_may_only_get_head_and_list,
                        S3_OP_LIST_BUCKETS, S3_OP_COUNT);
    tcase_add_test(tcase, no_grant_allows_deleting_a_version);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
