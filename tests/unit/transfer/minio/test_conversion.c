/* What MinIO refuses stays refused after a conversion, and what is refused in
 * addition has a note. The JSON in this file has single quotes for double ones.
 */
#include <string.h>

#include <check.h>

#include "tests/run_suite.h"

#include "gateway/access/action.h"
#include "gateway/access/bucket_policy.h"
#include "gateway/auth/users.h"
#include "transfer/minio/conversion.h"
#include "transfer/s3/document.h"

#define N_ITEMS(array) ((int)(sizeof(array) / sizeof((array)[0])))

#define ON(resource) "'Resource':'arn:aws:s3:::" resource "'"
#define ALLOW(action, resource) \
    "{'Effect':'Allow','Action':'s3:" action "'," ON(resource)
/* Everything else is allowed. */
#define DENY(action, resource) \
    ALLOW("*", "*") "},{'Effect':'Deny','Action':'s3:" action "'," ON(resource)
#define IF(operator, key, value) \
    ",'Condition':{'" operator"':{'" key "':'" value "'}}"

static struct arena arena;
static struct errmsg msg;
static struct conversion conversion;

static char *requote(const char *text)
{
    char *json = arena_strdup(&arena, text);

    for (char *c = json; (c = strchr(c, '\'')) != nullptr;) {
        *c = '"';
    }
    return json;
}

static void tear_down(void)
{
    arena_close(&arena);
}

static void set_up(void)
{
    conversion =
        (struct conversion){ .arena = &arena,
                             .files = document_keep(&arena, json_object()),
                             .msg = &msg,
                             .notes.arena = &arena };
}

enum outcome {
    ALLOWED,
    REFUSED,
    NAMED, /* refused, with a note */
};

/* Ann sends a request for the bucket "data", or a version of its key "a". */
static const struct example {
    const char *statements; /* without the last brace */
    enum s3_operation operation;
    enum outcome outcome;
} examples[] = {
    { ALLOW("ListBucket", "data/*"), S3_OP_LIST_OBJECTS, ALLOWED },
    { ALLOW("ListBucket", "data/"), S3_OP_LIST_OBJECT_VERSIONS, ALLOWED },
    { ALLOW("ListBucket", "*ta"), S3_OP_LIST_OBJECTS, NAMED },
    { ALLOW("GetObject", "d*/"), S3_OP_GET_OBJECT, NAMED },
    { ALLOW("GetObject", "*/*"), S3_OP_GET_OBJECT, ALLOWED },
    { ALLOW("GetObject", "d*/*"), S3_OP_GET_OBJECT, ALLOWED },
    { ALLOW("GetObject", "*ta*a*/*"), S3_OP_GET_OBJECT, NAMED },
    { ALLOW("*",
            "*") "},{'Effect':'Deny','NotAction':'s3:DeleteObject'," ON("*"),
      S3_OP_DELETE_OBJECT, REFUSED },
    { DENY("GetBucketTagging", "data/"), S3_OP_GET_BUCKET_TAGGING, REFUSED },
    { DENY("GetBucketTagging", "data/**"), S3_OP_GET_BUCKET_TAGGING, REFUSED },
    { DENY("GetBucketTagging", "data?*"), S3_OP_GET_BUCKET_TAGGING, NAMED },
    { DENY("GetBucketTagging", "*ta/*"), S3_OP_GET_BUCKET_TAGGING, NAMED },
    { DENY("GetObject", "data/${aws:Username}"), S3_OP_GET_OBJECT, NAMED },
    { DENY("GetObjectVersion", "data/a"), S3_OP_GET_OBJECT_ATTRIBUTES,
      REFUSED },
    { DENY("GetObject", "data/a"), S3_OP_GET_OBJECT_ATTRIBUTES, ALLOWED },
    { DENY("GetObject", "data/b"), S3_OP_GET_OBJECT, ALLOWED },
    { ALLOW("DeleteObject", "data/*"), S3_OP_DELETE_OBJECT, ALLOWED },
    { ALLOW("DeleteObjectVersion", "data/*"), S3_OP_DELETE_OBJECT, NAMED },
    { ALLOW("*VersionTagging", "data/*"), S3_OP_PUT_OBJECT_TAGGING, NAMED },
    { ALLOW("*", "*"), S3_OP_PUT_OBJECT_ACL, REFUSED },
    { ALLOW("Put*", "*"), S3_OP_DELETE_PUBLIC_ACCESS_BLOCK, REFUSED },
    { DENY("PutObject", "data/*")
          IF("StringLike", "s3:x-amz-copy-source", "/data/secret/*"),
      S3_OP_COPY_OBJECT, NAMED },
    { ALLOW("PutObject", "data/*")
          IF("StringLike", "s3:x-amz-copy-source", "data/*"),
      S3_OP_COPY_OBJECT, NAMED },
    { DENY("DeleteObject", "data/*")
          IF("StringEquals", "aws:principaltype", "AssumedRole"),
      S3_OP_DELETE_OBJECT, NAMED },
    { DENY("GetObject", "data/*") IF("StringEquals", "aws:Referer", ""),
      S3_OP_GET_OBJECT, NAMED },
    { ALLOW("GetObject", "data/*") IF("Null", "aws:Referer", "true"),
      S3_OP_GET_OBJECT, NAMED },
    { ALLOW("ListBucket", "data") IF("NumericNotEquals", "s3:max-keys", "1"),
      S3_OP_LIST_OBJECTS, NAMED },
    { DENY("PutObject", "data/*")
          IF("StringEquals", "s3:ExistingObjectTag/a", "b"),
      S3_OP_PUT_OBJECT, NAMED },
    { DENY("GetObjectTagging", "data/*")
          IF("StringEquals", "s3:ExistingObjectTag/a", "b"),
      S3_OP_GET_OBJECT_TAGGING, ALLOWED },
    { DENY("PutObject", "data/*")
          IF("Null", "s3:x-amz-server-side-encryption", "true"),
      S3_OP_UPLOAD_PART, NAMED },
    { ALLOW("PutObject", "data/*")
          IF("StringEquals", "s3:RequestObjectTag/a", "b"),
      S3_OP_UPLOAD_PART, NAMED },
    { "{'Effect':'Allow','Action':['s3:GetObject',"
      "'s3:GetObjectVersionAttributes']," ON("data/*"),
      S3_OP_GET_OBJECT_ATTRIBUTES, NAMED },
    { ALLOW("GetObject", "data/*")
          IF("IpAddress", "aws:SourceIp", "10.0.0.0/8"),
      S3_OP_GET_OBJECT, ALLOWED },
    { DENY("GetObject", "data/*") IF("StringEquals", "aws:username", "ann"),
      S3_OP_GET_OBJECT, REFUSED },
};

static bool is_allowed(const char *statements,
                       const char *bucket_name,
                       const struct user *user,
                       enum s3_operation operation)
{
    static const struct http_header source = { "x-amz-copy-source",
                                               "/data/secret/a" };
    static const struct bucket bucket = { .name = "data" };
    struct http_request http = { 0 };
    struct s3_request request = { .http = &http,
                                  .arena = &arena,
                                  .client_address = "10.1.2.3",
                                  .operation = operation,
                                  .headers = &source,
                                  .n_headers = 1,
                                  .user = user };
    bool is_on_key = action_of(operation, false)->scope >= ACTION_ON_KEY;
    const struct query query = { .request = &request,
                                 .operation = operation,
                                 .bucket = &bucket,
                                 .key = is_on_key ? "a" : nullptr,
                                 .version_id = is_on_key ? "null" : nullptr };
    json_t *json = document_keep(
        &arena, json_loads(requote(arena_printf(&arena, "{'Statement':[%s}]}",
                                                statements)),
                           0, nullptr));
    const struct bucket_policy *policy;

    json =
        conversion_rewrite_policy(&conversion, json, bucket_name, false, "p");
    if (json == nullptr) {
        return false;
    }
    policy = bucket_policy_parse_stored(&arena, document_print(&arena, json, 0),
                                        bucket_name);
    ck_assert_ptr_nonnull(policy);
    return bucket_policy_find(policy, &query,
                              &(const struct policy_statement *){ nullptr }) ==
           POLICY_ALLOW;
}

static const struct user ann = { .id = 1, .name = "ann", .path = "" };

START_TEST(a_policy_allows_no_more_and_names_what_it_refuses)
{
    const struct example *example = &examples[_i];

    ck_assert(is_allowed(example->statements, nullptr, &ann,
                         example->operation) == (example->outcome == ALLOWED));
    ck_assert_msg((conversion.notes.size > 0) == (example->outcome == NAMED),
                  "%s", text_get(&conversion.notes));
}
END_TEST

START_TEST(a_buckets_policy_gives_users_nothing)
{
    const char *statement = ALLOW("GetObject", "data/*") ",'Principal':'*'";

    ck_assert(is_allowed(statement, "data", nullptr, S3_OP_GET_OBJECT));
    ck_assert(!is_allowed(statement, "data", &ann, S3_OP_GET_OBJECT));
}
END_TEST

static void add_file(const char *name, const char *text)
{
    json_object_set_new(conversion.files,
                        arena_printf(&arena, "iam-assets/%s.json", name),
                        json_string(requote(text)));
}

START_TEST(a_disabled_group_locks_out_its_members_and_their_keys)
{
    add_file("users",
             "{'carl':{'secretKey':'secret-of-carl','status':'enabled'},"
             "'dora':{'secretKey':'secret-of-dora','status':'enabled'}}");
    add_file("groups",
             "{'staff':{'status':'enabled','members':['carl','dora']},"
             "'temps':{'status':'disabled','members':['carl']}}");
    add_file(
        "svcaccts",
        "{'job':{'parent':'carl','secretKey':'secret-of-job','status':'on'}}");
    ck_assert_int_eq(conversion_run(&conversion), 0);
    ck_assert_ptr_nonnull(strstr(conversion.text.data, "secret-of-dora"));
    ck_assert_ptr_null(strstr(conversion.text.data, "secret-of-carl"));
    ck_assert_ptr_null(strstr(conversion.text.data, "secret-of-job"));
    ck_assert_ptr_nonnull(strstr(conversion.notes.data, "its group temps"));
}
END_TEST

START_TEST(a_deny_by_name_still_applies_to_a_renamed_user)
{
    add_file("users",
             "{'a@b.org':{'secretKey':'secret-of-a','status':'enabled'}}");
    add_file("user_mappings", "{'a@b.org':{'policy':'p'}}");
    add_file("policies", "{'p':{'Statement':[" DENY("GetObject", "data/*")
                             IF("StringLike", "aws:username", "*.org") "}]}}");
    ck_assert_int_eq(conversion_run(&conversion), 0);
    ck_assert_ptr_nonnull(strstr(
        conversion.notes.data,
        "policy p, for a@b.org, statement 2: this Deny now applies without"));
}
END_TEST

START_TEST(a_key_deletes_versions_only_if_its_own_policy_names_that)
{
    add_file("users", "{'ann':{'secretKey':'secret-of-ann','status':'on'}}");
    add_file(
        "svcaccts",
        "{'job':{'parent':'ann','secretKey':'secret-of-job','status':'on',"
        "'sessionPolicy':{'Statement':[" ALLOW("DeleteObject", "*") "}]}}}");
    ck_assert_int_eq(conversion_run(&conversion), 0);
    ck_assert_ptr_null(strstr(conversion.text.data, "DeleteObjectVersion\""));
    ck_assert_ptr_nonnull(strstr(conversion.notes.data, "DeleteObjectVersion"));
}
END_TEST

START_TEST(an_implied_action_is_denied_unless_some_policy_allows_it)
{
    add_file("users", "{'ann':{'secretKey':'secret-of-ann','status':'on'},"
                      "'bob':{'secretKey':'secret-of-bob','status':'on'}}");
    add_file("user_mappings",
             "{'ann':{'policy':'p,q'},'bob':{'policy':'p,r'}}");
    add_file(
        "policies",
        "{'p':{'Statement':[" ALLOW(
            "PutObject", "data/*") "}]},"
                                   "'q':{'Statement':[" ALLOW(
                                       "*Multipart*",
                                       "data/a/*") "}]},"
                                                   "'r':{'Statement':[" ALLOW(
                                                       "*", "*") "}]}}");
    ck_assert_int_eq(conversion_run(&conversion), 0);
    ck_assert_ptr_nonnull(
        strstr(conversion.text.data,
               requote("'Action': ['s3:AbortMultipartUpload', "
                       "'s3:ListMultipartUploadParts'], "
                       "'NotResource': ['arn:aws:s3:::data/a/*']")));
    ck_assert_ptr_nonnull(
        strstr(conversion.text.data, "ann]\npolicy = p, q, not-implied\n"));
    ck_assert_ptr_nonnull(
        strstr(conversion.text.data, "bob]\npolicy = p, r\n"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("conversion");
    TCase *tcase = tcase_create("conversion");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase,
                        a_policy_allows_no_more_and_names_what_it_refuses, 0,
                        N_ITEMS(examples));
    tcase_add_test(tcase, a_buckets_policy_gives_users_nothing);
    tcase_add_test(tcase,
                   a_disabled_group_locks_out_its_members_and_their_keys);
    tcase_add_test(tcase, a_deny_by_name_still_applies_to_a_renamed_user);
    tcase_add_test(tcase,
                   a_key_deletes_versions_only_if_its_own_policy_names_that);
    tcase_add_test(tcase,
                   an_implied_action_is_denied_unless_some_policy_allows_it);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
