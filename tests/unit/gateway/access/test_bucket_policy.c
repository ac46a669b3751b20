/* Parsing and evaluation of bucket policies. The JSON in this file has single
 * quotes for double ones. */
#include <arpa/inet.h>
#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/access/bucket_policy.h"
#include "gateway/auth/users.h"
#include "gateway/protocol/date.h"
#include "gateway/store/annotation.h"

#define N_ITEMS(array) ((int)(sizeof(array) / sizeof((array)[0])))

#define ALLOW      "'Effect':'Allow',"
#define DENY       "'Effect':'Deny',"
#define ANYONE     "'Principal':'*',"
#define ANY_ACTION "'Action':'s3:*',"
#define ANYTHING   "'Resource':'*'"

/* Ann copies b/docs/a from 10.1.2.3 without TLS, on 2020-06-01 at noon. */
static struct arena arena;
static struct http_request http;
static struct s3_request request;
static struct query query;
static struct errmsg msg;

static void set_up(void)
{
    static const struct http_header headers[] = {
        { "referer", "https://example.com/a" },
        { "x-amz-acl", "private" },
        { "x-amz-copy-source", "/b/%73ecret" },
    };
    static const struct s3_param max_keys = { "max-keys", "10" };
    static const struct user ann = { .id = 1, .name = "ann", .path = "" };
    static const struct bucket bucket = { .name = "b" };
    Gabion__S3__Object *object = annotation_new_object(&arena);

    object->n_tags = 2;
    object->tags = ARENA_NEW(&arena, Gabion__S3__Pair *, 2);
    object->tags[0] = annotation_new_pair(&arena, "color", "red");
    object->tags[1] = annotation_new_pair(&arena, "size", "9");
    http = (struct http_request){ .headers = headers, .n_headers = 3 };
    request = (struct s3_request){ .http = &http,
                                   .arena = &arena,
                                   .client_address = "10.1.2.3",
                                   .operation = S3_OP_COPY_OBJECT,
                                   .time_ns = 1591012800 * NS_PER_S,
                                   .params = &max_keys,
                                   .n_params = 1,
                                   .headers = headers,
                                   .n_headers = 3,
                                   .user = &ann };
    query = (struct query){ .request = &request,
                            .operation = S3_OP_GET_OBJECT,
                            .bucket = &bucket,
                            .key = "docs/a",
                            .object = object,
                            .new_object = object };
}

static void tear_down(void)
{
    arena_close(&arena);
}

static const struct bucket_policy *parse(const char *text)
{
    char *json = arena_strdup(&arena, text);

    for (char *c = json; (c = strchr(c, '\'')) != nullptr;) {
        *c = '"';
    }
    return bucket_policy_parse(&arena, json, "b", &msg);
}

static const struct bucket_policy *parse_statement(const char *members)
{
    return parse(arena_printf(
        &arena, "{'Version':'2012-10-17','Statement':[{%s}]}", members));
}

static const char *with_condition(const char *effect, const char *condition)
{
    return arena_printf(&arena,
                        "%s" ANYONE ANY_ACTION ANYTHING ",'Condition':{%s}",
                        effect, condition);
}

static enum policy_effect evaluate(const char *members)
{
    const struct bucket_policy *policy = parse_statement(members);

    ck_assert_msg(policy != nullptr, "%s", msg.text);
    return bucket_policy_find(policy, &query,
                              &(const struct policy_statement *){ nullptr });
}

/* ----------------------------------------------------------------- parsing */

struct refusal {
    const char *text;
    const char *message; /* a part of it */
};

static const struct refusal bad_policies[] = {
    { "", "Invalid JSON" },
    { "[]", "object" },
    { "{'Statement':[]}", "Statement" },
    { "{'Statement':[1]}", "Statement" },
    { "{'Statement':[],'Statement':[]}", "duplicate" },
    { "{'Version':'2024-01-01'}", "Version" },
    { "{'Statements':[]}", "Statements" },
};

START_TEST(a_bad_document_is_refused)
{
    ck_assert_ptr_null(parse(bad_policies[_i].text));
    ck_assert_ptr_nonnull(strstr(msg.text, bad_policies[_i].message));
}
END_TEST

static const struct refusal bad_statements[] = {
    { ANYONE ANY_ACTION ANYTHING, "Effect" },
    { "'Effect':'deny'," ANYONE ANY_ACTION ANYTHING, "Effect" },
    { DENY ANY_ACTION ANYTHING, "Principal" },
    { DENY "'Principal':'ann'," ANY_ACTION ANYTHING, "Principal" },
    { DENY "'Principal':{'Service':'x'}," ANY_ACTION ANYTHING, "Service" },
    { DENY "'Principal':{'AWS':[]}," ANY_ACTION ANYTHING, "AWS" },
    { DENY "'Principal':{'AWS':'a*'}," ANY_ACTION ANYTHING, "a*" },
    { DENY "'Principal':{'AWS':'arn:aws:iam::1:role/a'}," ANY_ACTION ANYTHING,
      "role/a" },
    { DENY "'Principal':{'AWS':'000000000000'}," ANY_ACTION ANYTHING,
      "principal" },
    { ALLOW "'NotPrincipal':{'AWS':'a'}," ANY_ACTION ANYTHING, "NotPrincipal" },
    { DENY ANYONE "'Action':'s3:GetObjects'," ANYTHING, "s3:GetObjects" },
    { DENY ANYONE "'NotAction':'s3:*'," ANY_ACTION ANYTHING, "NotAction" },
    { DENY ANYONE ANY_ACTION "'Resource':'b/*'", "b/*" },
    { DENY ANYONE ANY_ACTION "'Resource':[null]", "Resource" },
    { DENY ANYONE ANY_ACTION "'Resource':'arn:aws:s3:::c/*'", ":c/*" },
    { DENY ANYONE ANY_ACTION "'Resource':'arn:aws:s3:::b/${x}'", "${x}" },
    { DENY ANYONE ANY_ACTION ANYTHING ",'Conditions':{}", "Conditions" },
    { DENY ANYONE ANY_ACTION ANYTHING ",'Condition':[]", "Condition" },
};

START_TEST(a_bad_statement_is_refused)
{
    ck_assert_ptr_null(parse_statement(bad_statements[_i].text));
    ck_assert_ptr_nonnull(strstr(msg.text, bad_statements[_i].message));
}
END_TEST

static const struct refusal bad_conditions[] = {
    { "'StringIs':{'s3:prefix':'a'}", "StringIs" },
    { "'NullIfExists':{'s3:prefix':true}", "NullIfExists" },
    { "'StringLike':{}", "StringLike" },
    { "'StringLike':'a'", "StringLike" },
    { "'StringLike':{'aws:SourceVpc':'a'}", "aws:SourceVpc" },
    { "'StringLike':{'s3:prefixes':'a'}", "s3:prefixes" },
    { "'StringLike':{'s3:ExistingObjectTag/':'a'}", "s3:ExistingObjectTag/" },
    { "'StringLike':{'s3:prefix':'${aws:x}'}", "${aws:x}" },
    { "'Bool':{'aws:SecureTransport':'yes'}", "yes" },
    { "'NumericEquals':{'s3:max-keys':'ten'}", "ten" },
    { "'DateEquals':{'aws:CurrentTime':'today'}", "today" },
    { "'IpAddress':{'aws:SourceIp':'10.0.0.0/33'}", "/33" },
    { "'IpAddress':{'aws:SourceIp':'10.0.0/8'}", "10.0.0/8" },
};

START_TEST(a_bad_condition_is_refused)
{
    ck_assert_ptr_null(
        parse_statement(with_condition(DENY, bad_conditions[_i].text)));
    ck_assert_ptr_nonnull(strstr(msg.text, bad_conditions[_i].message));
}
END_TEST

/* -------------------------------------------------------------- evaluation */

struct example {
    const char *text;
    bool is_true;
};

static const struct example statements[] = {
    { DENY "'Principal':{'AWS':['bob','ann']}," ANY_ACTION ANYTHING, true },
    { DENY
      "'Principal':{'AWS':'bob','CanonicalUser':'ann'}," ANY_ACTION ANYTHING,
      true },
    { DENY "'Principal':{'AWS':'arn:aws:iam::ann:root'}," ANY_ACTION ANYTHING,
      true },
    { DENY "'Principal':{'AWS':'arn:aws:iam:::user/ann'}," ANY_ACTION ANYTHING,
      true },
    { DENY "'Principal':{'AWS':'Ann'}," ANY_ACTION ANYTHING, false },
    { DENY "'NotPrincipal':{'AWS':'ann'}," ANY_ACTION ANYTHING, false },
    { DENY "'NotPrincipal':{'AWS':'bob'}," ANY_ACTION ANYTHING, true },
    { DENY ANYONE "'Action':'S3:get*'," ANYTHING, true },
    { DENY ANYONE "'Action':'s3:GetObjectRetention'," ANYTHING, false },
    { DENY ANYONE "'NotAction':['s3:Put*','s3:GetObject']," ANYTHING, false },
    { DENY ANYONE "'NotAction':'s3:Put*'," ANYTHING, true },
    { DENY ANYONE ANY_ACTION "'Resource':'arn:aws:s3:::b'", false },
    { DENY ANYONE ANY_ACTION "'Resource':'arn:aws:s3:::b/docs/?'", true },
    { DENY ANYONE ANY_ACTION "'NotResource':'arn:aws:s3:::b/docs/*'", false },
    { DENY ANYONE ANY_ACTION "'NotResource':'arn:aws:s3:::b/pub/*'", true },
};

START_TEST(a_statement_selects_users_actions_and_resources)
{
    ck_assert_int_eq(evaluate(statements[_i].text),
                     statements[_i].is_true ? POLICY_DENY : POLICY_NO_EFFECT);
}
END_TEST

static const struct example conditions[] = {
    { "'StringEquals':{'AWS:UserName':['bob','ann']}", true },
    { "'StringEquals':{'aws:Referer':'h*'}", false },
    { "'StringEquals':{'aws:username':'ANN'}", false },
    { "'StringEqualsIgnoreCase':{'aws:username':'ANN'}", true },
    { "'StringNotEquals':{'aws:username':['bob','ann']}", false },
    { "'StringEquals':{'aws:username':'ann','s3:x-amz-acl':'x'}", false },
    { "'ArnEquals':{'aws:PrincipalArn':'arn:aws:iam::ann:root'}", true },
    { "'ArnEquals':{'aws:PrincipalArn':'arn:aws:iam::bob:root'}", false },
    { "'StringEquals':{'aws:PrincipalArn':'arn:aws:iam::12:user/ann'}", true },
    { "'ArnNotEquals':{'aws:PrincipalArn':'arn:aws:iam:::user/ann'}", false },
    { "'ArnLike':{'aws:PrincipalArn':'arn:aws:iam::*:user/a*'}", true },
    { "'ArnLike':{'aws:PrincipalArn':'arn:aws:iam::12:user/a*'}", true },
    { "'ArnLike':{'aws:PrincipalArn':'arn:aws:iam::bob:user/*'}", false },
    { "'ArnLike':{'aws:PrincipalArn':['arn:aws:iam::*:root','*/b']}", false },
    { "'ArnLike':{'aws:PrincipalArn':'arn:aws:iam::*:role/*'}", false },
    { "'StringEquals':{'aws:PrincipalType':'AssumedRole'}", false },
    { "'StringLike':{'s3:x-amz-copy-source':'/b/secret*'}", true },
    { "'ArnNotLike':{'aws:PrincipalArn':'arn:aws:iam::*:user/b*'}", true },
    { "'NumericLessThan':{'s3:max-keys':10.5}", true },
    { "'Null':{'s3:TlsVersion':true,'s3:ObjectCreationOperation':true}", true },
    { "'StringLike':{'aws:Referer':'https://example.com/*'}", true },
    { "'StringLike':{'s3:x-amz-copy-source':'b/secret*'}", true },
    { "'StringLike':{'s3:prefix':'*'}", false },
    { "'StringNotLike':{'s3:prefix':'*'}", true },
    { "'StringLikeIfExists':{'s3:prefix':'a'}", true },
    { "'StringLikeIfExists':{'s3:x-amz-acl':'a'}", false },
    { "'Null':{'s3:prefix':true,'s3:x-amz-acl':'false'}", true },
    { "'Null':{'s3:x-amz-acl':'true'}", false },
    { "'Bool':{'aws:SecureTransport':false}", true },
    { "'Bool':{'aws:SecureTransport':'true'}", false },
    { "'NumericLessThan':{'s3:max-keys':10}", false },
    { "'NumericLessThanEquals':{'s3:max-keys':'10'}", true },
    { "'NumericGreaterThan':{'s3:max-keys':9}", true },
    { "'DateLessThan':{'aws:CurrentTime':'2020-06-01T12:00:01Z'}", true },
    { "'DateLessThan':{'aws:CurrentTime':'2020-06-01'}", false },
    { "'DateEquals':{'aws:EpochTime':1591012800}", true },
    { "'IpAddress':{'aws:SourceIp':'10.1.2.0/30'}", true },
    { "'IpAddress':{'aws:SourceIp':'10.1.2.0/31'}", false },
    { "'IpAddress':{'aws:SourceIp':'::/0'}", false },
    { "'NotIpAddress':{'aws:SourceIp':['::1','10.1.2.3']}", false },
    { "'StringEquals':{'s3:ExistingObjectTag/color':'red'}", true },
    { "'StringEquals':{'s3:RequestObjectTag/Color':'red'}", false },
    { "'ForAllValues:StringEquals':{'s3:RequestObjectTagKeys':'size'}", false },
    { "'ForAnyValue:StringEquals':{'s3:RequestObjectTagKeys':'size'}", true },
    { "'ForAnyValue:StringNotLike':{'s3:RequestObjectTagKeys':'s*'}", true },
    { "'ForAllValues:StringEquals':{'s3:prefix':'a'}", true },
};

START_TEST(a_condition_reads_the_request)
{
    ck_assert_int_eq(evaluate(with_condition(ALLOW, conditions[_i].text)),
                     conditions[_i].is_true ? POLICY_ALLOW : POLICY_NO_EFFECT);
}
END_TEST

static const struct {
    const char *text;
    bool allows, denies;
} temporary_conditions[] = {
    { "'StringEquals':{'aws:PrincipalType':'AssumedRole'}", true, true },
    { "'StringNotEquals':{'aws:PrincipalType':'AssumedRole'}", false, false },
    { "'StringEquals':{'aws:PrincipalType':'User'}", false, true },
    { "'StringNotEquals':{'aws:PrincipalType':'User'}", true, true },
    { "'ArnEquals':{'aws:PrincipalArn':'arn:aws:iam::00:role/ann'}", true,
      true },
    { "'ArnEquals':{'aws:PrincipalArn':'arn:aws:iam::00:role/bob'}", false,
      false },
    { "'ArnEquals':{'aws:PrincipalArn':'arn:aws:iam::00:user/ann'}", true,
      true },
    { "'ArnNotLike':{'aws:PrincipalArn':'arn:aws:iam::*:role/*'}", false,
      false },
};

START_TEST(a_temporary_key_is_a_role_and_escapes_no_deny_of_its_user)
{
    const char *text = temporary_conditions[_i].text;
    struct user user = *request.user;

    user.session_name = "job";
    request.user = &user;
    ck_assert((evaluate(with_condition(ALLOW, text)) == POLICY_ALLOW) ==
              temporary_conditions[_i].allows);
    ck_assert((evaluate(with_condition(DENY, text)) == POLICY_DENY) ==
              temporary_conditions[_i].denies);
}
END_TEST

static const char *const futile_conditions[] = {
    "'StringEquals':{'aws:PrincipalType':'Account'}",
    "'StringNotEquals':{'aws:PrincipalType':'assumedrole'}",
    "'StringEquals':{'aws:username':'a*'}",
    "'StringLike':{'aws:userid':'AROAEXAMPLE:*'}",
    "'ArnLike':{'aws:PrincipalArn':'arn:aws:sts::*:assumed-role/a/*'}",
    "'ArnLike':{'aws:PrincipalArn':'arn:aws:iam::*:root'}",
    "'ArnEquals':{'aws:PrincipalArn':'arn:aws:iam::1:group/a'}",
    "'ArnEquals':{'aws:PrincipalArn':'arn:aws:iam::1:role/path/a'}",
    "'StringEquals':{'aws:PrincipalArn':'ann'}",
    "'StringEquals':{'aws:SourceIp':'10.0.0.0/8'}",
    "'IpAddress':{'aws:Referer':'10.0.0.0/8'}",
    "'StringEquals':{'aws:SecureTransport':'False'}",
    "'StringLike':{'aws:CurrentTime':'2020-*'}",
    "'StringEquals':{'s3:object-lock-mode':'Compliance'}",
    "'StringEquals':{'s3:prefix':'a'}",
    "'StringEquals':{'s3:ExistingObjectTag/keep':'yes'}",
    "'Null':{'s3:ExistingObjectTag/keep':false}",
    "'StringEquals':{'s3:RequestObjectTag/keep':'yes'}",
    "'ForAnyValue:StringEquals':{'s3:RequestObjectTagKeys':'keep'}",
    "'StringEquals':{'s3:object-lock-legal-hold':'ON'}",
    "'Bool':{'s3:ObjectCreationOperation':false}",
    "'StringEquals':{'s3:VersionId':'null'}",
    "'StringEquals':{'aws:PrincipalAccount':'000000000000'}",
    "'ArnEquals':{'aws:PrincipalArn':'arn:aws:iam::000000000000:root'}",
    "'StringEquals':{'aws:username':''}",
    "'StringEquals':{'aws:username':'${aws:username}'}", /* without Version */
    "'StringEquals':{'s3:delimiter':'/'}",
    "'StringEquals':{'s3:x-amz-storage-class':'GLACIER'}",
    "'StringLike':{'s3:x-amz-copy-source':'b/*'}",
    "'Null':{'s3:if-none-match':false}",
};

START_TEST(a_condition_that_cannot_match_is_refused_unless_it_is_stored)
{
    char *json = arena_printf(&arena,
                              "{'Statement':{" DENY ANYONE
                              "'Action':'s3:DeleteObject'," ANYTHING
                              ",'Condition':{%s}}}",
                              futile_conditions[_i]);

    ck_assert_ptr_null(parse(json));
    ck_assert_msg(strncmp(msg.text, "No ", 3) == 0, "%s", msg.text);
    for (char *c = json; (c = strchr(c, '\'')) != nullptr;) {
        *c = '"';
    }
    ck_assert_ptr_nonnull(bucket_policy_parse_stored(&arena, json, "b"));
}
END_TEST

static const struct {
    const char *action, *key, *value;
} useful_conditions[] = {
    { "GetObjectVersion", "s3:VersionId", "null" },
    { "DeleteObjectVersion", "s3:VersionId", "null" },
    { "PutObjectRetention", "s3:VersionId", "null" },
    { "BypassGovernanceRetention", "s3:VersionId", "null" },
    { "GetObject", "aws:PrincipalAccount", "111122223333" },
    { "GetObject", "s3:if-match", "a" },
    { "DeleteObject", "s3:if-match", "a" },
    { "ListBucketVersions", "s3:delimiter", "/" },
    { "CreateBucket", "s3:x-amz-acl", "private" },
    { "PutBucketAcl", "s3:x-amz-grant-read", "id=ann" },
    { "PutObject", "s3:x-amz-metadata-directive", "COPY" },
    { "ReplicateObject", "s3:x-amz-server-side-encryption", "AES256" },
};

START_TEST(a_key_is_accepted_with_the_actions_that_have_it)
{
    const char *members =
        arena_printf(&arena,
                     DENY ANYONE "'Action':'s3:%s'," ANYTHING
                                 ",'Condition':{'StringEquals':{'%s':'%s'}}",
                     useful_conditions[_i].action, useful_conditions[_i].key,
                     useful_conditions[_i].value);

    ck_assert_msg(parse_statement(members) != nullptr, "%s", msg.text);
}
END_TEST

START_TEST(a_deny_overrides_an_allow_in_either_order)
{
    ck_assert_int_eq(evaluate(ALLOW ANYONE ANY_ACTION ANYTHING
                              "},{" DENY ANYONE ANY_ACTION ANYTHING),
                     POLICY_DENY);
    ck_assert_int_eq(evaluate(DENY ANYONE ANY_ACTION ANYTHING
                              "},{" ALLOW ANYONE ANY_ACTION ANYTHING),
                     POLICY_DENY);
}
END_TEST

START_TEST(a_preliminary_query_assumes_favourable_tags)
{
    const char *blue = "'StringEquals':{'s3:ExistingObjectTag/color':'blue'}";
    const char *red = "'StringEquals':{'s3:ExistingObjectTag/color':'red'}";

    query.is_preliminary = true;
    ck_assert_int_eq(evaluate(with_condition(ALLOW, blue)), POLICY_ALLOW);
    ck_assert_int_eq(evaluate(with_condition(DENY, red)), POLICY_NO_EFFECT);
}
END_TEST

static const struct example public_conditions[] = {
    { "", true },
    { "'StringLike':{'aws:Referer':'a'}", true },
    { "'IpAddress':{'aws:SourceIp':['10.0.0.0/8','fd00::/32']}", false },
    { "'IpAddress':{'aws:SourceIp':['10.0.0.0/8','0.0.0.0/1']}", true },
    { "'NotIpAddress':{'aws:SourceIp':'10.0.0.0/8'}", true },
    { "'StringEquals':{'aws:username':'ann'}", false },
    { "'StringEquals':{'aws:username':'${aws:username}'}", true },
    { "'StringLike':{'aws:username':'*'}", true },
    { "'StringEqualsIfExists':{'aws:username':'ann'}", true },
    { "'ForAllValues:StringEquals':{'aws:username':'ann'}", true },
};

START_TEST(only_named_users_and_small_networks_are_not_public)
{
    const struct example *example = &public_conditions[_i];

    ck_assert(bucket_policy_is_public(parse_statement(
                  with_condition(ALLOW, example->text))) == example->is_true);
    ck_assert(!bucket_policy_is_public(
        parse_statement(with_condition(DENY, example->text))));
}
END_TEST

START_TEST(the_age_of_a_signature_is_in_milliseconds)
{
    const char *deny =
        with_condition(DENY, "'NumericGreaterThan':{'s3:signatureAge':600000}");

    request.signed_at_s = request.time_ns / NS_PER_S - 600;
    ck_assert_int_eq(evaluate(deny), POLICY_NO_EFFECT);
    request.signed_at_s--;
    ck_assert_int_eq(evaluate(deny), POLICY_DENY);
}
END_TEST

START_TEST(a_request_that_needs_too_much_work_is_denied)
{
    static const char format[] =
        "'StringNotLike':{'s3:prefix':'*%s%015000d1*'}";

    query.prefix = arena_printf(&arena, "%030000d", 0);
    ck_assert_int_eq(
        evaluate(with_condition(ALLOW, arena_printf(&arena, format, "", 0))),
        POLICY_ALLOW);
    ck_assert_int_eq(
        evaluate(with_condition(ALLOW, arena_printf(&arena, format, "?", 0))),
        POLICY_DENY);
    /* The limit is for the whole request. */
    ck_assert_int_eq(evaluate(with_condition(ALLOW, "")), POLICY_DENY);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("bucket_policy");
    TCase *tcase = tcase_create("bucket_policy");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, a_bad_document_is_refused, 0,
                        N_ITEMS(bad_policies));
    tcase_add_loop_test(tcase, a_bad_statement_is_refused, 0,
                        N_ITEMS(bad_statements));
    tcase_add_loop_test(tcase, a_bad_condition_is_refused, 0,
                        N_ITEMS(bad_conditions));
    tcase_add_loop_test(tcase, a_statement_selects_users_actions_and_resources,
                        0, N_ITEMS(statements));
    tcase_add_loop_test(tcase, a_condition_reads_the_request, 0,
                        N_ITEMS(conditions));
    tcase_add_test(tcase, a_deny_overrides_an_allow_in_either_order);
    tcase_add_test(tcase, a_preliminary_query_assumes_favourable_tags);
    tcase_add_loop_test(tcase,
                        only_named_users_and_small_networks_are_not_public, 0,
                        N_ITEMS(public_conditions));
    tcase_add_test(tcase, the_age_of_a_signature_is_in_milliseconds);
    tcase_add_test(tcase, a_request_that_needs_too_much_work_is_denied);
    tcase_add_loop_test(
        tcase, a_temporary_key_is_a_role_and_escapes_no_deny_of_its_user, 0,
        N_ITEMS(temporary_conditions));
    tcase_add_loop_test(
        tcase, a_condition_that_cannot_match_is_refused_unless_it_is_stored, 0,
        N_ITEMS(futile_conditions));
    tcase_add_loop_test(tcase, a_key_is_accepted_with_the_actions_that_have_it,
                        0, N_ITEMS(useful_conditions));
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
