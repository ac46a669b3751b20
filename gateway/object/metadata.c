#include "gateway/object/metadata.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/object/policy.h"

#include "client/annotation/record.h"
#include "gateway/access/access.h"
#include "gateway/http/text.h"
#include "gateway/lock/lock_fields.h"
#include "gateway/object/content_type.h"
#include "gateway/object/storage_class.h"
#include "gateway/object/tags.h"
#include "gateway/protocol/date.h"
#include "gateway/store/key.h"
#include "gateway/store/protection.h"

#define USER_PREFIX "x-amz-meta-"

/* Where rclone keeps the exact mtime of a file, in seconds since the epoch. */
#define MTIME_HEADER USER_PREFIX "mtime"

/* Describes the transfer of a body, and not the object. */
#define TRANSFER_CODING "aws-chunked"

static bool is_user_header(const char *name)
{
    return text_starts_with(name, USER_PREFIX);
}

bool metadata_is_standard_header(const char *name)
{
    static const char *const names[] = {
        "cache-control",
        "content-disposition",
        "content-encoding",
        "content-language",
        "content-type",
        "expires",
        nullptr,
    };

    return text_is_among(name, names);
}

static Gabion__S3__Pair *find_header(const Gabion__S3__Object *record,
                                     const char *name)
{
    for (size_t i = 0; i < record->n_headers; i++) {
        if (strcmp(record->headers[i]->name, name) == 0) {
            return record->headers[i];
        }
    }
    return nullptr;
}

/* The values of a repeated header are joined with commas. */
static void add_header(struct arena *arena,
                       Gabion__S3__Object *record,
                       const char *name,
                       const char *value)
{
    Gabion__S3__Pair *header = find_header(record, name);

    if (header != nullptr) {
        header->value = arena_printf(arena, "%s,%s", header->value, value);
    } else {
        record->headers[record->n_headers++] =
            annotation_new_pair(arena, name, value);
    }
}

static const char *without_transfer_coding(struct arena *arena,
                                           const char *codings)
{
    struct text kept = { .arena = arena };

    if (strcasestr(codings, TRANSFER_CODING) == nullptr) {
        return codings;
    }
    while (*codings != '\0') {
        size_t length = strcspn(codings, ", \t");

        if (length > 0 &&
            (length != strlen(TRANSFER_CODING) ||
             strncasecmp(codings, TRANSFER_CODING, length) != 0)) {
            text_add(&kept, kept.size > 0 ? ", " : "");
            text_add_bytes(&kept, codings, length);
        }
        codings += length + strspn(codings + length, ", \t");
    }
    return text_get(&kept);
}

/* A name from a form or a query may be any text. */
static enum s3_error check_headers(struct s3_request *request)
{
    size_t user_size = 0;
    size_t size = 0;

    for (size_t i = 0; i < request->n_headers; i++) {
        const char *name = request->headers[i].name;
        size_t header_size = strlen(name) + strlen(request->headers[i].value);

        if (is_user_header(name)) {
            if (!http_is_header_name(name)) {
                return s3_fail(request, S3_INVALID_ARGUMENT,
                               "\"%s\" cannot be the name of a header.", name);
            }
            user_size += header_size - strlen(USER_PREFIX);
            size += header_size;
        } else if (metadata_is_standard_header(name)) {
            size += header_size;
        }
    }
    return user_size > METADATA_USER_SIZE_MAX || size > METADATA_SIZE_MAX
               ? S3_METADATA_TOO_LARGE
               : S3_OK;
}

enum s3_error metadata_parse_headers(struct s3_request *request,
                                     Gabion__S3__Object *record)
{
    struct arena *arena = request->arena;
    enum s3_error error = check_headers(request);

    if (error != S3_OK) {
        return error;
    }
    record->headers =
        ARENA_NEW(arena, Gabion__S3__Pair *, request->n_headers + 1);
    record->n_headers = 0;
    for (size_t i = 0; i < request->n_headers; i++) {
        const char *name = request->headers[i].name;
        const char *value = request->headers[i].value;

        if (strcmp(name, "content-encoding") == 0) {
            value = without_transfer_coding(arena, value);
        }
        if (is_user_header(name) ||
            (metadata_is_standard_header(name) && value[0] != '\0')) {
            add_header(arena, record, name, value);
        }
    }
    if (find_header(record, "content-type") == nullptr) {
        add_header(arena, record, "content-type", CONTENT_TYPE_DEFAULT);
    }
    return S3_OK;
}

/* Every upload has a Content-Type. A CopyObject is an upload, although it has
 * no MD5 if its source has none. */
static bool is_written_by_mount(const struct object *object)
{
    const struct fs_info *info = &object->info;
    const struct record_bytes file = { info->ino, info->content_version };

    return S_ISREG(info->mode) && object->content->md5.len == 0 &&
           (!object->claim.is_intact || object->record->n_headers == 0 ||
            record_origin(object->record, file).content_version !=
                FS_CONTENT_PUBLISHED);
}

static const char *format_mtime(struct arena *arena, int64_t mtime_ns)
{
    return arena_printf(arena, "%s%lld.%09lld", mtime_ns < 0 ? "-" : "",
                        llabs(mtime_ns / NS_PER_S), llabs(mtime_ns % NS_PER_S));
}

void metadata_copy_headers(struct arena *arena,
                           const struct object *source,
                           const char *source_key,
                           Gabion__S3__Object *record)
{
    record->n_headers = source->record->n_headers;
    record->headers =
        ARENA_NEW(arena, Gabion__S3__Pair *, record->n_headers + 2);
    for (size_t i = 0; i < record->n_headers; i++) {
        record->headers[i] = source->record->headers[i];
    }
    if (find_header(record, "content-type") == nullptr) {
        add_header(arena, record, "content-type",
                   content_type_of_key(source_key));
    }
    /* Without an MD5, only this shows a client that the file is unchanged. */
    if (is_written_by_mount(source) &&
        find_header(record, MTIME_HEADER) == nullptr) {
        add_header(arena, record, MTIME_HEADER,
                   format_mtime(arena, source->mtime_ns));
    }
}

static enum s3_error parse_encryption(struct s3_request *request,
                                      struct put *put)
{
    const char *cipher = s3_header(request, METADATA_CIPHER_HEADER);

    if (cipher != nullptr && strcmp(cipher, METADATA_CIPHER) != 0) {
        return s3_fail(
            request, S3_INVALID_ARGUMENT,
            "The encryption must be " METADATA_CIPHER ", not \"%s\".", cipher);
    }
    put->encrypts = cipher != nullptr || request->bucket->settings->encrypts;
    return put->encrypts ? protection_admit_encryption(request) : S3_OK;
}

enum s3_error metadata_new_put(struct s3_request *request, struct put *ret_put)
{
    const char *storage_class = s3_header(request, "x-amz-storage-class");
    enum s3_error error;

    *ret_put = (struct put){
        .key = request->key,
        .condition = metadata_parse_condition(request),
        .record = annotation_new_object(request->arena),
    };
    error = key_check(request, request->key);
    if (error == S3_OK && storage_class != nullptr) {
        error = storage_class_parse(request, storage_class, request->key,
                                    &ret_put->record->storage_class);
    }
    if (error == S3_OK) {
        error = lock_fields_parse_put(request, ret_put);
    }
    return error != S3_OK ? error : parse_encryption(request, ret_put);
}

struct condition metadata_parse_condition(const struct s3_request *request)
{
    return (struct condition){
        .if_match = s3_header(request, "if-match"),
        .if_none_match = s3_header(request, "if-none-match"),
    };
}

enum s3_error metadata_parse(struct s3_request *request, struct put *ret_put)
{
    enum s3_error error = metadata_new_put(request, ret_put);
    struct tags tags;

    if (error == S3_OK) {
        error = metadata_parse_headers(request, ret_put->record);
    }
    if (error == S3_OK) {
        error = tags_parse_header(request, &tags);
    }
    if (error != S3_OK) {
        return error;
    }
    ret_put->record->tags = tags.pairs;
    ret_put->record->n_tags = tags.n_pairs;
    return access_new_object(request, ret_put);
}

void metadata_reply_headers(struct s3_request *request,
                            const struct object *object)
{
    Gabion__S3__Object shown = GABION__S3__OBJECT__INIT;

    metadata_copy_headers(request->arena, object, request->key, &shown);
    for (size_t i = 0; i < shown.n_headers; i++) {
        http_set_header(request->http, shown.headers[i]->name,
                        shown.headers[i]->value);
    }
}

void metadata_reply_cache_headers(struct s3_request *request,
                                  const struct object *object)
{
    static const char *const names[] = { "cache-control", "expires" };

    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
        const Gabion__S3__Pair *header = find_header(object->record, names[i]);

        if (header != nullptr) {
            http_set_header(request->http, header->name, header->value);
        }
    }
}

void metadata_reply_version(struct s3_request *request,
                            const struct object *object)
{
    if (bucket_has_versions(request->bucket)) {
        http_set_header(request->http, "x-amz-version-id", object->version_id);
    }
}

void metadata_reply_new_version(struct s3_request *request,
                                const struct object *object)
{
    metadata_reply_encryption(request, object->info.policy);
    if (object->version != 0) {
        http_set_header(request->http, "x-amz-version-id", object->version_id);
    }
}

void metadata_reply_encryption(struct s3_request *request, uint32_t policy)
{
    if (policy_is_encrypted(policy)) {
        http_set_header(request->http, METADATA_CIPHER_HEADER, METADATA_CIPHER);
    }
}

uint64_t metadata_announce_version(struct s3_request *request)
{
    char version_id[OBJECT_VERSION_ID_SIZE];
    uint64_t version;

    if (request->bucket->settings->versioning !=
            GABION__S3__BUCKET__VERSIONING__ENABLED ||
        key_is_folder(request->key)) {
        return 0;
    }
    version = object_new_version(0);
    object_format_version(version, version_id);
    http_set_header(request->http, "x-amz-version-id", version_id);
    return version;
}

void metadata_withdraw_version(struct s3_request *request)
{
    http_remove_header(request->http, "x-amz-version-id");
}

enum s3_error metadata_reply_missing(struct s3_request *request,
                                     const struct object *object,
                                     enum s3_error error)
{
    if (error != S3_NO_SUCH_KEY && error != S3_METHOD_NOT_ALLOWED) {
        return error;
    }
    http_set_header(request->http, "x-amz-delete-marker",
                    object->is_delete_marker ? "true" : "false");
    if (object->is_delete_marker) {
        http_set_header(request->http, "x-amz-version-id", object->version_id);
    }
    if (error == S3_METHOD_NOT_ALLOWED) {
        http_set_header(request->http, "Allow", "DELETE");
        http_set_header(request->http, "Last-Modified",
                        date_format_http(request->arena, object->mtime_ns));
    }
    return error;
}

void metadata_reply_checksum(struct s3_request *request,
                             const struct s3_checksum *checksum)
{
    char text[S3_CHECKSUM_TEXT_SIZE];

    if (checksum->algorithm != S3_CHECKSUM_NONE) {
        s3_checksum_format(checksum, text);
        http_set_header(request->http, s3_checksum_header(checksum->algorithm),
                        text);
    }
}

void metadata_write_checksum(struct xml_writer *xml,
                             const struct s3_checksum *checksum)
{
    char text[S3_CHECKSUM_TEXT_SIZE];

    if (checksum->algorithm != S3_CHECKSUM_NONE) {
        s3_checksum_format(checksum, text);
        xml_add(xml, s3_checksum_element(checksum->algorithm), text);
    }
}

const char *metadata_checksum_type(const struct s3_checksum *checksum)
{
    if (checksum->algorithm == S3_CHECKSUM_NONE) {
        return nullptr;
    }
    return s3_checksum_type_name(checksum->n_parts > 0
                                     ? S3_CHECKSUM_COMPOSITE
                                     : S3_CHECKSUM_FULL_OBJECT);
}

void metadata_reply_checksum_type(struct s3_request *request,
                                  const struct object *object)
{
    const char *type = metadata_checksum_type(&object->checksum);

    if (type != nullptr) {
        http_set_header(request->http, "x-amz-checksum-type", type);
    }
}
