#include "gateway/protocol/route.h"

#include <string.h>
#include <strings.h>

#include "common/text/match.h"

#include "gateway/http/text.h"
#include "gateway/protocol/address.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

#define SSE "x-amz-server-side-encryption"

struct route {
    const char *method;
    const char *subresource; /* "": none */
    enum s3_operation operation;
};

static const struct route service_routes[] = {
    { "GET", "", S3_OP_LIST_BUCKETS },
};

static const struct route bucket_routes[] = {
    { "GET", "", S3_OP_LIST_OBJECTS },
    { "HEAD", "", S3_OP_HEAD_BUCKET },
    { "PUT", "", S3_OP_CREATE_BUCKET },
    { "POST", "", S3_OP_POST_OBJECT },
    { "DELETE", "", S3_OP_DELETE_BUCKET },
    { "GET", "acl", S3_OP_GET_BUCKET_ACL },
    { "PUT", "acl", S3_OP_PUT_BUCKET_ACL },
    { "GET", "cors", S3_OP_GET_BUCKET_CORS },
    { "PUT", "cors", S3_OP_PUT_BUCKET_CORS },
    { "DELETE", "cors", S3_OP_DELETE_BUCKET_CORS },
    { "GET", "encryption", S3_OP_GET_BUCKET_ENCRYPTION },
    { "PUT", "encryption", S3_OP_PUT_BUCKET_ENCRYPTION },
    { "DELETE", "encryption", S3_OP_DELETE_BUCKET_ENCRYPTION },
    { "POST", "delete", S3_OP_DELETE_OBJECTS },
    { "GET", "list-type", S3_OP_LIST_OBJECTS_V2 },
    { "GET", "location", S3_OP_GET_BUCKET_LOCATION },
    { "GET", "notification", S3_OP_GET_BUCKET_NOTIFICATION },
    { "PUT", "notification", S3_OP_PUT_BUCKET_NOTIFICATION },
    { "GET", "ownershipControls", S3_OP_GET_BUCKET_OWNERSHIP_CONTROLS },
    { "PUT", "ownershipControls", S3_OP_PUT_BUCKET_OWNERSHIP_CONTROLS },
    { "DELETE", "ownershipControls", S3_OP_DELETE_BUCKET_OWNERSHIP_CONTROLS },
    { "GET", "policy", S3_OP_GET_BUCKET_POLICY },
    { "PUT", "policy", S3_OP_PUT_BUCKET_POLICY },
    { "DELETE", "policy", S3_OP_DELETE_BUCKET_POLICY },
    { "GET", "policyStatus", S3_OP_GET_BUCKET_POLICY_STATUS },
    { "GET", "publicAccessBlock", S3_OP_GET_PUBLIC_ACCESS_BLOCK },
    { "PUT", "publicAccessBlock", S3_OP_PUT_PUBLIC_ACCESS_BLOCK },
    { "DELETE", "publicAccessBlock", S3_OP_DELETE_PUBLIC_ACCESS_BLOCK },
    { "GET", "tagging", S3_OP_GET_BUCKET_TAGGING },
    { "PUT", "tagging", S3_OP_PUT_BUCKET_TAGGING },
    { "DELETE", "tagging", S3_OP_DELETE_BUCKET_TAGGING },
    { "GET", "uploads", S3_OP_LIST_MULTIPART_UPLOADS },
    { "GET", "versioning", S3_OP_GET_BUCKET_VERSIONING },
    { "PUT", "versioning", S3_OP_PUT_BUCKET_VERSIONING },
    { "GET", "object-lock", S3_OP_GET_OBJECT_LOCK_CONFIGURATION },
    { "PUT", "object-lock", S3_OP_PUT_OBJECT_LOCK_CONFIGURATION },
    { "GET", "lifecycle", S3_OP_GET_BUCKET_LIFECYCLE },
    { "PUT", "lifecycle", S3_OP_PUT_BUCKET_LIFECYCLE },
    { "DELETE", "lifecycle", S3_OP_DELETE_BUCKET_LIFECYCLE },
    { "GET", "versions", S3_OP_LIST_OBJECT_VERSIONS },
};

static const struct route object_routes[] = {
    { "GET", "", S3_OP_GET_OBJECT },
    { "HEAD", "", S3_OP_HEAD_OBJECT },
    { "PUT", "", S3_OP_PUT_OBJECT },
    { "DELETE", "", S3_OP_DELETE_OBJECT },
    { "GET", "acl", S3_OP_GET_OBJECT_ACL },
    { "PUT", "acl", S3_OP_PUT_OBJECT_ACL },
    { "GET", "retention", S3_OP_GET_OBJECT_RETENTION },
    { "PUT", "retention", S3_OP_PUT_OBJECT_RETENTION },
    { "GET", "legal-hold", S3_OP_GET_OBJECT_LEGAL_HOLD },
    { "PUT", "legal-hold", S3_OP_PUT_OBJECT_LEGAL_HOLD },
    { "GET", "attributes", S3_OP_GET_OBJECT_ATTRIBUTES },
    { "POST", "restore", S3_OP_RESTORE_OBJECT },
    { "GET", "tagging", S3_OP_GET_OBJECT_TAGGING },
    { "PUT", "tagging", S3_OP_PUT_OBJECT_TAGGING },
    { "DELETE", "tagging", S3_OP_DELETE_OBJECT_TAGGING },
    { "GET", "uploadId", S3_OP_LIST_PARTS },
    { "PUT", "uploadId", S3_OP_UPLOAD_PART },
    { "POST", "uploadId", S3_OP_COMPLETE_MULTIPART_UPLOAD },
    { "DELETE", "uploadId", S3_OP_ABORT_MULTIPART_UPLOAD },
    { "POST", "uploads", S3_OP_CREATE_MULTIPART_UPLOAD },
};

/* The query parameters that select an operation of S3, implemented or not. */
static const char *const subresources[] = {
    /* clang-format off */
    "accelerate", "acl", "analytics", "attributes", "cors", "delete",
    "encryption", "intelligent-tiering", "inventory", "legal-hold", "lifecycle",
    "list-type", "location", "logging", "metrics", "notification",
    "object-lock", "ownershipControls", "policy", "policyStatus",
    "publicAccessBlock", "renameObject", "replication", "requestPayment",
    "restore", "retention", "select", "session", "tagging", "torrent",
    "uploadId", "uploads", "versioning", "versions", "website", nullptr,
    /* clang-format on */
};

/* The arguments of implemented operations, besides x-amz-* and response-*. */
static const char *const arguments[] = {
    /* clang-format off */
    "AWSAccessKeyId", "Expires", "Signature", "bucket-region", "content-md5",
    "content-type", "continuation-token", "delimiter", "encoding-type",
    "fetch-owner", "key-marker", "marker", "max-buckets", "max-keys",
    "max-parts", "max-uploads", "part-number-marker", "partNumber", "prefix",
    "start-after", "upload-id-marker", "version-id-marker", "versionId",
    nullptr,
    /* clang-format on */
};

/* Headers that start with `prefix` request a feature that is missing. */
static const struct {
    const char *prefix;
    const char *feature;
} unsupported_headers[] = {
    { SSE "-aws-kms-", "KMS" },
    { SSE "-context", "KMS" },
    { SSE "-customer-", "SSE-C" },
    { "x-amz-copy-source-server-side-encryption", "SSE-C" },
    { "x-amz-mfa", "Multi-factor authentication" },
    { "x-amz-website-redirect-location", "Website hosting" },
    { "x-amz-write-offset-bytes", "Appending to an object" },
    { "x-amz-rename-source", "Renaming an object" },
};

static bool is_method(const struct s3_request *request, const char *method)
{
    return strcmp(request->http->method, method) == 0;
}

/* An unknown parameter without a value looks like a subresource that S3 may
 * have added since. It is ignored only when an object is read, where browsers
 * add parameters to bypass caches. */
static bool is_subresource(const struct s3_request *request,
                           const struct s3_param *param)
{
    if (text_is_among(param->name, subresources)) {
        return true;
    }
    if (request->key != nullptr &&
        (is_method(request, "GET") || is_method(request, "HEAD"))) {
        return false;
    }
    return param->value[0] == '\0' &&
           !text_starts_with(param->name, "x-amz-") &&
           !text_starts_with(param->name, "response-") &&
           !text_is_among(param->name, arguments);
}

/* The names of the request's subresources, joined by '&'; "" if it has none. */
static const char *find_subresource(const struct s3_request *request)
{
    struct text names = { .arena = request->arena };

    for (size_t i = 0; i < request->n_params; i++) {
        const struct s3_param *param = &request->params[i];

        /* Some clients repeat the subresource in a presigned URL. */
        if (is_subresource(request, param) &&
            strcmp(param->name, text_get(&names)) != 0) {
            text_add(&names, names.size > 0 ? "&" : "");
            text_add(&names, param->name);
        }
    }
    return text_get(&names);
}

static enum s3_operation find_operation(const struct s3_request *request,
                                        const char *subresource)
{
    const struct route *routes = service_routes;
    size_t n = COUNT(service_routes);

    if (request->key != nullptr) {
        routes = object_routes;
        n = COUNT(object_routes);
    } else if (request->bucket_name != nullptr) {
        routes = bucket_routes;
        n = COUNT(bucket_routes);
    }
    for (size_t i = 0; i < n; i++) {
        if (is_method(request, routes[i].method) &&
            strcmp(subresource, routes[i].subresource) == 0) {
            return routes[i].operation;
        }
    }
    return S3_OP_UNKNOWN;
}

/* Tell the operations apart that share a method and a subresource. */
static enum s3_operation refine(const struct s3_request *request,
                                enum s3_operation operation)
{
    if (operation == S3_OP_LIST_OBJECTS_V2 &&
        strcmp(s3_param(request, "list-type"), "2") != 0) {
        return S3_OP_LIST_OBJECTS;
    }
    if (s3_header(request, "x-amz-copy-source") == nullptr) {
        return operation;
    }
    if (operation == S3_OP_PUT_OBJECT) {
        return S3_OP_COPY_OBJECT;
    }
    return operation == S3_OP_UPLOAD_PART ? S3_OP_UPLOAD_PART_COPY : operation;
}

/* A request that names a part or a version must not change the whole. */
static enum s3_error refuse_stray_arguments(struct s3_request *request)
{
    enum s3_operation operation = request->operation;
    bool takes_neither = operation == S3_OP_PUT_OBJECT ||
                         operation == S3_OP_COPY_OBJECT ||
                         operation == S3_OP_DELETE_BUCKET;

    if ((takes_neither || operation == S3_OP_DELETE_OBJECT) &&
        s3_param(request, "partNumber") != nullptr) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The parameter partNumber requires uploadId.");
    }
    if (takes_neither && s3_param(request, "versionId") != nullptr) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "%s does not accept the parameter versionId.",
                       s3_operation_name(operation));
    }
    return S3_OK;
}

static enum s3_error refuse_flaw(struct s3_request *request)
{
    switch (request->http->flaw) {
    case HTTP_FLAW_TOO_LARGE:
        return s3_fail(request, S3_REQUEST_HEADER_SECTION_TOO_LARGE,
                       "A request may have %u headers, and %u bytes of URI and "
                       "headers.",
                       HTTP_HEADERS_MAX, HTTP_HEAD_SIZE_MAX);
    case HTTP_FLAW_TARGET:
        return s3_fail(request, S3_INVALID_URI, "The URI contains a NUL byte.");
    case HTTP_FLAW_HEADER:
        return s3_fail(request, S3_BAD_REQUEST,
                       "A header is malformed or folded, or Host is repeated.");
    case HTTP_FLAW_FRAMING:
        return s3_fail(request, S3_BAD_REQUEST,
                       "A body needs either one Content-Length or "
                       "Transfer-Encoding: chunked.");
    default:
        return S3_OK;
    }
}

enum s3_error s3_route(struct s3_request *request, const char *domain)
{
    enum s3_error error = refuse_flaw(request);
    const char *subresource;

    if (error == S3_OK) {
        error = address_parse(request, domain);
    }
    if (error != S3_OK) {
        return error;
    }
    if (is_method(request, "OPTIONS") &&
        (request->bucket_name != nullptr || request->default_cors != nullptr)) {
        request->operation = S3_OP_PREFLIGHT;
        return S3_OK;
    }
    if (request->bucket_name == nullptr &&
        (is_method(request, "POST") ||
         (is_method(request, "GET") &&
          s3_param(request, "Action") != nullptr))) {
        request->operation = S3_OP_ASSUME_ROLE;
        return S3_OK;
    }
    subresource = find_subresource(request);
    request->operation = refine(request, find_operation(request, subresource));
    if (request->operation == S3_OP_UNKNOWN) {
        return s3_fail(request, S3_NOT_IMPLEMENTED,
                       "%s%s%s is not implemented for this resource.",
                       request->http->method,
                       subresource[0] != '\0' ? " ?" : "", subresource);
    }
    return refuse_stray_arguments(request);
}

static enum s3_error refuse_unsupported(struct s3_request *request,
                                        const struct http_header *headers,
                                        size_t n_headers)
{
    for (size_t i = 0; i < n_headers; i++) {
        const struct http_header *header = &headers[i];

        for (size_t j = 0; j < COUNT(unsupported_headers); j++) {
            if (text_starts_with(header->name, unsupported_headers[j].prefix)) {
                return s3_fail(request, S3_NOT_IMPLEMENTED,
                               "%s is not implemented (%s).",
                               unsupported_headers[j].feature, header->name);
            }
        }
    }
    return S3_OK;
}

static bool begins_object(enum s3_operation operation)
{
    return operation == S3_OP_PUT_OBJECT || operation == S3_OP_POST_OBJECT ||
           operation == S3_OP_COPY_OBJECT ||
           operation == S3_OP_CREATE_MULTIPART_UPLOAD;
}

/* Refuse a request for encryption that no handler would honour. */
static enum s3_error check_encryption(struct s3_request *request)
{
    const char *cipher = s3_header(request, SSE);
    bool is_sse_c = s3_header(request, SSE "-customer-algorithm") != nullptr;

    if (is_sse_c ? cipher != nullptr
                 : s3_header(request, SSE "-customer-key") != nullptr) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The headers for encryption are incomplete or "
                       "contradict each other.");
    }
    if (request->operation == S3_OP_POST_OBJECT &&
        http_header(request->http, SSE) != nullptr) {
        return s3_fail(request, S3_NOT_IMPLEMENTED,
                       "A form must have " SSE " as a field, not as a header.");
    }
    if (cipher != nullptr && text_starts_with(cipher, "aws:kms")) {
        return s3_fail(request, S3_NOT_IMPLEMENTED,
                       "KMS is not implemented. Use AES256.");
    }
    if (cipher != nullptr && !begins_object(request->operation)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       SSE " does not apply to this operation.");
    }
    return S3_OK;
}

enum s3_error s3_refuse_unsupported(struct s3_request *request)
{
    const struct http_request *http = request->http;
    enum s3_error error = check_encryption(request);

    if (error == S3_OK) {
        error =
            refuse_unsupported(request, request->headers, request->n_headers);
    }

    /* The fields of a form have replaced the HTTP headers. */
    if (error == S3_OK && request->operation == S3_OP_POST_OBJECT) {
        error = refuse_unsupported(request, http->headers, http->n_headers);
    }
    return error;
}
