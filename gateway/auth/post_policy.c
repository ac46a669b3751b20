#include "gateway/auth/post_policy.h"

#include <jansson.h>
#include <string.h>
#include <strings.h>

#include "common/encoding.h"

#include "gateway/auth/s3_checksum.h"
#include "gateway/http/text.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"

struct check {
    struct s3_request *request; /* borrowed */
    struct post_policy_range range;
    bool has_bucket;    /* a condition names the bucket */
    bool *is_covered;   /* in the arena: a condition names this field */
    const char *failed; /* borrowed: the field of the first unmet condition */
};

static enum s3_error invalid(struct s3_request *request, const char *reason)
{
    return s3_fail(request, S3_INVALID_POLICY_DOCUMENT, "Invalid Policy: %s.",
                   reason);
}

/* --------------------------------------------------------------- conditions */

/* Record that a condition names a field, and return its value; "" if the form
 * lacks it. */
static const char *cover_field(struct check *check, const char *name)
{
    const struct s3_request *request = check->request;
    const char *value = "";

    for (size_t i = 0; i < request->n_headers; i++) {
        if (strcasecmp(request->headers[i].name, name) == 0) {
            check->is_covered[i] = true;
            value = request->headers[i].value;
        }
    }
    if (strcasecmp(name, "bucket") == 0) {
        check->has_bucket = true;
        return request->bucket_name;
    }
    return strcasecmp(name, "key") == 0 ? request->key : value;
}

/* Browsers obey the last of several types, so "image/png,text/html" must not
 * pass for an image. */
static bool all_types_start_with(const char *types, const char *prefix)
{
    for (const char *comma = strchr(types, ','); comma != nullptr;
         comma = strchr(comma + 1, ',')) {
        if (!text_starts_with(comma + 1 + strspn(comma + 1, " \t"), prefix)) {
            return false;
        }
    }
    return text_starts_with(types, prefix);
}

static enum s3_error check_field(struct check *check,
                                 const char *name,
                                 bool is_prefix,
                                 const json_t *operand)
{
    const char *wanted = json_string_value(operand);
    const char *value = cover_field(check, name);
    bool is_met;

    if (wanted == nullptr) {
        return invalid(check->request,
                       "a field must be compared with a string");
    }
    if (!is_prefix) {
        is_met = strcmp(value, wanted) == 0;
    } else if (strcasecmp(name, "content-type") == 0) {
        is_met = all_types_start_with(value, wanted);
    } else {
        is_met = text_starts_with(value, wanted);
    }
    if (!is_met && check->failed == nullptr) {
        check->failed = name;
    }
    return S3_OK;
}

static bool parse_size(const json_t *json, uint64_t *ret_size)
{
    if (json_is_string(json)) {
        return decimal_parse(json_string_value(json), INT64_MAX, ret_size);
    }
    *ret_size = (uint64_t)json_integer_value(json);
    return json_is_integer(json) && json_integer_value(json) >= 0;
}

static enum s3_error narrow_range(struct check *check, const json_t *condition)
{
    struct post_policy_range *range = &check->range;
    uint64_t min;
    uint64_t max;

    if (!parse_size(json_array_get(condition, 1), &min) ||
        !parse_size(json_array_get(condition, 2), &max)) {
        return invalid(check->request, "content-length-range needs two sizes");
    }
    range->size_min = min > range->size_min ? min : range->size_min;
    range->size_max = max < range->size_max ? max : range->size_max;
    return S3_OK;
}

/* Check [OPERATOR, A, B]. */
static enum s3_error check_array(struct check *check, const json_t *condition)
{
    const char *verb = json_string_value(json_array_get(condition, 0));
    const char *field = json_string_value(json_array_get(condition, 1));
    bool is_prefix;

    if (json_array_size(condition) != 3 || verb == nullptr) {
        return invalid(check->request, "a condition must be an object with one "
                                       "member or an array of three");
    }
    if (strcasecmp(verb, "content-length-range") == 0) {
        return narrow_range(check, condition);
    }
    is_prefix = strcasecmp(verb, "starts-with") == 0;
    if (!is_prefix && strcasecmp(verb, "eq") != 0) {
        return invalid(
            check->request,
            "the operators are eq, starts-with and content-length-range");
    }
    if (field == nullptr || field[0] != '$') {
        return invalid(check->request, "the name of a field must begin with $");
    }
    return check_field(check, field + 1, is_prefix,
                       json_array_get(condition, 2));
}

static enum s3_error check_condition(struct check *check, json_t *condition)
{
    void *member = json_object_iter(condition);

    if (json_object_size(condition) != 1) {
        return check_array(check, condition);
    }
    return check_field(check, json_object_iter_key(member), false,
                       json_object_iter_value(member));
}

/* ------------------------------------------------------------- the document */

static bool needs_condition(const char *name)
{
    return strcmp(name, "policy") != 0 && strcmp(name, "signature") != 0 &&
           strcmp(name, "awsaccesskeyid") != 0 &&
           strcmp(name, "x-amz-signature") != 0 &&
           !text_starts_with(name, "x-ignore-") &&
           !text_starts_with(name, S3_CHECKSUM_HEADER_PREFIX);
}

static enum s3_error decide(const struct check *check, int64_t expiry_s)
{
    struct s3_request *request = check->request;
    const char *extra = check->has_bucket ? nullptr : "bucket";

    if (request->time_ns / NS_PER_S >= expiry_s) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "Invalid according to Policy: Policy expired.");
    }
    if (check->failed != nullptr) {
        return s3_fail(
            request, S3_ACCESS_DENIED,
            "Invalid according to Policy: Policy Condition failed: %s",
            check->failed);
    }
    for (size_t i = 0; i < request->n_headers && extra == nullptr; i++) {
        if (!check->is_covered[i] &&
            needs_condition(request->headers[i].name)) {
            extra = request->headers[i].name;
        }
    }
    if (extra != nullptr) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "Invalid according to Policy: Extra input fields: %s",
                       extra);
    }
    return S3_OK;
}

static enum s3_error check_document(struct check *check, const json_t *policy)
{
    const char *expiration =
        json_string_value(json_object_get(policy, "expiration"));
    const json_t *conditions = json_object_get(policy, "conditions");
    enum s3_error error = S3_OK;
    int64_t expiry_s;

    if (expiration == nullptr || !date_parse_iso(expiration, &expiry_s)) {
        return invalid(
            check->request,
            "expiration must be a time such as 2030-01-01T00:00:00Z");
    }
    if (!json_is_array(conditions)) {
        return invalid(check->request, "conditions must be an array");
    }
    for (size_t i = 0; i < json_array_size(conditions) && error == S3_OK; i++) {
        error = check_condition(check, json_array_get(conditions, i));
    }
    return error == S3_OK ? decide(check, expiry_s) : error;
}

/* Returns NULL if the policy is not JSON in base64. Some encoders break the
 * base64 into lines. */
static json_t *decode(struct arena *arena, const char *base64)
{
    char *joined = arena_alloc(arena, strlen(base64) + 1);
    size_t length = 0;
    uint8_t *json;
    size_t size;

    for (; *base64 != '\0'; base64++) {
        if (*base64 != '\r' && *base64 != '\n') {
            joined[length++] = *base64;
        }
    }
    json = arena_alloc(arena, length + 1);
    if (encoding_from_base64(joined, length, json, &size) != 0) {
        return nullptr;
    }
    return json_loadb((const char *)json, size, JSON_REJECT_DUPLICATES,
                      nullptr);
}

enum s3_error post_policy_check(struct s3_request *request,
                                const char *base64,
                                struct post_policy_range *ret_range)
{
    struct check check = {
        .request = request,
        .range = { 0, UINT64_MAX },
        .is_covered = ARENA_NEW(request->arena, bool, request->n_headers + 1),
    };
    json_t *policy = decode(request->arena, base64);
    enum s3_error error;

    if (policy == nullptr) {
        return invalid(request, "it must be JSON, encoded in base64");
    }
    error = check_document(&check, policy);
    json_decref(policy);
    *ret_range = check.range;
    return error;
}
