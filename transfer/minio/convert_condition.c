/* The conditions that mean the same to MinIO and to the gateway. All others are
 * unknown. The table follows getConditionValues() in MinIO's
 * cmd/bucket-policy.go, and the folder policy/condition of minio/pkg. */
#include <string.h>

#include "gateway/access/wildcard.h"
#include "transfer/minio/conversion.h"
#include "transfer/s3/document.h"

#define COPY_SOURCE "s3:x-amz-copy-source"

enum kind {
    KIND_TEXT,
    KIND_FILLED_TEXT, /* MinIO takes a missing value for an empty one */
    KIND_NUMBER,
    KIND_DATE,
    KIND_BOOL,
    KIND_ADDRESS,
};

#define STRING_OPERATORS                                         \
    "StringEquals", "StringNotEquals", "StringEqualsIgnoreCase", \
        "StringNotEqualsIgnoreCase", "StringLike", "StringNotLike"

/* MinIO negates the whole of a qualified operator, and its NumericNotEquals
 * fails for a missing key. */
static const char *const *const operators[] = {
    [KIND_TEXT] = (const char *const[]){ STRING_OPERATORS, "Null",
                                         "ForAllValues:StringEquals",
                                         "ForAllValues:StringLike",
                                         "ForAnyValue:StringEquals",
                                         "ForAnyValue:StringLike", nullptr },
    [KIND_FILLED_TEXT] = (const char *const[]){ STRING_OPERATORS, nullptr },
    [KIND_NUMBER] =
        (const char *const[]){ "NumericEquals", "NumericLessThan",
                               "NumericLessThanEquals", "NumericGreaterThan",
                               "NumericGreaterThanEquals",
                               "NumericGreaterThanIfExists", nullptr },
    [KIND_DATE] = (const char *const[]){ "DateLessThan", "DateLessThanEquals",
                                         "DateGreaterThan",
                                         "DateGreaterThanEquals", nullptr },
    [KIND_BOOL] = (const char *const[]){ "Bool", nullptr },
    [KIND_ADDRESS] =
        (const char *const[]){ "IpAddress", "NotIpAddress", nullptr },
};

/* MinIO has one set of tags for both kinds of keys: those of the object in a
 * read, and those of the request in a write. */
static const struct known_key {
    const char *name; /* a pattern */
    enum kind kind;
    const char *actions; /* a pattern for each action of the statement */
} keys[] = {
    { "aws:CurrentTime", KIND_DATE, nullptr },
    { "aws:EpochTime", KIND_NUMBER, nullptr },
    { "aws:Referer", KIND_FILLED_TEXT, nullptr },
    { "aws:SecureTransport", KIND_BOOL, nullptr },
    { "aws:SourceIp", KIND_ADDRESS, nullptr },
    { "aws:UserAgent", KIND_FILLED_TEXT, nullptr },
    { "aws:userid", KIND_FILLED_TEXT, nullptr },
    { "aws:username", KIND_FILLED_TEXT, nullptr },
    { "s3:authType", KIND_FILLED_TEXT, nullptr },
    { "s3:delimiter", KIND_TEXT, nullptr },
    { "s3:max-keys", KIND_NUMBER, nullptr },
    { "s3:prefix", KIND_TEXT, nullptr },
    { "s3:signatureversion", KIND_FILLED_TEXT, nullptr },
    { "s3:x-amz-content-sha256", KIND_TEXT, nullptr },
    { COPY_SOURCE, KIND_TEXT, nullptr },
    { "s3:x-amz-metadata-directive", KIND_TEXT, nullptr },
    { "s3:x-amz-server-side-encryption", KIND_TEXT, nullptr },
    { "s3:x-amz-storage-class", KIND_TEXT, nullptr },
    { "s3:ExistingObjectTag/?*", KIND_TEXT, "s3:GetObject*" },
    { "s3:RequestObjectTag/?*", KIND_TEXT, "s3:PutObject*" },
    { "s3:RequestObjectTagKeys", KIND_TEXT, "s3:PutObject*" },
};

/* One key of one operator. The pointers are borrowed. */
struct condition {
    struct arena *arena;
    const json_t *actions; /* NULL: the statement has NotAction */
    bool is_allow;
    const char *operator_name, *key;
    json_t *values;
};

bool conversion_knows_variables(const char *text)
{
    while ((text = strstr(text, "${")) != nullptr) {
        if (!text_starts_with(text, "${aws:username}") &&
            !text_starts_with(text, "${aws:userid}")) {
            return false;
        }
        text++;
    }
    return true;
}

static const struct known_key *find_key(const struct condition *condition)
{
    static const struct wildcard_syntax syntax = { .has_wildcards = true };

    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        const char *pattern = keys[i].actions;
        bool is_match = wildcard_match(keys[i].name, condition->key, &syntax) &&
                        (pattern == nullptr || condition->actions != nullptr);

        for (size_t j = 0; is_match && pattern != nullptr &&
                           j < json_array_size(condition->actions);
             j++) {
            is_match = wildcard_match_any_case(
                pattern,
                json_string_value(json_array_get(condition->actions, j)));
        }
        if (is_match) {
            return &keys[i];
        }
    }
    return nullptr;
}

/* Whether a condition compares the source of a copy with its values. */
static bool compares_source(const struct condition *condition)
{
    return strcmp(condition->key, COPY_SOURCE) == 0 &&
           strcmp(condition->operator_name, "Null") != 0;
}

/* MinIO compares the header as it is sent. The gateway compares the key that it
 * names, and so matches further spellings. That is safe only if a match refuses
 * the request, and if the value has no part of the header's syntax. */
static bool is_safe_source(const struct condition *condition, const char *value)
{
    bool is_negated = strstr(condition->operator_name, "Not") != nullptr;

    return condition->is_allow == is_negated &&
           strchr("*?", value[0]) == nullptr &&
           strpbrk(value, "%+?") == nullptr;
}

static bool is_known(const struct condition *condition)
{
    const struct known_key *key = find_key(condition);
    const json_t *values = document_list(condition->arena, condition->values);

    if (key == nullptr ||
        !text_is_among(condition->operator_name, operators[key->kind])) {
        return false;
    }
    for (size_t i = 0; i < json_array_size(values); i++) {
        const char *value = json_string_value(json_array_get(values, i));

        if (value != nullptr && (!conversion_knows_variables(value) ||
                                 (key->kind == KIND_FILLED_TEXT &&
                                  value[strspn(value, "*")] == '\0') ||
                                 (compares_source(condition) &&
                                  !is_safe_source(condition, value)))) {
            return false;
        }
    }
    return true;
}

const char *conversion_rewrite_conditions(struct conversion *conversion,
                                          json_t *statement,
                                          bool is_allow,
                                          const char *label)
{
    json_t *all = json_object_get(statement, "Condition");
    struct condition condition = { .arena = conversion->arena,
                                   .actions =
                                       json_object_get(statement, "Action"),
                                   .is_allow = is_allow };
    struct text lost = { .arena = conversion->arena };
    void *next_operator, *next_key;
    json_t *members;

    json_object_foreach_safe(all, next_operator, condition.operator_name,
                             members)
    {
        json_object_foreach_safe(members, next_key, condition.key,
                                 condition.values)
        {
            if (!is_known(&condition)) {
                text_printf(&lost, "%s%s on %s", lost.size > 0 ? ", " : "",
                            condition.operator_name, condition.key);
                (void)json_object_del(members, condition.key);
            } else if (compares_source(&condition)) {
                conversion_note(conversion,
                                "%s: " COPY_SOURCE
                                " now refuses every spelling of these sources",
                                label);
            }
        }
        if (json_is_object(members) && json_object_size(members) == 0) {
            (void)json_object_del(all, condition.operator_name);
        }
    }
    if (json_is_object(all) && json_object_size(all) == 0) {
        (void)json_object_del(statement, "Condition");
    }
    return text_get(&lost);
}
