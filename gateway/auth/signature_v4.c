#include "gateway/auth/signature_v4.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/crypto/access_key.h"
#include "common/encoding.h"
#include "common/sorted.h"

#include "gateway/http/text.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"
#include "gateway/protocol/reply.h"

constexpr size_t HEX_SIZE = ENCODING_HEX_SIZE(DIGEST_SHA256_SIZE);
constexpr unsigned DAY_LENGTH = 8; /* "20130524" */
constexpr size_t TIMESTAMP_SIZE = sizeof "20130524T000000Z";
constexpr unsigned SCOPE_SIZE_MAX = 128;

#define EMPTY_SHA256 \
    "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

/* ------------------------------------------------------------------ parsing */

/* The values that the client has sent, or NULL for those that it has not. */
struct fields {
    const char *algorithm;
    const char *credential;
    const char *date;
};

static enum s3_error malformed(struct s3_request *request,
                               const struct signature *signature,
                               const char *message)
{
    static const enum s3_error errors[] = {
        [SIGNATURE_IN_HEADER] = S3_AUTHORIZATION_HEADER_MALFORMED,
        [SIGNATURE_IN_QUERY] = S3_AUTHORIZATION_QUERY_PARAMETERS,
        [SIGNATURE_IN_FORM] = S3_INVALID_ARGUMENT,
    };

    return s3_fail(request, errors[signature->place], "%s", message);
}

/* Split "ALGORITHM Credential=C, SignedHeaders=H, Signature=S". */
static void find_in_header(struct s3_request *request,
                           struct signature *signature,
                           struct fields *fields)
{
    char *rest = arena_strdup(request->arena,
                              http_header(request->http, "authorization"));

    fields->algorithm = strsep(&rest, " ");
    while (rest != nullptr) {
        char *value = strsep(&rest, ", ");
        const char *name = strsep(&value, "=");

        if (strcmp(name, "Credential") == 0) {
            fields->credential = value;
        } else if (strcmp(name, "SignedHeaders") == 0) {
            signature->signed_headers = value;
        } else if (strcmp(name, "Signature") == 0) {
            signature->value = value;
        }
    }
    fields->date = http_header(request->http, "x-amz-date");
    if (fields->date == nullptr) {
        fields->date = http_header(request->http, "date");
    }
}

static void find_in_query(const struct s3_request *request,
                          struct signature *signature,
                          struct fields *fields)
{
    fields->algorithm = s3_param(request, "X-Amz-Algorithm");
    fields->credential = s3_param(request, "X-Amz-Credential");
    fields->date = s3_param(request, "X-Amz-Date");
    signature->signed_headers = s3_param(request, "X-Amz-SignedHeaders");
    signature->value = s3_param(request, "X-Amz-Signature");
}

static void find_in_form(const struct s3_request *request,
                         struct signature *signature,
                         struct fields *fields)
{
    fields->algorithm = s3_header(request, "x-amz-algorithm");
    fields->credential = s3_header(request, "x-amz-credential");
    fields->date = s3_header(request, "x-amz-date");
    signature->signed_headers = "";
    signature->value = s3_header(request, "x-amz-signature");
}

/* Set the time and timestamp from a date in the format of ISO 8601 or HTTP. */
static bool parse_date(struct arena *arena,
                       const char *date,
                       struct signature *signature)
{
    char *timestamp = arena_alloc(arena, TIMESTAMP_SIZE);
    time_t time;
    struct tm tm;

    if (date == nullptr || (!date_parse_iso(date, &signature->time_s) &&
                            !date_parse_http(date, &signature->time_s))) {
        return false;
    }
    time = (time_t)signature->time_s;
    signature->timestamp = timestamp;
    return time >= 0 && gmtime_r(&time, &tm) != nullptr &&
           strftime(timestamp, TIMESTAMP_SIZE, "%Y%m%dT%H%M%SZ", &tm) > 0;
}

/* Parse "ACCESS-KEY/DAY/REGION/s3/aws4_request". */
static enum s3_error parse_credential(struct s3_request *request,
                                      const char *credential,
                                      const char *region,
                                      struct signature *signature)
{
    size_t key_length = strcspn(credential, "/");
    const char *scope =
        credential + key_length + (credential[key_length] == '/');
    const char *end = s3_operation_is_sts(request->operation)
                          ? "/sts/aws4_request"
                          : "/s3/aws4_request";
    const char *named;
    size_t length;

    signature->access_key = arena_copy(request->arena, credential, key_length);
    signature->scope = scope;
    if (strncmp(scope, signature->timestamp, DAY_LENGTH) != 0 ||
        scope[DAY_LENGTH] != '/') {
        return malformed(
            request, signature,
            "The date in the credential is not the date of the request.");
    }
    named = scope + DAY_LENGTH + 1;
    length = strcspn(named, "/");
    if (strcmp(named + length, end) != 0 || strlen(scope) >= SCOPE_SIZE_MAX) {
        return malformed(
            request, signature,
            arena_printf(request->arena,
                         "The credential must be ACCESS-KEY/DATE/REGION%s.",
                         end));
    }
    if (region != nullptr &&
        (strlen(region) != length || memcmp(named, region, length) != 0)) {
        s3_add_error_detail(request, "Region", region);
        return malformed(
            request, signature,
            arena_printf(request->arena,
                         "The region '%.*s' is wrong; expecting '%s'.",
                         (int)length, named, region));
    }
    return S3_OK;
}

/* Check that a URL that was presigned at `time_s` is valid now. */
static enum s3_error check_validity(struct s3_request *request,
                                    const struct signature *signature,
                                    int64_t time_s)
{
    const char *expires = s3_param(request, "X-Amz-Expires");
    uint64_t expires_s;

    if (expires == nullptr) {
        return malformed(request, signature, "X-Amz-Expires is missing.");
    }
    if (!decimal_parse(expires, SIGNATURE_V4_EXPIRES_S_MAX, &expires_s)) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "X-Amz-Expires must be from 1 to %d seconds.",
                       SIGNATURE_V4_EXPIRES_S_MAX);
    }
    if (time_s > request->time_ns / NS_PER_S + SIGNATURE_SKEW_S_MAX) {
        return s3_fail(request, S3_ACCESS_DENIED, "Request is not yet valid");
    }
    return signature_check_expiry(request, time_s + (int64_t)expires_s);
}

enum s3_error signature_v4_parse(struct s3_request *request,
                                 enum signature_place place,
                                 const char *region,
                                 struct signature *ret_signature)
{
    struct fields fields = { 0 };
    enum s3_error error = S3_OK;
    int64_t time_s;

    *ret_signature = (struct signature){ .place = place };
    if (place == SIGNATURE_IN_HEADER) {
        find_in_header(request, ret_signature, &fields);
    } else if (place == SIGNATURE_IN_QUERY) {
        find_in_query(request, ret_signature, &fields);
    } else {
        find_in_form(request, ret_signature, &fields);
    }
    if (fields.algorithm == nullptr ||
        strcmp(fields.algorithm, SIGNATURE_V4_ALGORITHM) != 0) {
        return malformed(request, ret_signature,
                         "The algorithm must be " SIGNATURE_V4_ALGORITHM ".");
    }
    if (fields.credential == nullptr ||
        ret_signature->signed_headers == nullptr ||
        ret_signature->value == nullptr) {
        return malformed(
            request, ret_signature,
            "The credential, the signed headers or the signature is missing.");
    }
    if (place == SIGNATURE_IN_FORM && s3_header(request, "policy") == nullptr) {
        return malformed(
            request, ret_signature,
            "A signed form needs the field policy before the file.");
    }
    if (!parse_date(request->arena, fields.date, ret_signature)) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "Authentication requires a valid Date or x-amz-date.");
    }
    time_s = ret_signature->time_s;
    if (place == SIGNATURE_IN_HEADER) {
        error = signature_check_skew(request, time_s);
    } else if (place == SIGNATURE_IN_QUERY) {
        error = check_validity(request, ret_signature, time_s);
    } else if (time_s > request->time_ns / NS_PER_S + SIGNATURE_SKEW_S_MAX) {
        ret_signature->time_s = 0; /* a postdated form must not count as new */
    }
    return error == S3_OK ? parse_credential(request, fields.credential, region,
                                             ret_signature)
                          : error;
}

/* ---------------------------------------------------- the canonical request */

/* The signed headers are a list such as "host;range". */
static bool is_signed(const struct signature *signature, const char *name)
{
    for (const char *list = signature->signed_headers; *list != '\0';) {
        size_t n = strcspn(list, ";");

        if (n == strlen(name) && memcmp(list, name, n) == 0) {
            return true;
        }
        list += n + (list[n] == ';');
    }
    return false;
}

/* Refuse headers that change the meaning of the request but are not signed.
 * x-amz-content-sha256 is part of the canonical request anyway, or else can
 * only add a check. */
static enum s3_error check_coverage(struct s3_request *request,
                                    const struct signature *signature)
{
    const struct http_request *http = request->http;
    const char *missing = is_signed(signature, "host") ? nullptr : "host";

    for (size_t i = 0; i < http->n_headers && missing == nullptr; i++) {
        const char *name = http->headers[i].name;

        if (strncmp(name, "x-amz-", 6) == 0 &&
            strcmp(name, "x-amz-content-sha256") != 0 &&
            !is_signed(signature, name)) {
            missing = name;
        }
    }
    if (missing == nullptr) {
        return S3_OK;
    }
    s3_add_error_detail(request, "HeadersNotSigned", missing);
    return s3_fail(
        request, S3_ACCESS_DENIED,
        "There were headers present in the request which were not signed");
}

DEFINE_ORDER(by_name, struct s3_param, param, param->name, param->value);

static void add_query(const struct s3_request *request, struct text *text)
{
    struct s3_param *encoded =
        ARENA_NEW(request->arena, struct s3_param, request->n_params + 1);
    size_t n = 0;

    for (size_t i = 0; i < request->n_params; i++) {
        const struct s3_param *param = &request->params[i];

        if (strcmp(param->name, "X-Amz-Signature") != 0) {
            encoded[n].name = url_encode(request->arena, param->name);
            encoded[n++].value = url_encode(request->arena, param->value);
        }
    }
    SORT(encoded, n, by_name);
    for (size_t i = 0; i < n; i++) {
        text_printf(text, "%s%s=%s", i > 0 ? "&" : "", encoded[i].name,
                    encoded[i].value);
    }
}

/* Add a header value, with each run of white space reduced to one space. */
static void add_value(const char *value, struct text *text)
{
    while (*value != '\0') {
        size_t length = strcspn(value, " \t");

        text_add_bytes(text, value, length);
        value += length + strspn(value + length, " \t");
        if (*value != '\0') {
            text_add_char(text, ' ');
        }
    }
}

/* Add a line for each signed header. A header is added only once, even if the
 * list repeats its name, so that a small request cannot expand to a huge text.
 */
static void add_headers(const struct http_request *http,
                        const char *list,
                        struct text *text)
{
    bool *is_added = ARENA_NEW(http->arena, bool, http->n_headers + 1);

    while (*list != '\0') {
        size_t length = strcspn(list, ";");
        const char *separator = "";

        text_add_bytes(text, list, length);
        text_add_char(text, ':');
        for (size_t i = 0; i < http->n_headers; i++) {
            const char *name = http->headers[i].name;

            if (!is_added[i] && strncmp(name, list, length) == 0 &&
                name[length] == '\0') {
                text_add(text, separator);
                add_value(http->headers[i].value, text);
                is_added[i] = true;
                separator = ",";
            }
        }
        text_add_char(text, '\n');
        list += length + (list[length] == ';');
    }
}

/* What stands for the body in the canonical request, or NULL. */
static const char *payload_hash(const struct s3_request *request,
                                const struct signature *signature)
{
    const char *hash = http_header(request->http, "x-amz-content-sha256");

    if (request->body_sha256 != nullptr) {
        return request->body_sha256;
    }
    if (signature->place == SIGNATURE_IN_HEADER) {
        return hash == nullptr && request->http->body_size == 0 ? EMPTY_SHA256
                                                                : hash;
    }
    /* A header takes precedence over the query when the body is checked, so an
     * unsigned header must not be allowed to override a signed parameter. */
    if (s3_param(request, "X-Amz-Content-Sha256") != nullptr ||
        (hash != nullptr && is_signed(signature, "x-amz-content-sha256"))) {
        return s3_header(request, "x-amz-content-sha256");
    }
    return SIGNATURE_V4_UNSIGNED;
}

static const char *canonical_request(const struct s3_request *request,
                                     const struct signature *signature,
                                     const char *path)
{
    struct text text = { .arena = request->arena };

    text_printf(&text, "%s\n%s\n", request->http->method, path);
    add_query(request, &text);
    text_add_char(&text, '\n');
    add_headers(request->http, signature->signed_headers, &text);
    text_printf(&text, "\n%s\n%s", signature->signed_headers,
                payload_hash(request, signature));
    return text_get(&text);
}

/* ------------------------------------------------------------- verification */

/* The signing key is a chain of HMACs over the parts of the scope. */
static int derive_key(struct signature *signature, const char *secret)
{
    char first[sizeof "AWS4" + ACCESS_KEY_SECRET_SIZE];
    const void *key = first;
    size_t key_size;
    int rc = 0;

    (void)snprintf(first, sizeof first, "AWS4%s", secret);
    key_size = strlen(first);
    for (const char *part = signature->scope; *part != '\0' && rc == 0;) {
        size_t length = strcspn(part, "/");

        rc = digest_hmac(DIGEST_SHA256, key, key_size, part, length,
                         signature->key);
        key = signature->key;
        key_size = sizeof signature->key;
        part += length + (part[length] == '/');
    }
    explicit_bzero(first, sizeof first);
    return rc;
}

static bool signs(const struct signature *signature,
                  const char *provided,
                  const char *string)
{
    uint8_t mac[DIGEST_SHA256_SIZE];
    char correct[HEX_SIZE];

    if (digest_hmac(DIGEST_SHA256, signature->key, sizeof signature->key,
                    string, strlen(string), mac) != 0) {
        return false;
    }
    encoding_to_hex(mac, sizeof mac, correct);
    return signature_is_equal(provided, correct);
}

/* Whether the signature is that of a canonical request. `*ret_string` is the
 * string to sign. */
static bool signs_request(struct arena *arena,
                          const struct signature *signature,
                          const char *canonical,
                          const char **ret_string)
{
    uint8_t sha256[DIGEST_SHA256_SIZE];
    char hex[HEX_SIZE];

    *ret_string = "";
    if (digest_compute(DIGEST_SHA256, canonical, strlen(canonical), sha256) !=
        0) {
        return false;
    }
    encoding_to_hex(sha256, sizeof sha256, hex);
    *ret_string = arena_printf(arena, SIGNATURE_V4_ALGORITHM "\n%s\n%s\n%s",
                               signature->timestamp, signature->scope, hex);
    return signs(signature, signature->value, *ret_string);
}

/* Most clients sign the path as they send it. If they send it in another
 * encoding than the canonical one, some sign the canonical one instead. Both
 * name the same object. */
static enum s3_error verify_request(struct s3_request *request,
                                    const struct signature *signature)
{
    struct arena *arena = request->arena;
    const char *path = request->http->path;
    const char *canonical = canonical_request(request, signature, path);
    const char *string;

    if (signs_request(arena, signature, canonical, &string)) {
        return S3_OK;
    }
    path = url_decode(arena, path, strlen(path));
    if (path != nullptr) {
        canonical =
            canonical_request(request, signature, url_encode_path(arena, path));
        if (signs_request(arena, signature, canonical, &string)) {
            return S3_OK;
        }
    }
    s3_add_error_detail(request, "CanonicalRequest", canonical);
    return signature_fail(request, string);
}

enum s3_error signature_v4_verify(struct s3_request *request,
                                  struct signature *signature,
                                  const char *secret)
{
    enum s3_error error;
    int rc = derive_key(signature, secret);

    if (rc != 0) {
        return s3_fail_errno(request, rc);
    }
    if (signature->place == SIGNATURE_IN_FORM) {
        const char *policy = s3_header(request, "policy");

        return signs(signature, signature->value, policy)
                   ? S3_OK
                   : signature_fail(request, policy);
    }
    if (payload_hash(request, signature) == nullptr) {
        return s3_fail(
            request, S3_INVALID_REQUEST,
            "Missing required header for this request: x-amz-content-sha256");
    }
    error = check_coverage(request, signature);
    return error == S3_OK ? verify_request(request, signature) : error;
}

enum s3_error signature_v4_verify_link(struct s3_request *request,
                                       const struct signature *signature,
                                       enum signature_v4_link link,
                                       const uint8_t sha256[DIGEST_SHA256_SIZE],
                                       const char *previous,
                                       const char *provided)
{
    bool is_chunk = link == SIGNATURE_V4_CHUNK;
    char string[sizeof SIGNATURE_V4_ALGORITHM "-PAYLOAD" + TIMESTAMP_SIZE +
                SCOPE_SIZE_MAX + 3 * HEX_SIZE];
    char hex[HEX_SIZE];

    encoding_to_hex(sha256, DIGEST_SHA256_SIZE, hex);
    (void)snprintf(
        string, sizeof string, SIGNATURE_V4_ALGORITHM "-%s\n%s\n%s\n%s\n%s%s",
        is_chunk ? "PAYLOAD" : "TRAILER", signature->timestamp,
        signature->scope, previous, is_chunk ? EMPTY_SHA256 "\n" : "", hex);
    return signs(signature, provided, string) ? S3_OK
                                              : signature_fail(request, string);
}
