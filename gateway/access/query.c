#include "gateway/access/query.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "gateway/access/action.h"
#include "gateway/auth/users.h"
#include "gateway/http/text.h"
#include "gateway/protocol/address.h"
#include "gateway/protocol/date.h"
#include "gateway/store/retention_names.h"

/* Where the value of a condition key comes from. */
enum source {
    FROM_USER,
    FROM_USER_ARN,
    FROM_USER_TYPE,
    FROM_ADDRESS,
    FROM_TRANSPORT,
    FROM_TIME,
    FROM_AUTH_TYPE,
    FROM_TLS_VERSION,
    FROM_SIGNATURE_VERSION,
    FROM_SIGNATURE_AGE,
    FROM_CREATION,
    FROM_IF_MATCH,
    FROM_IF_NONE_MATCH,
    FROM_PREFIX,
    FROM_VERSION,
    FROM_COPY_SOURCE,
    FROM_PARAMETER,
    FROM_HTTP_HEADER, /* never a field of a form */
    FROM_HEADER,
    FROM_OBJECT_HEADER, /* describes a new object */
    FROM_TAG,
    FROM_NEW_TAG,
    FROM_NEW_TAG_KEYS,
    FROM_LOCK,
};

/* A name that ends in a slash is followed by the key of a tag. The name of a
 * header or parameter is what follows the colon, unless `field` is set. */
struct condition_key {
    const char *name;
    enum source source;
    const char *field;
};

static const struct condition_key condition_keys[] = {
    { "aws:username", FROM_USER, nullptr },
    { "aws:userid", FROM_USER, nullptr },
    { "aws:PrincipalAccount", FROM_USER, nullptr },
    { "aws:PrincipalArn", FROM_USER_ARN, nullptr },
    { "aws:PrincipalType", FROM_USER_TYPE, nullptr },
    { "aws:SourceIp", FROM_ADDRESS, nullptr },
    { "aws:SecureTransport", FROM_TRANSPORT, nullptr },
    { "aws:CurrentTime", FROM_TIME, nullptr },
    { "aws:EpochTime", FROM_TIME, nullptr },
    { "aws:Referer", FROM_HTTP_HEADER, "referer" },
    { "aws:UserAgent", FROM_HTTP_HEADER, "user-agent" },
    { "s3:authType", FROM_AUTH_TYPE, nullptr },
    { "s3:TlsVersion", FROM_TLS_VERSION, nullptr },
    { "s3:signatureversion", FROM_SIGNATURE_VERSION, nullptr },
    { "s3:signatureAge", FROM_SIGNATURE_AGE, nullptr },
    { "s3:ObjectCreationOperation", FROM_CREATION, nullptr },
    { "s3:prefix", FROM_PREFIX, nullptr },
    { "s3:delimiter", FROM_PARAMETER, nullptr },
    { "s3:max-keys", FROM_PARAMETER, nullptr },
    { "s3:VersionId", FROM_VERSION, nullptr },
    { "s3:if-match", FROM_IF_MATCH, nullptr },
    { "s3:if-none-match", FROM_IF_NONE_MATCH, nullptr },
    { "s3:x-amz-content-sha256", FROM_HEADER, nullptr },
    { "s3:x-amz-copy-source", FROM_COPY_SOURCE, nullptr },
    { "s3:x-amz-metadata-directive", FROM_HEADER, nullptr },
    { "s3:x-amz-acl", FROM_OBJECT_HEADER, nullptr },
    { "s3:x-amz-grant-read", FROM_OBJECT_HEADER, nullptr },
    { "s3:x-amz-grant-write", FROM_OBJECT_HEADER, nullptr },
    { "s3:x-amz-grant-read-acp", FROM_OBJECT_HEADER, nullptr },
    { "s3:x-amz-grant-write-acp", FROM_OBJECT_HEADER, nullptr },
    { "s3:x-amz-grant-full-control", FROM_OBJECT_HEADER, nullptr },
    { "s3:x-amz-server-side-encryption", FROM_OBJECT_HEADER, nullptr },
    { "s3:x-amz-storage-class", FROM_OBJECT_HEADER, nullptr },
    { "s3:object-lock-mode", FROM_LOCK, "mode" },
    { "s3:object-lock-legal-hold", FROM_LOCK, "hold" },
    { "s3:object-lock-retain-until-date", FROM_LOCK, "date" },
    { "s3:object-lock-remaining-retention-days", FROM_LOCK, "days" },
    { "s3:ExistingObjectTag/", FROM_TAG, nullptr },
    { "s3:RequestObjectTag/", FROM_NEW_TAG, nullptr },
    { "s3:RequestObjectTagKeys", FROM_NEW_TAG_KEYS, nullptr },
    { nullptr, FROM_USER, nullptr },
};

static const struct condition_key *find_key(const char *name)
{
    for (const struct condition_key *key = condition_keys; key->name != nullptr;
         key++) {
        size_t size = strlen(key->name);
        bool has_tag = key->name[size - 1] == '/';

        if (strncasecmp(name, key->name, size) == 0 &&
            has_tag == (name[size] != '\0')) {
            return key;
        }
    }
    return nullptr;
}

bool query_key_is_known(const char *name)
{
    return find_key(name) != nullptr;
}

bool query_key_names_user(const char *name)
{
    const struct condition_key *key = find_key(name);

    return key != nullptr &&
           (key->source == FROM_USER || key->source == FROM_USER_ARN);
}

struct query_domain query_key_domain(const char *name)
{
    static const char *const booleans[] = { "true", "false", nullptr };
    static const char *const user_types[] = { "User", "AssumedRole",
                                              "Anonymous", nullptr };
    static const char *const auth_types[] = { "REST-HEADER",
                                              "REST-QUERY-STRING", "POST",
                                              nullptr };
    static const char *const signatures[] = { "AWS", "AWS4-HMAC-SHA256",
                                              nullptr };
    static const char *const modes[] = { "GOVERNANCE", "COMPLIANCE", nullptr };
    static const char *const holds[] = { "ON", "OFF", nullptr };
    const struct condition_key *key = find_key(name);

    assert(key != nullptr);
    switch (key->source) {
    case FROM_USER:
        return (struct query_domain){
            .alphabet = "abcdefghijklmnopqrstuvwxyz0123456789-_.",
            .is_user_name = true
        };
    case FROM_USER_ARN:
        return (struct query_domain){ .is_user_arn = true };
    case FROM_USER_TYPE:
        return (struct query_domain){ .words = user_types };
    case FROM_ADDRESS:
        return (struct query_domain){ .alphabet = "0123456789abcdef.:",
                                      .is_address = true };
    case FROM_TRANSPORT:
    case FROM_CREATION:
        return (struct query_domain){ .words = booleans };
    case FROM_TIME:
    case FROM_SIGNATURE_AGE:
    case FROM_TLS_VERSION:
        return (struct query_domain){ .alphabet = "0123456789." };
    case FROM_AUTH_TYPE:
        return (struct query_domain){ .words = auth_types };
    case FROM_SIGNATURE_VERSION:
        return (struct query_domain){ .words = signatures };
    case FROM_LOCK:
        if (strcmp(key->field, "mode") == 0) {
            return (struct query_domain){ .words = modes };
        }
        return strcmp(key->field, "hold") == 0
                   ? (struct query_domain){ .words = holds }
                   : (struct query_domain){ .alphabet = "0123456789-" };
    default:
        return (struct query_domain){ 0 };
    }
}

static bool is_temporary(const struct s3_request *request)
{
    return request->user != nullptr && request->user->session_name != nullptr;
}

static const char *auth_type(const struct s3_request *request)
{
    if (request->user == nullptr) {
        return nullptr;
    }
    if (request->operation == S3_OP_POST_OBJECT) {
        return "POST";
    }
    return http_header(request->http, "authorization") != nullptr
               ? "REST-HEADER"
               : "REST-QUERY-STRING";
}

/* In milliseconds. A signature without a time counts as made in 1970. */
static const char *signature_age(struct arena *arena,
                                 const struct s3_request *request)
{
    int64_t age_ms = request->time_ns / 1000000 - request->signed_at_s * 1000;

    return request->user != nullptr
               ? arena_printf(arena, "%" PRId64, MAX(age_ms, 0))
               : nullptr;
}

static bool creates_object(enum s3_operation operation)
{
    return operation == S3_OP_PUT_OBJECT || operation == S3_OP_POST_OBJECT ||
           operation == S3_OP_COPY_OBJECT ||
           operation == S3_OP_COMPLETE_MULTIPART_UPLOAD;
}

static bool prepares_object(enum s3_operation operation)
{
    return operation == S3_OP_CREATE_MULTIPART_UPLOAD ||
           operation == S3_OP_UPLOAD_PART ||
           operation == S3_OP_UPLOAD_PART_COPY;
}

static bool reads_object(enum s3_operation operation)
{
    return operation == S3_OP_GET_OBJECT || operation == S3_OP_HEAD_OBJECT;
}

bool query_key_applies(const char *name,
                       enum s3_operation operation,
                       bool has_version)
{
    const struct condition_key *key = find_key(name);
    const struct action *action = action_of(operation, false);
    bool is_bypass = operation == S3_OP_BYPASS_GOVERNANCE_RETENTION;
    bool is_put, is_get;

    assert(key != nullptr && action != nullptr);
    /* An upload is also checked with the actions for its ACL, tags and lock. */
    is_put = text_starts_with(action->name, "s3:PutObject");
    is_get = text_starts_with(action->name, "s3:GetObject");
    switch (key->source) {
    case FROM_PREFIX:
    case FROM_PARAMETER:
        return action->scope == ACTION_ON_LISTING;
    case FROM_VERSION:
        return has_version && (action_of(operation, true) != action ||
                               operation == S3_OP_RESTORE_OBJECT || is_bypass);
    case FROM_TAG:
        return action->scope == ACTION_ON_OBJECT ||
               operation == S3_OP_PUT_OBJECT_RETENTION ||
               operation == S3_OP_PUT_OBJECT_LEGAL_HOLD || is_bypass;
    case FROM_CREATION:
        return creates_object(operation) || prepares_object(operation);
    case FROM_NEW_TAG:
    case FROM_NEW_TAG_KEYS:
    case FROM_LOCK:
        return is_put || is_bypass;
    case FROM_OBJECT_HEADER:
        return is_put || operation == S3_OP_CREATE_BUCKET ||
               operation == S3_OP_PUT_BUCKET_ACL;
    case FROM_IF_MATCH:
        return is_put || is_get || is_bypass ||
               operation == S3_OP_DELETE_OBJECT;
    case FROM_IF_NONE_MATCH:
    case FROM_COPY_SOURCE:
        return is_put || is_get;
    default:
        return true;
    }
}

static const char *object_creation(enum s3_operation operation)
{
    if (creates_object(operation)) {
        return "true";
    }
    return prepares_object(operation) ? "false" : nullptr;
}

/* Policies demand If-None-Match so that no object is replaced. Only "*" ensures
 * that, and only in an operation that honours the header. */
static const char *if_none_match(const struct s3_request *request)
{
    const char *value = s3_header(request, "if-none-match");

    if (value != nullptr && creates_object(request->operation)) {
        return strcmp(value, "*") == 0 ? value : nullptr;
    }
    return reads_object(request->operation) ? value : nullptr;
}

/* Policies demand If-Match so that a writer names the object that it replaces,
 * which "*" does not. */
static const char *if_match(const struct s3_request *request)
{
    const char *value = s3_header(request, "if-match");

    if (value != nullptr && creates_object(request->operation)) {
        return strchr(value, '*') == nullptr ? value : nullptr;
    }
    return reads_object(request->operation) ||
                   request->operation == S3_OP_DELETE_OBJECT
               ? value
               : nullptr;
}

/* As "BUCKET/KEY", so that no other spelling evades a condition. */
static const char *copy_source(struct arena *arena,
                               const struct s3_request *request)
{
    const char *header = s3_header(request, "x-amz-copy-source");
    struct source_address source;

    if (request->operation != S3_OP_COPY_OBJECT &&
        request->operation != S3_OP_UPLOAD_PART_COPY) {
        return nullptr; /* the header is ignored */
    }
    if (header == nullptr || !address_parse_source(arena, header, &source)) {
        return header;
    }
    return arena_printf(arena, "%s/%s", source.bucket_name, source.key);
}

static const char *tag_value(const Gabion__S3__Object *object, const char *key)
{
    for (size_t i = 0; object != nullptr && i < object->n_tags; i++) {
        if (strcmp(object->tags[i]->name, key) == 0) {
            return object->tags[i]->value;
        }
    }
    return nullptr;
}

/* A property of the lock that the request sets, or NULL. */
static const char *lock_value(const struct s3_request *request,
                              const char *field)
{
    const struct fs_retention *lock = request->lock;
    int64_t number;

    if (lock == nullptr) {
        return nullptr;
    }
    if (strcmp(field, "hold") == 0) {
        return retention_hold_name(lock->hold);
    }
    if (lock->mode == FS_RETENTION_NONE || strcmp(field, "mode") == 0) {
        return retention_mode_name(lock->mode);
    }
    number = lock->until_ms / MS_PER_S;
    if (strcmp(field, "days") == 0) {
        number =
            (number - request->time_ns / NS_PER_S + S_PER_DAY - 1) / S_PER_DAY;
    }
    return arena_printf(request->arena, "%" PRId64, number);
}

/* The value of a key that has at most one, or NULL. */
static const char *single_value(struct arena *arena,
                                const struct query *query,
                                const struct condition_key *key,
                                const char *name)
{
    const struct s3_request *request = query->request;
    const char *field = key->field != nullptr
                            ? key->field
                            : key->name + strcspn(key->name, ":") + 1;

    switch (key->source) {
    case FROM_USER:
    case FROM_USER_ARN:
        return request->user != nullptr ? request->user->name : nullptr;
    case FROM_USER_TYPE:
        if (is_temporary(request)) {
            return "AssumedRole";
        }
        return request->user != nullptr ? "User" : "Anonymous";
    case FROM_ADDRESS:
        return request->client_address;
    case FROM_TRANSPORT:
        return request->is_secure ? "true" : "false";
    case FROM_TIME:
        return arena_printf(arena, "%" PRId64, request->time_ns / NS_PER_S);
    case FROM_AUTH_TYPE:
        return auth_type(request);
    case FROM_TLS_VERSION:
        return request->http->tls_version;
    case FROM_SIGNATURE_VERSION:
        return request->signature_version;
    case FROM_SIGNATURE_AGE:
        return signature_age(arena, request);
    case FROM_CREATION:
        return object_creation(query->operation);
    case FROM_IF_MATCH:
        return if_match(request);
    case FROM_IF_NONE_MATCH:
        return if_none_match(request);
    case FROM_PREFIX:
        return query->prefix;
    case FROM_VERSION:
        return query->version_id;
    case FROM_COPY_SOURCE:
        return copy_source(arena, request);
    case FROM_PARAMETER:
        return s3_param(request, field);
    case FROM_HTTP_HEADER:
        return http_header(request->http, field);
    case FROM_HEADER:
    case FROM_OBJECT_HEADER:
        return s3_header(request, field);
    case FROM_LOCK:
        return lock_value(request, field);
    case FROM_TAG:
        return tag_value(query->object, name + strlen(key->name));
    case FROM_NEW_TAG:
        return tag_value(query->new_object, name + strlen(key->name));
    case FROM_NEW_TAG_KEYS:
        break;
    }
    return nullptr;
}

static bool is_deferred(const struct query *query, enum source source)
{
    bool continues_upload = query->operation == S3_OP_UPLOAD_PART ||
                            query->operation == S3_OP_UPLOAD_PART_COPY ||
                            query->operation == S3_OP_COMPLETE_MULTIPART_UPLOAD;

    switch (source) {
    case FROM_IF_MATCH:
    case FROM_IF_NONE_MATCH:
        return prepares_object(query->operation);
    case FROM_TAG:
        return query->is_preliminary;
    case FROM_NEW_TAG:
    case FROM_NEW_TAG_KEYS:
    case FROM_LOCK:
        return query->is_preliminary || continues_upload;
    case FROM_OBJECT_HEADER:
        return continues_upload;
    default:
        return false;
    }
}

struct query_values query_get(struct arena *arena,
                              const struct query *query,
                              const char *name)
{
    const struct condition_key *key = find_key(name);
    struct query_values values = { 0 };

    assert(key != nullptr);
    values.is_deferred = is_deferred(query, key->source);
    values.is_unknown =
        key->source == FROM_ADDRESS && query->request->is_address_unknown;
    values.is_user_arn = key->source == FROM_USER_ARN;
    values.is_path = key->source == FROM_COPY_SOURCE;
    if (key->source == FROM_USER_TYPE && is_temporary(query->request)) {
        values.parent_item = "User";
    }
    if (key->source == FROM_NEW_TAG_KEYS && query->new_object != nullptr) {
        values.n_items = query->new_object->n_tags;
        values.items = ARENA_NEW(arena, const char *, values.n_items);
        for (size_t i = 0; i < values.n_items; i++) {
            values.items[i] = query->new_object->tags[i]->name;
        }
        return values;
    }
    values.items = ARENA_NEW(arena, const char *, 1);
    values.items[0] = single_value(arena, query, key, name);
    values.n_items = values.items[0] != nullptr ? 1 : 0;
    return values;
}
