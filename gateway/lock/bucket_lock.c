#include "gateway/lock/bucket_lock.h"

#include <string.h>
#include <strings.h>

#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/lock/handlers.h"
#include "gateway/protocol/encoding.h"
#include "gateway/protocol/reply.h"
#include "gateway/store/retention.h"
#include "gateway/store/retention_names.h"

enum s3_error bucket_lock_parse_new(struct s3_request *request,
                                    Gabion__S3__Bucket *settings)
{
    static const char header[] = "x-amz-bucket-object-lock-enabled";
    const char *value = s3_header(request, header);

    if (value == nullptr || strcasecmp(value, "false") == 0) {
        return S3_OK;
    }
    if (strcasecmp(value, "true") != 0) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "%s must be true or false, not '%s'.", header, value);
    }
    settings->versioning = GABION__S3__BUCKET__VERSIONING__ENABLED;
    settings->object_lock =
        ARENA_NEW(request->arena, Gabion__S3__ObjectLock, 1);
    gabion__s3__object_lock__init(settings->object_lock);
    return S3_OK;
}

enum s3_error handle_get_object_lock_configuration(struct s3_request *request)
{
    const Gabion__S3__ObjectLock *lock = request->bucket->settings->object_lock;
    struct xml_writer xml;

    if (lock == nullptr) {
        return S3_OBJECT_LOCK_CONFIGURATION_NOT_FOUND;
    }
    xml_begin(&xml, request->arena, "ObjectLockConfiguration");
    xml_add(&xml, "ObjectLockEnabled", "Enabled");
    if (lock->mode != FS_RETENTION_NONE) {
        xml_open(&xml, "Rule");
        xml_open(&xml, "DefaultRetention");
        xml_add(&xml, "Mode", retention_mode_name(lock->mode));
        if (lock->days != 0) {
            xml_add_number(&xml, "Days", lock->days);
        } else {
            xml_add_number(&xml, "Years", lock->years);
        }
    }
    return s3_reply_xml(request, &xml);
}

static enum s3_error parse_period(struct s3_request *request,
                                  const char *text,
                                  uint32_t max,
                                  uint32_t *ret_number)
{
    uint64_t number;

    if (!decimal_parse(text, max, &number) || number == 0) {
        return s3_fail(request, S3_INVALID_RETENTION_PERIOD,
                       "The period must be from 1 to %u, not '%s'.", max, text);
    }
    *ret_number = (uint32_t)number;
    return S3_OK;
}

static enum s3_error parse_configuration(struct s3_request *request,
                                         const struct xml_node *root,
                                         Gabion__S3__ObjectLock *lock)
{
    const char *status = xml_child_text(root, "ObjectLockEnabled");
    const struct xml_node *rule = xml_child(root, "Rule");
    const struct xml_node *retention = xml_child(rule, "DefaultRetention");
    const char *days = xml_child_text(retention, "Days");
    const char *years = xml_child_text(retention, "Years");

    if (status == nullptr || strcmp(status, "Enabled") != 0) {
        return s3_fail(request, S3_MALFORMED_XML,
                       "ObjectLockEnabled must be Enabled.");
    }
    if (rule == nullptr) {
        return S3_OK;
    }
    lock->mode = retention_parse_mode(xml_child_text(retention, "Mode"));
    if (lock->mode == FS_RETENTION_NONE ||
        (days == nullptr) == (years == nullptr)) {
        return s3_fail(request, S3_MALFORMED_XML,
                       "A DefaultRetention needs the Mode GOVERNANCE or "
                       "COMPLIANCE, and either Days or Years.");
    }
    return days != nullptr
               ? parse_period(request, days, BUCKET_LOCK_DAYS_MAX, &lock->days)
               : parse_period(request, years, BUCKET_LOCK_YEARS_MAX,
                              &lock->years);
}

struct configuration {
    Gabion__S3__ObjectLock lock;
    bucket_edit_cb *mark;
};

static enum s3_error set_configuration(struct s3_request *request,
                                       struct bucket *bucket,
                                       void *context)
{
    struct configuration *wanted = context;
    bool had_default = retention_has_default(bucket->settings);

    if (bucket->settings->versioning !=
        GABION__S3__BUCKET__VERSIONING__ENABLED) {
        return s3_fail(request, S3_INVALID_BUCKET_STATE,
                       "Enable versioning before object lock.");
    }
    bucket->settings->object_lock = &wanted->lock;
    return had_default ? S3_OK : wanted->mark(request, bucket, nullptr);
}

enum s3_error put_object_lock_configuration(struct s3_request *request,
                                            bucket_edit_cb *mark)
{
    struct configuration wanted = { GABION__S3__OBJECT_LOCK__INIT, mark };
    const struct xml_node *root;
    enum s3_error error =
        payload_read_xml(request, "ObjectLockConfiguration", &root);

    if (error == S3_OK) {
        error = parse_configuration(request, root, &wanted.lock);
    }
    if (error == S3_OK) {
        error = access_update_bucket(request, set_configuration, &wanted);
    }
    return error == S3_OK ? s3_reply_empty(request, 200) : error;
}
