/* From the JSON of a policy to its statements. Each parse function
 * returns false after it has set the parser's message. */
#include <assert.h>
#include <jansson.h>
#include <stdint.h>
#include <string.h>

#include "common/tls/role.h"

#include "gateway/access/action.h"
#include "gateway/access/bucket_policy.h"
#include "gateway/access/wildcard.h"
#include "gateway/http/text.h"

#define S3_ARN "arn:aws:s3:::"

#define TEMPLATE_MARKS "{}<>$%"

/* Of a new identity policy with its white space. */
constexpr size_t SPACED_SIZE_MAX = (size_t)16 * BUCKET_POLICY_SIZE_MAX;

struct parser {
    struct arena *arena;
    const char *bucket_name; /* NULL: an identity policy */
    bool is_stored;
    bool has_variables;
    struct errmsg *msg;
};

static bool refuse(struct parser *parser, const char *reason, const char *what)
{
    errmsg_set(parser->msg, "%s: %s", reason, what);
    return false;
}

/* The language treats a single value like an array of one. */
static size_t count_items(const json_t *json)
{
    return json_is_array(json) ? json_array_size(json) : json != nullptr;
}

static json_t *get_item(json_t *json, size_t index)
{
    return json_is_array(json) ? json_array_get(json, index) : json;
}

/* The text of a string, a number or a boolean; otherwise NULL. */
static const char *scalar_text(struct arena *arena, const json_t *json)
{
    if (json_is_string(json)) {
        return arena_strdup(arena, json_string_value(json));
    }
    if (json_is_integer(json)) {
        return arena_printf(arena, "%" JSON_INTEGER_FORMAT,
                            json_integer_value(json));
    }
    if (json_is_real(json)) {
        return arena_printf(arena, "%.15g", json_real_value(json));
    }
    if (json_is_boolean(json)) {
        return json_is_true(json) ? "true" : "false";
    }
    return nullptr;
}

/* Append the one or more values of the element `name` to a list. */
static bool parse_values(struct parser *parser,
                         const char *name,
                         json_t *json,
                         struct policy_list *list)
{
    size_t n = count_items(json);
    const char **items =
        ARENA_NEW(parser->arena, const char *, list->n_items + n);

    for (size_t i = 0; i < list->n_items; i++) {
        items[i] = list->items[i];
    }
    list->items = items;
    for (size_t i = 0; i < n; i++) {
        const char *text = scalar_text(parser->arena, get_item(json, i));

        if (text == nullptr) {
            return refuse(parser, "Expected strings in", name);
        }
        items[list->n_items++] = text;
    }
    return n > 0 || refuse(parser, "Missing or empty element", name);
}

/* Check that `json` is an object, with no members but those in `names`. */
static bool check_members(struct parser *parser,
                          const char *what,
                          json_t *json,
                          const char *const *names)
{
    const char *name;
    json_t *value;

    if (!json_is_object(json) || json_object_size(json) == 0) {
        return refuse(parser, "Expected an object with members", what);
    }
    json_object_foreach (json, name, value) {
        if (names != nullptr && !text_is_among(name, names)) {
            return refuse(parser, "Unsupported element", name);
        }
    }
    return true;
}

/* Get the element "NotNAME" or "NAME", of which there must be exactly one. */
static json_t *get_either(struct parser *parser,
                          const json_t *statement,
                          const char *negated_name,
                          struct policy_list *list)
{
    const char *name = negated_name + strlen("Not");
    json_t *plain = json_object_get(statement, name);
    json_t *negated = json_object_get(statement, negated_name);

    if ((plain == nullptr) == (negated == nullptr)) {
        errmsg_set(parser->msg, "A statement needs either %s or %s", name,
                   negated_name);
        return nullptr;
    }
    list->is_negated = negated != nullptr;
    return negated != nullptr ? negated : plain;
}

/* Reduce "NAME", IAM_ARN "NAME:root" or IAM_ARN "ACCOUNT:user/NAME" to the
 * name. Returns NULL for anything else but "*". */
static const char *principal_name(struct arena *arena, const char *principal)
{
    const char *name = principal;

    if (strcmp(principal, "*") == 0) {
        return principal;
    }
    if (text_starts_with(principal, IAM_ARN)) {
        const char *account = principal + strlen(IAM_ARN);
        size_t size = strcspn(account, ":");

        if (strcmp(account + size, ":root") == 0) {
            name = arena_copy(arena, account, size);
        } else if (text_starts_with(account + size, ":user/")) {
            name = account + size + strlen(":user/");
        }
    }
    return role_is_name(name) ? name : nullptr;
}

static bool parse_principals(struct parser *parser,
                             json_t *statement,
                             struct policy_list *list)
{
    static const char *const kinds[] = { "AWS", "CanonicalUser", nullptr };
    json_t *json = get_either(parser, statement, "NotPrincipal", list);
    const char *kind;
    json_t *value;

    if (json_is_string(json) && strcmp(json_string_value(json), "*") == 0) {
        return parse_values(parser, "Principal", json, list);
    }
    if (json == nullptr || !check_members(parser, "Principal", json, kinds)) {
        return false;
    }
    json_object_foreach (json, kind, value) {
        if (!parse_values(parser, kind, value, list)) {
            return false;
        }
    }
    for (size_t i = 0; i < list->n_items; i++) {
        const char *name = principal_name(parser->arena, list->items[i]);

        if (name == nullptr ||
            (!parser->is_stored && strcmp(name, IAM_NO_ACCOUNT) == 0)) {
            return refuse(parser, "Invalid principal", list->items[i]);
        }
        list->items[i] = name;
    }
    return true;
}

/* An identity policy applies to whichever user has it. */
static bool parse_no_principals(struct parser *parser,
                                const json_t *statement,
                                struct policy_list *list)
{
    list->is_negated = true;
    return (json_object_get(statement, "Principal") == nullptr &&
            json_object_get(statement, "NotPrincipal") == nullptr) ||
           refuse(parser, "Only a bucket policy can have", "Principal");
}

/* Whether an action is "SERVICE:...", with another service than S3. */
static bool is_foreign_action(const char *action)
{
    size_t length = strspn(action, "abcdefghijklmnopqrstuvwxyz0123456789-");

    return length > 0 && action[length] == ':' &&
           !text_starts_with(action, "s3:");
}

/* Whether the actions could match no request. */
static bool are_foreign(const struct policy_list *actions)
{
    for (size_t i = 0; i < actions->n_items; i++) {
        if (!is_foreign_action(actions->items[i]) ||
            text_starts_with(actions->items[i], "sts:")) {
            return false;
        }
    }
    return !actions->is_negated;
}

static bool parse_actions(struct parser *parser,
                          json_t *statement,
                          struct policy_list *list)
{
    json_t *json = get_either(parser, statement, "NotAction", list);

    if (json == nullptr || !parse_values(parser, "Action", json, list)) {
        return false;
    }
    for (size_t i = 0; i < list->n_items; i++) {
        if (!action_pattern_is_known(list->items[i]) &&
            !(parser->bucket_name == nullptr &&
              is_foreign_action(list->items[i]))) {
            return refuse(parser, "Invalid action", list->items[i]);
        }
    }
    return true;
}

/* Replace `bucket`, with which the pattern starts, by the bucket's present
 * name. A final star may also match keys, so it stays. */
static const char *follow_rename(const struct parser *parser,
                                 const char *pattern,
                                 const char *bucket)
{
    char *name = arena_strdup(parser->arena, parser->bucket_name);
    size_t length = strlen(bucket);

    /* A name from a mount must not act as a star or a variable. */
    for (char *c = strpbrk(name, "*$"); c != nullptr; c = strpbrk(c, "*$")) {
        *c = '?';
    }
    if (length > 0 && bucket[length - 1] == '*') {
        length--;
    }
    return arena_printf(parser->arena, "%s%s", name, pattern + length);
}

/* Whether an ARN of S3 is that of an access point, a job or the like. */
static bool is_control_arn(const char *arn)
{
    return wildcard_match_any_case("arn:*:s3:*:*:accesspoint/*", arn) ||
           wildcard_match_any_case("arn:*:s3:*:*:access-grants/*", arn) ||
           wildcard_match_any_case("arn:*:s3:*:*:storage-lens*/*", arn) ||
           wildcard_match_any_case("arn:*:s3:*:*:job/*", arn);
}

/* A misspelt ARN of S3 must not pass for one, or a Deny would be ignored. */
static bool is_foreign_arn(const char *arn)
{
    const char *service = text_starts_with(arn, "arn:")
                              ? strchr(arn + strlen("arn:"), ':')
                              : nullptr;

    return service != nullptr &&
           (is_foreign_action(service + 1) ||
            (!text_starts_with(service, ":s3:::") && is_control_arn(arn))) &&
           strstr(arn, "${") == nullptr;
}

/* Whether the bucket in a resource has the marks of a template's variable. A
 * mount can create a bucket of any name, so other characters are accepted. */
static bool is_unfilled(const struct parser *parser, const char *bucket)
{
    const char *c = strpbrk(bucket, TEMPLATE_MARKS);

    while (c != nullptr && parser->has_variables && text_starts_with(c, "${")) {
        c = strchr(c, '}');
        assert(c != nullptr); /* the variables are known */
        c = strpbrk(c + 1, TEMPLATE_MARKS);
    }
    return c != nullptr;
}

/* Reduce an ARN to its pattern. Returns NULL unless the pattern could match the
 * policy's bucket or its keys. */
static const char *resource_pattern(const struct parser *parser,
                                    const char *arn)
{
    static const struct wildcard_syntax syntax = { .has_wildcards = true };
    const char *pattern, *bucket;

    if (strcmp(arn, "*") == 0) {
        return arn;
    }
    if (parser->bucket_name == nullptr && is_foreign_arn(arn)) {
        return arena_printf(parser->arena, POLICY_FOREIGN_RESOURCE "%s", arn);
    }
    if (!text_starts_with(arn, S3_ARN) ||
        (parser->has_variables && !wildcard_variables_are_known(arn))) {
        return nullptr;
    }
    pattern = arn + strlen(S3_ARN);
    bucket = arena_copy(parser->arena, pattern, strcspn(pattern, "/"));
    if (parser->bucket_name == nullptr) {
        return bucket[0] != '\0' &&
                       (parser->is_stored || !is_unfilled(parser, bucket))
                   ? pattern
                   : nullptr;
    }
    if (wildcard_match(bucket, parser->bucket_name, &syntax)) {
        return pattern;
    }
    return parser->is_stored ? follow_rename(parser, pattern, bucket) : nullptr;
}

static bool parse_resources(struct parser *parser,
                            json_t *statement,
                            struct policy_list *list)
{
    json_t *json = get_either(parser, statement, "NotResource", list);

    if (json == nullptr || !parse_values(parser, "Resource", json, list)) {
        return false;
    }
    for (size_t i = 0; i < list->n_items; i++) {
        const char *pattern = resource_pattern(parser, list->items[i]);

        if (pattern == nullptr) {
            return refuse(parser, "Invalid resource", list->items[i]);
        }
        list->items[i] = pattern;
    }
    return true;
}

/* Whether a request for one of the actions can have a condition key. Actions
 * that the gateway lacks may have any key if there are no others. */
static bool can_have_key(const struct policy_list *actions, const char *key)
{
    bool has_action = false;

    for (size_t i = 0; i < (size_t)2 * S3_OP_COUNT; i++) {
        enum s3_operation operation = (enum s3_operation)(i / 2);
        bool has_version = i % 2 != 0;
        const struct action *action = action_of(operation, has_version);
        bool is_listed = false;

        if (action == nullptr) {
            continue;
        }
        for (size_t j = 0; j < actions->n_items && !is_listed; j++) {
            is_listed =
                wildcard_match_any_case(actions->items[j], action->name);
        }
        if (is_listed == actions->is_negated) {
            continue;
        }
        if (query_key_applies(key, operation, has_version)) {
            return true;
        }
        has_action = true;
    }
    return !has_action;
}

/* A condition that no request can match would silently disable a Deny. */
static bool check_can_match(struct parser *parser,
                            const struct policy_statement *statement,
                            const struct policy_condition *condition)
{
    if (!policy_condition_can_match(condition)) {
        errmsg_set(parser->msg, "No request can match %s with the value %s",
                   condition->key, condition->values[0]);
        return false;
    }
    return !policy_condition_needs_key(condition) ||
           can_have_key(&statement->actions, condition->key) ||
           refuse(parser, "No action of the statement has the condition key",
                  condition->key);
}

/* Append a condition for each key of one operator. */
static bool parse_operator(struct parser *parser,
                           const char *name,
                           json_t *json,
                           struct policy_statement *statement)
{
    const char *key;
    json_t *values;

    if (!check_members(parser, name, json, nullptr)) {
        return false;
    }
    json_object_foreach (json, key, values) {
        struct policy_condition *condition =
            &statement->conditions[statement->n_conditions++];
        struct policy_list list = { 0 };

        if (!parse_values(parser, key, values, &list)) {
            return false;
        }
        condition->key = arena_strdup(parser->arena, key);
        condition->values = list.items;
        condition->n_values = list.n_items;
        condition->has_variables = parser->has_variables;
        if (policy_condition_prepare(condition, name, parser->msg) != 0 ||
            (!parser->is_stored &&
             !check_can_match(parser, statement, condition))) {
            return false;
        }
    }
    return true;
}

static bool parse_conditions(struct parser *parser,
                             json_t *json,
                             struct policy_statement *statement)
{
    const char *name;
    json_t *keys;
    size_t n = 0;

    if (!json_is_object(json)) {
        return refuse(parser, "Expected an object", "Condition");
    }
    json_object_foreach (json, name, keys) {
        n += json_object_size(keys);
    }
    statement->conditions =
        ARENA_NEW(parser->arena, struct policy_condition, n);
    json_object_foreach (json, name, keys) {
        if (!parse_operator(parser, name, keys, statement)) {
            return false;
        }
    }
    return true;
}

static bool is_text(const json_t *json, const char *text)
{
    return json_is_string(json) && strcmp(json_string_value(json), text) == 0;
}

static bool parse_statement(struct parser *parser,
                            json_t *json,
                            struct policy_statement *statement)
{
    static const char *const elements[] = {
        "Sid",       "Effect",   "Principal",   "NotPrincipal", "Action",
        "NotAction", "Resource", "NotResource", "Condition",    nullptr,
    };
    const json_t *effect = json_object_get(json, "Effect");
    json_t *conditions = json_object_get(json, "Condition");

    if (!check_members(parser, "Statement", json, elements)) {
        return false;
    }
    statement->is_allow = is_text(effect, "Allow");
    if (!statement->is_allow && !is_text(effect, "Deny")) {
        return refuse(parser, "Expected Allow or Deny in", "Effect");
    }
    if (statement->is_allow &&
        json_object_get(json, "NotPrincipal") != nullptr) {
        return refuse(parser, "Allow cannot be used with", "NotPrincipal");
    }
    statement->sid = scalar_text(parser->arena, json_object_get(json, "Sid"));
    /* Other services have condition keys of their own. */
    return (parser->bucket_name != nullptr
                ? parse_principals(parser, json, &statement->principals)
                : parse_no_principals(parser, json, &statement->principals)) &&
           parse_actions(parser, json, &statement->actions) &&
           parse_resources(parser, json, &statement->resources) &&
           (conditions == nullptr || are_foreign(&statement->actions) ||
            parse_conditions(parser, conditions, statement));
}

static bool parse_policy(struct parser *parser,
                         json_t *json,
                         struct bucket_policy *policy)
{
    static const char *const elements[] = { "Version", "Id", "Statement",
                                            nullptr };
    const json_t *version = json_object_get(json, "Version");
    json_t *statements = json_object_get(json, "Statement");

    if (!check_members(parser, "the policy", json, elements)) {
        return false;
    }
    parser->has_variables = is_text(version, "2012-10-17");
    if (version != nullptr && !parser->has_variables &&
        !is_text(version, "2008-10-17")) {
        return refuse(parser, "Expected 2012-10-17 in", "Version");
    }
    policy->has_variables = parser->has_variables;
    policy->n_statements = count_items(statements);
    policy->statements =
        ARENA_NEW(parser->arena, struct policy_statement, policy->n_statements);
    for (size_t i = 0; i < policy->n_statements; i++) {
        if (!parse_statement(parser, get_item(statements, i),
                             &policy->statements[i])) {
            return false;
        }
    }
    return policy->n_statements > 0 ||
           refuse(parser, "Missing or empty element", "Statement");
}

static const struct bucket_policy *parse(struct parser *parser,
                                         const char *text)
{
    struct bucket_policy *policy =
        ARENA_NEW(parser->arena, struct bucket_policy, 1);
    json_error_t error;
    json_t *json = json_loads(text, JSON_REJECT_DUPLICATES, &error);
    bool is_valid;

    if (json == nullptr) {
        errmsg_set(parser->msg, "Invalid JSON in line %d: %s", error.line,
                   error.text);
        return nullptr;
    }
    policy->text = text;
    is_valid = parse_policy(parser, json, policy);
    json_decref(json);
    return is_valid ? policy : nullptr;
}

const struct bucket_policy *bucket_policy_parse(struct arena *arena,
                                                const char *text,
                                                const char *bucket_name,
                                                struct errmsg *msg)
{
    struct parser parser = { .arena = arena,
                             .bucket_name = bucket_name,
                             .msg = msg };

    return parse(&parser, text);
}

const struct bucket_policy *bucket_policy_parse_stored(struct arena *arena,
                                                       const char *text,
                                                       const char *bucket_name)
{
    struct parser parser = { .arena = arena,
                             .bucket_name = bucket_name,
                             .is_stored = true };

    return parse(&parser, text);
}

const struct bucket_policy *bucket_policy_parse_identity(struct arena *arena,
                                                         const char *text,
                                                         struct errmsg *msg)
{
    struct parser parser = { .arena = arena, .msg = msg };

    return parse(&parser, text);
}

char *bucket_policy_compact_identity(struct arena *arena,
                                     const char *text,
                                     struct errmsg *msg)
{
    char *compact = arena_alloc(arena, BUCKET_POLICY_SIZE_MAX + 1);
    size_t size = SIZE_MAX;

    if (strlen(text) <= SPACED_SIZE_MAX) {
        json_t *json;

        if (bucket_policy_parse_identity(arena, text, msg) == nullptr) {
            return nullptr;
        }
        json = json_loads(text, 0, nullptr);
        size = json_dumpb(json, compact, BUCKET_POLICY_SIZE_MAX, JSON_COMPACT);
        json_decref(json);
    }
    if (size == 0 || size > BUCKET_POLICY_SIZE_MAX) {
        errmsg_set(msg, "A policy may have %u bytes without its white space",
                   BUCKET_POLICY_SIZE_MAX);
        return nullptr;
    }
    return compact;
}
