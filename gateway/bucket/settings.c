/* The tags of a bucket, and the state of its versioning. */
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/bucket/handlers.h"
#include "gateway/object/tags.h"
#include "gateway/protocol/reply.h"

static enum s3_error set_tags(struct s3_request *,
                              struct bucket *bucket,
                              void *context)
{
    const struct tags *tags = context;

    bucket->settings->tags = tags->pairs;
    bucket->settings->n_tags = tags->n_pairs;
    return S3_OK;
}

enum s3_error handle_get_bucket_tagging(struct s3_request *request)
{
    const Gabion__S3__Bucket *settings = request->bucket->settings;
    struct tags tags = { settings->tags, settings->n_tags };

    return tags.n_pairs > 0 ? tags_reply(request, tags) : S3_NO_SUCH_TAG_SET;
}

enum s3_error handle_put_bucket_tagging(struct s3_request *request)
{
    const struct xml_node *root;
    struct tags tags;
    enum s3_error error = payload_read_xml(request, "Tagging", &root);

    if (error == S3_OK) {
        error = tags_parse_xml(request, root, TAGS_PER_BUCKET_MAX, &tags);
    }
    if (error == S3_OK) {
        error = access_update_bucket(request, set_tags, &tags);
    }
    return error == S3_OK ? s3_reply_empty(request, 204) : error;
}

enum s3_error handle_delete_bucket_tagging(struct s3_request *request)
{
    struct tags none = { 0 };
    enum s3_error error = access_update_bucket(request, set_tags, &none);

    return error == S3_OK ? s3_reply_empty(request, 204) : error;
}

enum s3_error handle_get_bucket_versioning(struct s3_request *request)
{
    Gabion__S3__Bucket__Versioning state =
        request->bucket->settings->versioning;
    struct xml_writer xml;

    xml_begin(&xml, request->arena, "VersioningConfiguration");
    if (state == GABION__S3__BUCKET__VERSIONING__ENABLED) {
        xml_add(&xml, "Status", "Enabled");
    } else if (state == GABION__S3__BUCKET__VERSIONING__SUSPENDED) {
        xml_add(&xml, "Status", "Suspended");
    }
    return s3_reply_xml(request, &xml);
}

static enum s3_error parse_versioning(struct s3_request *request,
                                      const struct xml_node *root,
                                      Gabion__S3__Bucket__Versioning *ret_state)
{
    const char *status = xml_child_text(root, "Status");
    const char *mfa_delete = xml_child_text(root, "MfaDelete");

    if (mfa_delete != nullptr && strcmp(mfa_delete, "Disabled") != 0) {
        return s3_fail(request, S3_NOT_IMPLEMENTED,
                       "MFA delete is not supported.");
    }
    if (status == nullptr) {
        return s3_fail(request, S3_ILLEGAL_VERSIONING_CONFIGURATION,
                       "The Status is missing.");
    }
    if (strcmp(status, "Enabled") == 0) {
        *ret_state = GABION__S3__BUCKET__VERSIONING__ENABLED;
    } else if (strcmp(status, "Suspended") == 0) {
        *ret_state = GABION__S3__BUCKET__VERSIONING__SUSPENDED;
    } else {
        return s3_fail(request, S3_MALFORMED_XML,
                       "The Status must be Enabled or Suspended, not '%s'.",
                       status);
    }
    return S3_OK;
}

static enum s3_error set_versioning(struct s3_request *request,
                                    struct bucket *bucket,
                                    void *context)
{
    const Gabion__S3__Bucket__Versioning *state = context;

    if (bucket->settings->object_lock != nullptr &&
        *state != GABION__S3__BUCKET__VERSIONING__ENABLED) {
        return s3_fail(request, S3_INVALID_BUCKET_STATE,
                       "A bucket with object lock cannot suspend versioning.");
    }
    bucket->settings->versioning = *state;
    return S3_OK;
}

enum s3_error handle_put_bucket_versioning(struct s3_request *request)
{
    Gabion__S3__Bucket__Versioning state;
    const struct xml_node *root;
    enum s3_error error =
        payload_read_xml(request, "VersioningConfiguration", &root);

    if (error == S3_OK) {
        error = parse_versioning(request, root, &state);
    }
    if (error == S3_OK) {
        error = access_update_bucket(request, set_versioning, &state);
    }
    return error == S3_OK ? s3_reply_empty(request, 200) : error;
}
