#include "gateway/auth/signature_v2.h"

#include <string.h>

#include "common/encoding.h"
#include "common/sorted.h"

#include "gateway/http/text.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"

/* The query parameters that are signed, in byte order. Every parameter that
 * selects an operation must be listed, or the holder of a presigned URL could
 * turn it into another operation. */
static const char *const subresources[] = {
    "accelerate",
    "acl",
    "analytics",
    "attributes",
    "cors",
    "delete",
    "encryption",
    "inventory",
    "legal-hold",
    "lifecycle",
    "location",
    "logging",
    "metrics",
    "notification",
    "object-lock",
    "ownershipControls",
    "partNumber",
    "policy",
    "policyStatus",
    "publicAccessBlock",
    "replication",
    "requestPayment",
    "response-cache-control",
    "response-content-disposition",
    "response-content-encoding",
    "response-content-language",
    "response-content-type",
    "response-expires",
    "restore",
    "retention",
    "select",
    "select-type",
    "tagging",
    "torrent",
    "uploadId",
    "uploads",
    "versionId",
    "versioning",
    "versions",
    "website",
};

/* ------------------------------------------------------------------ parsing */

static enum s3_error parse_header(struct s3_request *request,
                                  struct signature *signature)
{
    const char *credentials = http_header(request->http, "authorization") +
                              strlen(SIGNATURE_V2_PREFIX);
    const char *colon = strrchr(credentials, ':');
    const char *date = http_header(request->http, "x-amz-date");
    int64_t time_s;

    if (colon == nullptr) {
        return s3_fail(
            request, S3_INVALID_ARGUMENT,
            "The Authorization header must be AWS AccessKeyId:Signature.");
    }
    signature->access_key =
        arena_copy(request->arena, credentials, (size_t)(colon - credentials));
    signature->value = colon + 1;
    if (date == nullptr) {
        date = http_header(request->http, "date");
    }
    if (date == nullptr || !date_parse_http(date, &time_s) || time_s < 0) {
        return s3_fail(
            request, S3_ACCESS_DENIED,
            "Authentication requires a valid Date or x-amz-date header.");
    }
    signature->time_s = time_s;
    return signature_check_skew(request, time_s);
}

static enum s3_error parse_query(struct s3_request *request,
                                 struct signature *signature)
{
    const char *expires = s3_param(request, "Expires");
    uint64_t expiry_s;

    signature->access_key = s3_param(request, "AWSAccessKeyId");
    signature->value = s3_param(request, "Signature");
    if (signature->access_key == nullptr || signature->value == nullptr ||
        expires == nullptr || !decimal_parse(expires, INT64_MAX, &expiry_s)) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "A presigned URL needs AWSAccessKeyId, Signature and "
                       "Expires, in seconds since the epoch.");
    }
    return signature_check_expiry(request, (int64_t)expiry_s);
}

static enum s3_error parse_form(struct s3_request *request,
                                struct signature *signature)
{
    signature->access_key = s3_header(request, "awsaccesskeyid");
    signature->value = s3_header(request, "signature");
    if (signature->access_key == nullptr || signature->value == nullptr ||
        s3_header(request, "policy") == nullptr) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "A signed form needs the fields AWSAccessKeyId, policy "
                       "and signature before the file.");
    }
    return S3_OK;
}

enum s3_error signature_v2_parse(struct s3_request *request,
                                 enum signature_place place,
                                 struct signature *ret_signature)
{
    *ret_signature = (struct signature){ .place = place };
    switch (place) {
    case SIGNATURE_IN_HEADER:
        return parse_header(request, ret_signature);
    case SIGNATURE_IN_QUERY:
        return parse_query(request, ret_signature);
    default:
        return parse_form(request, ret_signature);
    }
}

/* ------------------------------------------------------- the string to sign */

static void add_line(struct text *text, const char *value)
{
    text_add(text, value != nullptr ? value : "");
    text_add_char(text, '\n');
}

/* Order pointers into one array of headers by name, then as they were sent. */
DEFINE_ORDER(by_name, const struct http_header *, h, (*h)->name, (uintptr_t)*h);

/* Add the x-amz-* headers, including those in the query: handlers obey both. */
static void add_amz_headers(const struct s3_request *request, struct text *text)
{
    const struct http_header **sorted = ARENA_NEW(
        request->arena, const struct http_header *, request->n_headers + 1);
    size_t n = 0;

    for (size_t i = 0; i < request->n_headers; i++) {
        if (strncmp(request->headers[i].name, "x-amz-", 6) == 0) {
            sorted[n++] = &request->headers[i];
        }
    }
    SORT(sorted, n, by_name);
    for (size_t i = 0; i < n; i++) {
        const char *name = sorted[i]->name;
        bool is_last = i + 1 == n || strcmp(name, sorted[i + 1]->name) != 0;

        if (i == 0 || strcmp(name, sorted[i - 1]->name) != 0) {
            text_printf(text, "%s:", name);
        }
        text_add(text, sorted[i]->value);
        text_add_char(text, is_last ? '\n' : ',');
    }
}

static void add_subresources(const struct s3_request *request,
                             struct text *text)
{
    char separator = '?';

    for (size_t i = 0; i < sizeof subresources / sizeof *subresources; i++) {
        for (size_t j = 0; j < request->n_params; j++) {
            const struct s3_param *param = &request->params[j];

            if (strcmp(param->name, subresources[i]) != 0) {
                continue;
            }
            text_printf(text, "%c%s", separator, param->name);
            if (param->value[0] != '\0') {
                text_printf(text, "=%s", param->value);
            }
            separator = '&';
        }
    }
}

static const char *string_to_sign(const struct s3_request *request,
                                  const struct signature *signature,
                                  const char *path)
{
    const struct http_request *http = request->http;
    struct text text = { .arena = request->arena };

    add_line(&text, http->method);
    add_line(&text, http_header(http, "content-md5"));
    add_line(&text, http_header(http, "content-type"));
    if (signature->place == SIGNATURE_IN_QUERY) {
        add_line(&text, s3_param(request, "Expires"));
    } else {
        add_line(&text, http_header(http, "x-amz-date") == nullptr
                            ? http_header(http, "date")
                            : nullptr);
    }
    add_amz_headers(request, &text);
    if (request->is_virtual_host) {
        text_printf(&text, "/%s", request->bucket_name);
    }
    text_add(&text, path);
    add_subresources(request, &text);
    return text_get(&text);
}

/* ------------------------------------------------------------- verification */

static bool signs(const struct signature *signature,
                  const char *secret,
                  const char *string)
{
    char correct[ENCODING_BASE64_SIZE(DIGEST_SHA1_SIZE)];
    uint8_t mac[DIGEST_SHA1_SIZE];

    if (digest_hmac(DIGEST_SHA1, secret, strlen(secret), string, strlen(string),
                    mac) != 0) {
        return false;
    }
    encoding_to_base64(mac, sizeof mac, correct);
    return signature_is_equal(signature->value, correct);
}

/* botocore requests /bucket but signs /bucket/. Returns NULL for other paths.
 */
static const char *path_with_slash(const struct s3_request *request)
{
    const char *path = request->http->path;

    return request->key == nullptr && strrchr(path, '/') == path &&
                   path[1] != '\0'
               ? arena_printf(request->arena, "%s/", path)
               : nullptr;
}

/* Older botocore takes the parameter that selects the operation for a part of
 * the path, and signs /bucket/key?uploads?uploads. Returns NULL unless the
 * query starts with such a parameter. */
static const char *path_with_selector(const struct s3_request *request)
{
    const char *query = request->http->query;
    const char *first = arena_copy(request->arena, query, strcspn(query, "&"));

    return strchr(first, '=') == nullptr || strcmp(first, "list-type=2") == 0
               ? arena_printf(request->arena, "%s?%s", request->http->path,
                              first)
               : nullptr;
}

static bool signs_path(const struct s3_request *request,
                       const struct signature *signature,
                       const char *secret,
                       const char *path)
{
    return path != nullptr &&
           signs(signature, secret, string_to_sign(request, signature, path));
}

enum s3_error signature_v2_verify(struct s3_request *request,
                                  const struct signature *signature,
                                  const char *secret)
{
    bool is_form = signature->place == SIGNATURE_IN_FORM;
    const char *string =
        is_form ? s3_header(request, "policy")
                : string_to_sign(request, signature, request->http->path);

    if (signs(signature, secret, string)) {
        return S3_OK;
    }
    if (!is_form &&
        (signs_path(request, signature, secret, path_with_slash(request)) ||
         signs_path(request, signature, secret, path_with_selector(request)))) {
        return S3_OK;
    }
    return signature_fail(request, string);
}
