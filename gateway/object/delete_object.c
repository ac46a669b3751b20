/* DeleteObject and DeleteObjects. */
#include <string.h>
#include <strings.h>

#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/lock/lock_fields.h"
#include "gateway/object/handlers.h"
#include "gateway/protocol/address.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"
#include "gateway/protocol/reply.h"
#include "gateway/store/delete.h"

constexpr unsigned KEYS_MAX = 1000;

/* Any of the strings may be NULL. */
static enum s3_error parse_condition(struct s3_request *request,
                                     const char *etag,
                                     const char *size,
                                     const char *mtime,
                                     struct condition *ret_condition)
{
    *ret_condition = (struct condition){
        .if_match = etag,
        .has_size = size != nullptr,
        .has_mtime = mtime != nullptr,
    };
    if (size != nullptr &&
        !decimal_parse(size, INT64_MAX, &ret_condition->size)) {
        return s3_fail(request, S3_INVALID_ARGUMENT, "\"%s\" is not a size.",
                       size);
    }
    if (mtime != nullptr && !date_parse_http(mtime, &ret_condition->mtime_s) &&
        !date_parse_iso(mtime, &ret_condition->mtime_s)) {
        return s3_fail(request, S3_INVALID_ARGUMENT, "\"%s\" is not a date.",
                       mtime);
    }
    return S3_OK;
}

enum s3_error handle_delete_object(struct s3_request *request)
{
    struct deletion deletion = {
        .name = object_name_of(request),
        .owner = access_new_owner(request, request->key),
        .bypasses_governance =
            lock_fields_bypasses(request, object_name_of(request)),
    };
    enum s3_error error =
        parse_condition(request, s3_header(request, "if-match"),
                        s3_header(request, "x-amz-if-match-size"),
                        s3_header(request, "x-amz-if-match-last-modified-time"),
                        &deletion.condition);

    if (error != S3_OK) {
        return error;
    }
    deletion.condition.if_none_match = s3_header(request, "if-none-match");
    delete_objects(request, &deletion, 1);
    if (deletion.error != S3_OK) {
        return deletion.error;
    }
    if (deletion.result.version_id[0] != '\0') {
        http_set_header(request->http, "x-amz-version-id",
                        deletion.result.version_id);
    }
    if (deletion.result.is_delete_marker) {
        http_set_header(request->http, "x-amz-delete-marker", "true");
    }
    return s3_reply_empty(request, 204);
}

/* A key that the user may not delete is no error of the whole request. */
static enum s3_error parse_object(struct s3_request *request,
                                  const struct xml_node *object,
                                  struct deletion *ret_deletion)
{
    const char *version_id = xml_child_text(object, "VersionId");
    struct object_name name = {
        .bucket = request->bucket,
        .key = xml_child_text(object, "Key"),
        .version_id = version_id != nullptr && version_id[0] != '\0'
                          ? version_id
                          : nullptr,
    };

    if (name.key == nullptr || name.key[0] == '\0') {
        return S3_MALFORMED_XML;
    }
    name.key = address_trim_key(name.key);
    *ret_deletion = (struct deletion){
        .name = name,
        .owner = access_new_owner(request, name.key),
        .bypasses_governance = lock_fields_bypasses(request, name),
        .error = access_check_delete(request, name),
    };
    return parse_condition(
        request, xml_child_text(object, "ETag"), xml_child_text(object, "Size"),
        xml_child_text(object, "LastModifiedTime"), &ret_deletion->condition);
}

/* Clients match the outcomes by the keys that they have sent. */
static void write_outcome(struct xml_writer *xml,
                          const struct xml_node *object,
                          const struct deletion *deletion)
{
    xml_open(xml, deletion->error == S3_OK ? "Deleted" : "Error");
    xml_add(xml, "Key", xml_child_text(object, "Key"));
    xml_add(xml, "VersionId", deletion->name.version_id);
    if (deletion->error != S3_OK) {
        const struct s3_error_info *info = s3_error_info(deletion->error);

        xml_add(xml, "Code", info->code);
        xml_add(xml, "Message", info->message);
    } else if (deletion->result.is_delete_marker) {
        xml_add_bool(xml, "DeleteMarker", true);
        xml_add(xml, "DeleteMarkerVersionId", deletion->result.version_id);
    }
    xml_close(xml);
}

static enum s3_error reply_outcomes(struct s3_request *request,
                                    const struct xml_node *object,
                                    const struct deletion *deletions,
                                    size_t n_deletions,
                                    bool is_quiet)
{
    struct xml_writer xml;

    xml_begin(&xml, request->arena, "DeleteResult");
    for (size_t i = 0; i < n_deletions; i++, object = xml_next(object)) {
        if (!is_quiet || deletions[i].error != S3_OK) {
            write_outcome(&xml, object, &deletions[i]);
        }
    }
    return s3_reply_xml(request, &xml);
}

enum s3_error handle_delete_objects(struct s3_request *request)
{
    const struct xml_node *root;
    const struct xml_node *object;
    struct deletion *deletions;
    const char *quiet;
    size_t n_deletions;
    enum s3_error error = payload_read_xml(request, "Delete", &root);

    if (error != S3_OK) {
        return error;
    }
    n_deletions = xml_count(root, "Object");
    if (n_deletions == 0 || n_deletions > KEYS_MAX) {
        return s3_fail(request, S3_MALFORMED_XML,
                       "The request must name 1 to %u objects.", KEYS_MAX);
    }
    deletions = ARENA_NEW(request->arena, struct deletion, n_deletions);
    object = xml_child(root, "Object");
    for (size_t i = 0; i < n_deletions; i++, object = xml_next(object)) {
        error = parse_object(request, object, &deletions[i]);
        if (error != S3_OK) {
            return error;
        }
    }
    delete_objects(request, deletions, n_deletions);
    quiet = xml_child_text(root, "Quiet");
    return reply_outcomes(request, xml_child(root, "Object"), deletions,
                          n_deletions,
                          quiet != nullptr && strcasecmp(quiet, "true") == 0);
}
