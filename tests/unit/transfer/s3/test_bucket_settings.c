/* The values of `gabion s3 apply` that a template or Amazon has written. The
 * JSON in this file has single quotes for double ones. */
#include <errno.h>
#include <string.h>

#include <check.h>

#include "ctl/identity/s3_user.h"
#include "tests/run_suite.h"

#include "gateway/access/s3_acl.h"
#include "gateway/store/bucket.h"
#include "transfer/s3/bucket_settings.h"

#define N_ITEMS(array) ((int)(sizeof(array) / sizeof((array)[0])))

#define RULES(filter, actions) \
    "'Rules':[{'ID':'a','Status':'Enabled','Filter':" filter "," actions "}]"
#define DAYS       "'Expiration':{'Days':1}"
#define DATE(date) "{" RULES("{}", "'Expiration':{'Date':" date "}") "}"
#define MIDNIGHT   DATE("'2035-01-01T00:00:00Z'")
#define CORS \
    "[{'AllowedMethods':['GET'],'AllowedOrigins':['*'],'ExposeHeaders':[]}]"
#define MINIMUM(value) \
    "{'TransitionDefaultMinimumObjectSize':'" value "'," RULES("{}", DAYS) "}"

static struct arena arena;
static struct errmsg msg;
static struct bucket bucket;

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
    bucket = (struct bucket){ .name = "b",
                              .settings = annotation_new_bucket(&arena) };
}

/* Returns whether the bucket has changed, or a negative errno. */
static int set(const char *key, const char *text)
{
    struct s3_value value = { .key = key, .text = requote(text), .line = 2 };
    const struct s3_section section = { .kind = S3_KIND_BUCKET,
                                        .name = "b",
                                        .values = &value };
    struct s3_file file = { .path = "team.conf", .msg = &msg };
    struct store store = { 0 };
    struct s3_request request = { .arena = &arena,
                                  .store = &store,
                                  .bucket = &bucket };
    struct text changes = { .arena = &arena };
    int rc = bucket_settings_edit(&request, &file, &section, &changes);

    arena_close(&file.arena);
    return rc != 0 ? rc : changes.size > 0;
}

static const char *const unfilled_rules[] = {
    RULES("{'Prefix':null}", DAYS),
    RULES("{'Prefix':[]}", DAYS),
    RULES("{'Prefix':{}}", DAYS),
    RULES("{'Tag':null}", DAYS),
    RULES("{'Tags':[]}", DAYS),
    RULES("''", DAYS),
    RULES("{'And':{'Prefix':'a','Tags':null}}", DAYS),
    RULES("{'And':{'Prefix':'a','ObjectSizeLessThan':null}}", DAYS),
    RULES("{}",
          "'NoncurrentVersionExpiration':{'NoncurrentDays':1,'"
          "NewerNoncurrentVersions':null}"),
    RULES("{}",
          "'NoncurrentVersionExpiration':{'NoncurrentDays':1,'"
          "NewerNoncurrentVersions':[]}"),
};

START_TEST(a_rule_with_an_unfilled_part_is_refused)
{
    ck_assert_int_eq(
        set("lifecycle", arena_printf(&arena, "{%s}", unfilled_rules[_i])),
        -EINVAL);
    ck_assert_msg(strstr(msg.text, " is null, empty") != nullptr, "%s",
                  msg.text);
}
END_TEST

#define DENY_KEYS(keys)                                                  \
    "{'Version':'2012-10-17','Statement':{'Effect':'Deny','Action':'*'," \
    "'Principal':'*','Resource':'arn:aws:s3:::b/" keys "'}}"

START_TEST(a_document_with_a_variable_of_a_template_is_refused)
{
    ck_assert_int_eq(set("policy", DENY_KEYS("{{ team }}/*")), -EINVAL);
    ck_assert_msg(strstr(msg.text, "nothing has expanded") != nullptr, "%s",
                  msg.text);
    ck_assert_int_eq(set("tags", "{'team':'<%= team %>'}"), -EINVAL);
    ck_assert_int_eq(
        set("lifecycle", "{" RULES("{'Prefix':'${LOGS}/'}", DAYS) "}"),
        -EINVAL);
    ck_assert_int_eq(set("policy", DENY_KEYS("${aws:username}/${$}")), 1);
    ck_assert_int_eq(set("tags", "{'team':'\\u007b{a}}'}"), 1);
}
END_TEST

START_TEST(only_none_turns_a_public_access_setting_off)
{
    const uint32_t *bits = &bucket.settings->public_access_block;

    ck_assert_int_eq(set("public_access_block", "BlockPublicPolicy"), 1);
    ck_assert_int_eq(set("public_access_block", "IgnorePublicAcls"), 1);
    ck_assert_uint_eq(*bits, BLOCK_PUBLIC_POLICY | IGNORE_PUBLIC_ACLS);
    ck_assert_int_eq(set("public_access_block", "IgnorePublicAcls"), 0);
    ck_assert_int_eq(set("public_access_block", "IgnorePublicAcls, none"),
                     -EINVAL);
    ck_assert_int_eq(set("public_access_block", "none, IgnorePublicAcls"), 1);
    ck_assert_uint_eq(*bits, IGNORE_PUBLIC_ACLS);
    ck_assert_int_eq(set("public_access_block", "none"), 1);
    ck_assert(*bits == 0 && !bucket.settings->has_public_access_block);
}
END_TEST

static const struct {
    const char *key, *amazons, *plain;
} equivalents[] = {
    { "lifecycle", DATE("'2035-01-01'"), MIDNIGHT },
    { "lifecycle", DATE("'2035-01-01T00:00:00'"), MIDNIGHT },
    { "lifecycle", DATE("2051222400"), MIDNIGHT },
    { "lifecycle", MINIMUM("all_storage_classes_128K"),
      "{" RULES("{}", DAYS) "}" },
    { "cors", CORS, "{'CORSRules':" CORS "}" },
    { "tags", "{'TagSet':[{'Key':'a','Value':'b'}]}", "{'a':'b'}" },
    { "policy",
      "{'Policy':'{\\'Statement\\':{\\'Effect\\':\\'Deny\\',\\'Principal\\':\\'"
      "*\\',\\'Action\\':\\'*\\',\\'Resource\\':\\'*\\'}}'}",
      "{'Statement':{'Effect':'Deny','Principal':'*','Action':'*','Resource':'*"
      "'}}" },
};

START_TEST(amazons_form_means_the_same_as_the_plain_one)
{
    ck_assert_msg(set(equivalents[_i].key, equivalents[_i].amazons) == 1, "%s",
                  msg.text);
    ck_assert_int_eq(set(equivalents[_i].key, equivalents[_i].plain), 0);
}
END_TEST

START_TEST(the_minimum_size_for_transitions_is_kept)
{
    ck_assert_int_eq(set("lifecycle", MINIMUM("all_storage_classes_128K")), 1);
    ck_assert_int_eq(set("lifecycle", MINIMUM("varies_by_storage_class")), 1);
    ck_assert(bucket.settings->lifecycle->is_minimum_by_class);
    ck_assert_int_eq(set("lifecycle", MINIMUM("other")), -EINVAL);
}
END_TEST

START_TEST(variables_are_told_from_secret_keys)
{
    static const char *const variables[] = {
        "${WEB_SECRET}", "a-${SECRET:-x}",   "$WEB_SECRET",    "$web_secret",
        "$(SECRET)",     "{{ web_secret }}", "<%= @secret %>", "%SECRET%",
        "<no value>",    "/buckets/$TEAM/a",
    };
    static const char *const secrets[] = { "$ecretPassword1", "a$B{c}%d%<e>",
                                           "wJalr/K7MD+bPx", "100%sure%" };

    for (int i = 0; i < N_ITEMS(variables); i++) {
        ck_assert_msg(s3_user_has_variable(variables[i]), "%s", variables[i]);
    }
    for (int i = 0; i < N_ITEMS(secrets); i++) {
        ck_assert_msg(!s3_user_has_variable(secrets[i]), "%s", secrets[i]);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("bucket_settings");
    TCase *tcase = tcase_create("bucket_settings");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, a_rule_with_an_unfilled_part_is_refused, 0,
                        N_ITEMS(unfilled_rules));
    tcase_add_loop_test(tcase, amazons_form_means_the_same_as_the_plain_one, 0,
                        N_ITEMS(equivalents));
    tcase_add_test(tcase, the_minimum_size_for_transitions_is_kept);
    tcase_add_test(tcase, variables_are_told_from_secret_keys);
    tcase_add_test(tcase, a_document_with_a_variable_of_a_template_is_refused);
    tcase_add_test(tcase, only_none_turns_a_public_access_setting_off);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
