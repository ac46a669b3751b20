/* Mutated bucket policies, ACLs and CORS configurations against their parsers:
 * `fuzz_s3_access SEED SECONDS`.
 *
 * A refusal must have a reason, and whatever is accepted must be usable. The
 * rounds that use no file of the corpus mutate one condition of a policy, and
 * compare the wildcard matcher with fnmatch(3). */
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "tests/fuzz/fuzz.h"

#include "gateway/access/bucket_policy.h"
#include "gateway/access/cors.h"
#include "gateway/access/grants.h"
#include "gateway/access/wildcard.h"
#include "gateway/auth/users.h"

/* Both last for one input. */
static struct arena arena;
static struct s3_request request;

static void begin(void)
{
    static struct http_request http;

    request = (struct s3_request){ .http = &http,
                                   .arena = &arena,
                                   .client_address = "::" };
}

static bool end(const struct fuzz_input *input, bool is_accepted, bool is_ok)
{
    arena_close(&arena);
    if (input->is_sound && !is_accepted) {
        return fuzz_fail("sound, but refused");
    }
    return is_ok;
}

/* A preliminary query must not refuse what the final one allows. */
static bool check_evaluation(const struct bucket_policy *policy)
{
    static const struct user ann = { .id = 1, .name = "ann", .path = "" };
    static const struct bucket bucket = { .name = "b" };
    struct query query = { .request = &request,
                           .operation = S3_OP_GET_OBJECT,
                           .bucket = &bucket,
                           .key = "ann/a" };
    enum policy_effect final, preliminary;

    request.user = fuzz_one_in(2) ? &ann : nullptr;
    final = bucket_policy_find(policy, &query,
                               &(const struct policy_statement *){ nullptr });
    query.is_preliminary = true;
    preliminary = bucket_policy_find(
        policy, &query, &(const struct policy_statement *){ nullptr });
    if (final == POLICY_ALLOW && preliminary != POLICY_ALLOW) {
        return fuzz_fail("only the final query is allowed");
    }
    if (preliminary == POLICY_DENY && final != POLICY_DENY) {
        return fuzz_fail("only the preliminary query is denied");
    }
    /* The peer's address is ::, which few networks contain. */
    if (final == POLICY_ALLOW && request.user == nullptr &&
        !bucket_policy_is_public(policy) &&
        strstr(policy->text, "IpAddress") == nullptr) {
        return fuzz_fail("allows anonymous users, but is not public");
    }
    return true;
}

static bool check_policy(const struct fuzz_input *input)
{
    const struct bucket_policy *policy;
    struct errmsg msg = { "" };

    begin();
    policy = bucket_policy_parse(&arena, input->text, "b", &msg);
    if (policy == nullptr) {
        return end(input, false, msg.text[0] != '\0' || fuzz_fail("no reason"));
    }
    return end(input, true, check_evaluation(policy));
}

static bool check_grants(const struct grants *grants)
{
    for (size_t i = 0; i < grants->n_items; i++) {
        const struct grant *grant = &grants->items[i];

        if (grants_permission_name(grant->permission) == nullptr ||
            (grant->name == nullptr) ==
                (grants_group_uri(grant->grantee) == nullptr)) {
            return fuzz_fail("grant %zu is incomplete", i);
        }
    }
    return (grants->is_given && grants->n_items <= GRANTS_MAX) ||
           fuzz_fail("%zu grants", grants->n_items);
}

static bool check_acl(const struct fuzz_input *input)
{
    const struct xml_node *root;
    struct grants grants;
    bool is_accepted;

    begin();
    root = xml_parse(&arena, input->data, input->size, "AccessControlPolicy");
    is_accepted = grants_from_xml(&request, root, &grants) == S3_OK;
    return end(input, is_accepted, !is_accepted || check_grants(&grants));
}

static bool check_grant_header(const struct fuzz_input *input)
{
    struct http_header header = { "x-amz-grant-read", input->text };
    struct grants grants;
    bool is_accepted;

    begin();
    request.headers = &header;
    request.n_headers = 1;
    is_accepted = grants_from_headers(&request, &grants) == S3_OK;
    return end(input, is_accepted, !is_accepted || check_grants(&grants));
}

/* The stored form must be valid, and must allow the same as the original. */
static bool check_stored_cors(const struct xml_node *root)
{
    static const struct cors_request wanted = { "https://www.example.com",
                                                "PUT",
                                                "x-amz-acl, x-amz-date" };
    const struct xml_node *stored;
    struct xml_writer xml;
    const char *origin;

    cors_write(root, &arena, &xml);
    stored = xml_parse(&arena, xml.text.data, xml.text.size, CORS_ROOT);
    if (cors_check(stored, nullptr) != S3_OK) {
        return fuzz_fail("the stored form is invalid: %s", xml.text.data);
    }
    return (cors_find_rule(root, &wanted, &origin) == nullptr) ==
               (cors_find_rule(stored, &wanted, &origin) == nullptr) ||
           fuzz_fail("the stored form differs: %s", xml.text.data);
}

static bool check_cors(const struct fuzz_input *input)
{
    const struct xml_node *root =
        xml_parse(&arena, input->data, input->size, CORS_ROOT);
    struct errmsg msg = { "" };

    if (cors_check(root, &msg) != S3_OK) {
        return end(input, false, msg.text[0] != '\0' || fuzz_fail("no reason"));
    }
    return end(input, true, check_stored_cors(root));
}

static bool check_wildcards(void)
{
    const struct wildcard_syntax syntax = { .has_wildcards = true,
                                            .ignores_case =
                                                fuzz_below(2) == 0 };
    char pattern[9] = "", text[9] = "";

    for (size_t i = fuzz_below(sizeof(pattern)); i > 0; i--) {
        pattern[i - 1] = "ab*?"[fuzz_below(4)];
    }
    for (size_t i = fuzz_below(sizeof(text)); i > 0; i--) {
        text[i - 1] = "ab*"[fuzz_below(3)];
    }
    return wildcard_match(pattern, text, &syntax) ==
               (fnmatch(pattern, text, 0) == 0) ||
           fuzz_fail("%s against %s", pattern, text);
}

static const char *pick(const char *const *words)
{
    size_t n = 0;

    while (words[n] != nullptr) {
        n++;
    }
    return words[fuzz_below(n)];
}

static bool run_round(void)
{
    static const char *const operators[] = { "StringLike",
                                             "StringNotEqualsIfExists",
                                             "ForAllValues:StringEquals",
                                             "NumericLessThan",
                                             "DateGreaterThan",
                                             "NotIpAddress",
                                             "Bool",
                                             "Null",
                                             nullptr };
    static const char *const keys[] = {
        "aws:username", "aws:SourceIp",           "aws:CurrentTime",
        "s3:prefix",    "s3:ExistingObjectTag/a", "s3:RequestObjectTagKeys",
        nullptr
    };
    static const char *const values[] = { "ann",
                                          "a*${aws:username}",
                                          "true",
                                          "9223372036854775807",
                                          "2020-02-29",
                                          "10.0.0.0/8",
                                          "::ffff:1.2.3.4/128",
                                          nullptr };
    struct fuzz_input input = { 0 };
    char value[64];

    snprintf(value, sizeof(value), "%s", pick(values));
    for (size_t i = fuzz_below(3); i > 0; i--) {
        fuzz_mutate_text(value, sizeof(value), nullptr, 0);
    }
    input.text = arena_printf(
        &arena,
        "{\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"%s\","
        "\"Principal\":\"*\",\"Action\":\"*\",\"Resource\":\"*\","
        "\"Condition\":{\"%s\":{\"%s\":\"%s\"}}}}",
        fuzz_one_in(2) ? "Allow" : "Deny", pick(operators), pick(keys), value);
    return check_policy(&input) && check_wildcards();
}

static const struct fuzz_corpus corpora[] = {
    { "s3_access/policy-*", check_policy },
    { "s3_access/acl-*", check_acl },
    { "s3_access/grant-*", check_grant_header },
    { "s3_access/cors-*", check_cors },
    { nullptr, nullptr },
};

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, run_round, corpora);
}
