/* GetObjectTagging, PutObjectTagging and DeleteObjectTagging. */
#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/object/handlers.h"
#include "gateway/object/metadata.h"
#include "gateway/object/tags.h"
#include "gateway/protocol/reply.h"

enum s3_error handle_get_object_tagging(struct s3_request *request)
{
    struct object object;
    enum s3_error error =
        access_stat_object(request, object_name_of(request), &object);

    if (error != S3_OK) {
        return metadata_reply_missing(request, &object, error);
    }
    metadata_reply_version(request, &object);
    return tags_reply(
        request, (struct tags){ object.record->tags, object.record->n_tags });
}

static enum s3_error set_tags(struct s3_request *,
                              struct object *object,
                              void *context)
{
    const struct tags *tags = context;

    object->record->tags = tags->pairs;
    object->record->n_tags = tags->n_pairs;
    return S3_OK;
}

static enum s3_error replace_tags(struct s3_request *request,
                                  struct tags tags,
                                  unsigned status)
{
    struct object object;
    enum s3_error error = access_update_object(request, object_name_of(request),
                                               set_tags, &tags, &object);

    if (error != S3_OK) {
        return metadata_reply_missing(request, &object, error);
    }
    metadata_reply_version(request, &object);
    return s3_reply_empty(request, status);
}

enum s3_error handle_put_object_tagging(struct s3_request *request)
{
    const struct xml_node *tagging;
    struct tags tags;
    enum s3_error error = payload_read_xml(request, "Tagging", &tagging);

    if (error == S3_OK) {
        error = tags_parse_xml(request, tagging, TAGS_PER_OBJECT_MAX, &tags);
    }
    return error != S3_OK ? error : replace_tags(request, tags, 200);
}

enum s3_error handle_delete_object_tagging(struct s3_request *request)
{
    return replace_tags(request, (struct tags){ 0 }, 204);
}
