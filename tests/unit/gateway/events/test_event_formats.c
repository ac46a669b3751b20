#include <limits.h>
#include <string.h>

#include <check.h>

#include "proto/wire.h"
#include "tests/run_suite.h"

#include "gateway/events/event_rules.h"
#include "gateway/events/message.h"
#include "gateway/events/open_changes.h"
#include "gateway/protocol/xml_schema.h"
#include "gateway/store/intent.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

#define RULE(body) "<QueueConfiguration>" body "</QueueConfiguration>"
#define QUEUE      "<Queue>arn:gabion:sqs:::hook</Queue>"
#define CREATED    "<Event>s3:ObjectCreated:*</Event>"
#define FILTERED(rules) \
    RULE(QUEUE CREATED "<Filter><S3Key>" rules "</S3Key></Filter>")
#define FILTER(name, value) \
    "<FilterRule><Name>" name "</Name><Value>" value "</Value></FilterRule>"

static struct arena arena;
static Gabion__S3__Notification parsed;

static void teardown(void)
{
    arena_close(&arena);
}

static enum s3_error parse(const char *rules)
{
    static const char name[] = "NotificationConfiguration";
    const char *text = arena_printf(&arena, "<%s>%s</%s>", name, rules, name);
    const struct xml_node *root = xml_parse(&arena, text, strlen(text), name);
    struct s3_request request = { .arena = &arena, .id = "ID" };
    enum s3_error error = xml_schema_check(&request, root);

    return error != S3_OK ? error : event_rules_parse(&request, root, &parsed);
}

static const struct {
    const char *rules;
    enum s3_error error;
} mistakes[] = {
    { RULE(QUEUE), S3_MALFORMED_XML },
    { RULE(CREATED), S3_MALFORMED_XML },
    { RULE(QUEUE CREATED "<Url/>"), S3_MALFORMED_XML },
    { FILTERED("<FilterRule/>"), S3_MALFORMED_XML },
    { RULE("<Queue>hook</Queue>" CREATED), S3_INVALID_ARGUMENT },
    { RULE(QUEUE "<Event>s3:*</Event>"), S3_INVALID_ARGUMENT },
    { FILTERED(FILTER("infix", "a")), S3_INVALID_ARGUMENT },
    { FILTERED(FILTER("prefix", "a") FILTER("Prefix", "b")),
      S3_INVALID_ARGUMENT },
    { RULE(QUEUE CREATED "<Id>a</Id>") RULE(QUEUE CREATED "<Id>a</Id>"),
      S3_INVALID_ARGUMENT },
    { "<EventBridgeConfiguration/>", S3_NOT_IMPLEMENTED },
};

START_TEST(a_mistake_is_refused)
{
    ck_assert_int_eq(parse(mistakes[_i].rules), mistakes[_i].error);
}
END_TEST

START_TEST(a_bucket_has_at_most_100_rules)
{
    struct text rules = { .arena = &arena };

    for (unsigned n = 1; n <= 101; n++) {
        text_add(&rules, RULE(QUEUE CREATED));
        ck_assert_int_eq(parse(rules.data) == S3_OK, n <= 100);
    }
}
END_TEST

static const char *const arns[] = {
    "arn:aws:sqs:us-west-2:444455556666:hook",
    "arn:aws:lambda:us-west-2:444455556666:function:hook",
    "arn:minio:sqs::hook:webhook",
};

START_TEST(the_arns_of_other_servers_name_webhooks)
{
    ck_assert_int_eq(parse(arena_printf(
                         &arena, RULE("<Queue>%s</Queue>" CREATED), arns[_i])),
                     S3_OK);
    ck_assert_str_eq(parsed.rules[0]->webhook, "hook");
    ck_assert_str_eq(parsed.rules[0]->arn, arns[_i]);
}
END_TEST

START_TEST(filters_may_be_plain_or_encoded)
{
    ck_assert_int_eq(
        parse(FILTERED(FILTER("prefix", "a+b%3D") FILTER("suffix", "*%"))),
        S3_OK);
    ck_assert(event_rules_has_key(parsed.rules[0], "a b=1*%"));
    ck_assert(event_rules_has_key(parsed.rules[0], "a+b%3D*%"));
    ck_assert(!event_rules_has_key(parsed.rules[0], "a b=1%"));
    ck_assert(!event_rules_has_key(parsed.rules[0], "*%"));
}
END_TEST

START_TEST(any_bytes_give_a_message)
{
    const struct object_event event = { .size = UINT64_C(5) << 40 };
    const struct message message = { &event, "\"",   "%20 ", "o", "r",
                                     "\\",   "\xff", -1,     1 };
    const char *json = message_format(&arena, &message);

    ck_assert_ptr_nonnull(strstr(json, "\"name\":\"\\\"\""));
    ck_assert_ptr_nonnull(strstr(json, "\"%2520+\",\"size\":5497558138880,"));
    ck_assert_ptr_nonnull(strstr(json, "\"x-amz-id-2\":\"%FF\""));
}
END_TEST

START_TEST(a_packed_message_returns_whole_or_not_at_all)
{
    const struct object_event event = { .size = 5, .etag = "e", .file = 7 };
    const struct message message = { _i == 0 ? &event : nullptr,
                                     "b",
                                     "k\n",
                                     "o",
                                     "r",
                                     "",
                                     "\xff",
                                     1000000000,
                                     UINT64_MAX };
    struct message found;
    size_t size;
    const char *packed = message_pack(&arena, &message, &size);

    for (size_t i = 0; i < size; i++) {
        ck_assert_uint_eq(message_unpack(&arena, packed, i, &found), 0);
    }
    ck_assert_uint_eq(message_unpack(&arena, packed, size, &found), size);
    ck_assert_str_eq(message_format(&arena, &found),
                     message_format(&arena, &message));
}
END_TEST

START_TEST(an_intent_has_a_path_for_every_key)
{
    const struct intent intent = { true, 0, UINT64_MAX, 3 };
    char key[S3_KEY_SIZE_MAX + 1] = "";
    char found_key[sizeof key];
    struct intent found;

    for (size_t i = 0; i < S3_KEY_SIZE_MAX; i++) {
        char *path;

        key[i] = "a/"[_i];
        path = intent_format(&arena, key, intent);
        ck_assert(intent_parse(path, found_key, &found));
        ck_assert_str_eq(found_key, key);
        ck_assert(found.is_put && found.version == 0 &&
                  found.ino == UINT64_MAX && found.next_ino == 3);
        ck_assert(!intent_parse(key, found_key, &found));
        while (path != nullptr) {
            ck_assert_uint_le(strlen(strsep(&path, "/")), NAME_MAX);
        }
    }
}
END_TEST

START_TEST(another_write_makes_an_open_change_the_newest)
{
    Gabion__S3__OpenChange change = GABION__S3__OPEN_CHANGE__INIT;
    Gabion__S3__Progress progress;
    struct open_changes set;

    open_changes_init(&set);
    change.path = wire_text("bucket/key");
    for (unsigned i = 0; i < 3; i++) {
        change.ino = 1 + i % 2;
        ck_assert_int_eq(open_changes_add(&set, &change), 0);
    }
    open_changes_list(&set, &arena, &progress);
    ck_assert_uint_eq(progress.n_open, 2);
    ck_assert_uint_eq(progress.open[1]->ino, 1);
    ck_assert_ptr_null(open_changes_find(&set, OPEN_MARKER, change.path, 0));
    open_changes_close(&set);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("event_formats");
    TCase *tcase = tcase_create("event_formats");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, nullptr, teardown);
    tcase_add_loop_test(tcase, a_mistake_is_refused, 0, COUNT(mistakes));
    tcase_add_test(tcase, a_bucket_has_at_most_100_rules);
    tcase_add_loop_test(tcase, the_arns_of_other_servers_name_webhooks, 0,
                        COUNT(arns));
    tcase_add_test(tcase, filters_may_be_plain_or_encoded);
    tcase_add_test(tcase, any_bytes_give_a_message);
    tcase_add_loop_test(tcase, a_packed_message_returns_whole_or_not_at_all, 0,
                        2);
    tcase_add_loop_test(tcase, an_intent_has_a_path_for_every_key, 0, 2);
    tcase_add_test(tcase, another_write_makes_an_open_change_the_newest);
    suite_add_tcase(suite, tcase);
    return run_suite(suite);
}
