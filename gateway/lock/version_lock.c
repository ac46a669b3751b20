/* The retention and the legal hold of an existing version. */
#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/lock/handlers.h"
#include "gateway/lock/lock_fields.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/reply.h"
#include "gateway/store/retention.h"
#include "gateway/store/retention_names.h"

static enum s3_error find_version(struct s3_request *request,
                                  struct object *ret_object)
{
    enum s3_error error = lock_fields_check_bucket(request);

    if (error == S3_OK) {
        error =
            access_stat_object(request, object_name_of(request), ret_object);
    }
    if (error == S3_OK) {
        http_set_header(request->http, "x-amz-version-id",
                        ret_object->version_id);
    }
    return error;
}

enum s3_error handle_get_object_retention(struct s3_request *request)
{
    struct xml_writer xml;
    struct object object;
    const struct fs_retention *lock = &object.info.retention;
    enum s3_error error = find_version(request, &object);

    if (error != S3_OK || lock->mode == FS_RETENTION_NONE) {
        return error != S3_OK ? error : S3_NO_SUCH_OBJECT_LOCK_CONFIGURATION;
    }
    xml_begin(&xml, request->arena, "Retention");
    xml_add(&xml, "Mode", retention_mode_name(lock->mode));
    xml_add(&xml, "RetainUntilDate",
            date_format_iso_ms(request->arena, lock->until_ms));
    return s3_reply_xml(request, &xml);
}

enum s3_error handle_get_object_legal_hold(struct s3_request *request)
{
    struct xml_writer xml;
    struct object object;
    enum s3_error error = find_version(request, &object);

    if (error != S3_OK || object.info.retention.hold == FS_HOLD_UNSET) {
        return error != S3_OK ? error : S3_NO_SUCH_OBJECT_LOCK_CONFIGURATION;
    }
    xml_begin(&xml, request->arena, "LegalHold");
    xml_add(&xml, "Status", retention_hold_name(object.info.retention.hold));
    return s3_reply_xml(request, &xml);
}

/* `change` is in the arena. */
static enum s3_error change_lock(struct s3_request *request,
                                 struct fs_retain *change)
{
    struct object object;
    enum s3_error error;

    request->lock = &change->retention;
    change->bypasses_governance =
        lock_fields_bypasses(request, object_name_of(request));
    error = find_version(request, &object);
    if (error == S3_OK) {
        error = retention_change(request, &object, change);
    }
    return error == S3_OK ? s3_reply_empty(request, 200) : error;
}

/* An empty element removes the retention. */
static enum s3_error parse_retention(struct s3_request *request,
                                     const struct xml_node *root,
                                     struct fs_retention *lock)
{
    const char *date = xml_child_text(root, "RetainUntilDate");

    if (root->children == nullptr) {
        return S3_OK;
    }
    lock->mode = retention_parse_mode(xml_child_text(root, "Mode"));
    if (lock->mode == FS_RETENTION_NONE || date == nullptr) {
        return s3_fail(request, S3_MALFORMED_XML,
                       "A Retention needs the Mode GOVERNANCE or COMPLIANCE, "
                       "and a RetainUntilDate.");
    }
    return lock_fields_parse_date(request, date, &lock->until_ms);
}

enum s3_error handle_put_object_retention(struct s3_request *request)
{
    struct fs_retain *change = ARENA_NEW(request->arena, struct fs_retain, 1);
    const struct xml_node *root;
    enum s3_error error = payload_read_xml(request, "Retention", &root);

    change->sets_period = true;
    if (error == S3_OK) {
        error = parse_retention(request, root, &change->retention);
    }
    return error == S3_OK ? change_lock(request, change) : error;
}

enum s3_error handle_put_object_legal_hold(struct s3_request *request)
{
    struct fs_retain *change = ARENA_NEW(request->arena, struct fs_retain, 1);
    const struct xml_node *root;
    enum s3_error error = payload_read_xml(request, "LegalHold", &root);

    if (error != S3_OK) {
        return error;
    }
    change->retention.hold =
        retention_parse_hold(xml_child_text(root, "Status"));
    if (change->retention.hold == FS_HOLD_UNSET) {
        return s3_fail(request, S3_MALFORMED_XML,
                       "The Status must be ON or OFF.");
    }
    return change_lock(request, change);
}
