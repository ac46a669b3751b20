#include "gateway/lock/lock_fields.h"

#include <string.h>
#include <strings.h>

#include "gateway/access/access.h"
#include "gateway/http/text.h"
#include "gateway/protocol/date.h"
#include "gateway/store/retention_names.h"

#define HEADER_PREFIX "x-amz-object-lock-"
#define MODE_HEADER   HEADER_PREFIX "mode"
#define DATE_HEADER   HEADER_PREFIX "retain-until-date"
#define HOLD_HEADER   HEADER_PREFIX "legal-hold"

enum s3_error lock_fields_parse_date(struct s3_request *request,
                                     const char *text,
                                     int64_t *ret_until_ms)
{
    if (!date_parse_iso_ms(text, ret_until_ms)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The retain-until date '%s' is not in ISO 8601 format.",
                       text);
    }
    if (*ret_until_ms <= request->time_ns / (NS_PER_S / MS_PER_S)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The retain-until date %s is not in the future.", text);
    }
    return S3_OK;
}

enum s3_error lock_fields_check_bucket(struct s3_request *request)
{
    if (request->bucket->settings->object_lock == nullptr) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "Bucket is missing Object Lock Configuration");
    }
    return S3_OK;
}

/* A protection that the gateway does not know must not be ignored. */
static enum s3_error check_headers(struct s3_request *request)
{
    bool has_any = false;

    for (size_t i = 0; i < request->n_headers; i++) {
        const char *name = request->headers[i].name;

        if (!text_starts_with(name, HEADER_PREFIX)) {
            continue;
        }
        if (strcmp(name, MODE_HEADER) != 0 && strcmp(name, DATE_HEADER) != 0 &&
            strcmp(name, HOLD_HEADER) != 0) {
            return s3_fail(request, S3_INVALID_ARGUMENT,
                           "The header %s is not supported.", name);
        }
        has_any = true;
    }
    return has_any ? lock_fields_check_bucket(request) : S3_OK;
}

enum s3_error lock_fields_parse_put(struct s3_request *request, struct put *put)
{
    const char *mode = s3_header(request, MODE_HEADER);
    const char *date = s3_header(request, DATE_HEADER);
    const char *hold = s3_header(request, HOLD_HEADER);
    struct fs_retention *lock =
        ARENA_NEW(request->arena, struct fs_retention, 1);
    enum s3_error error = check_headers(request);

    if (error != S3_OK) {
        return error;
    }
    lock->mode = retention_parse_mode(mode);
    lock->hold = retention_parse_hold(hold);
    if ((mode == nullptr) != (date == nullptr)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "%s and %s must be sent together.", MODE_HEADER,
                       DATE_HEADER);
    }
    if (mode != nullptr && lock->mode == FS_RETENTION_NONE) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The mode must be GOVERNANCE or COMPLIANCE, not '%s'.",
                       mode);
    }
    if (hold != nullptr && lock->hold == FS_HOLD_UNSET) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The legal hold must be ON or OFF, not '%s'.", hold);
    }
    if (date != nullptr) {
        error = lock_fields_parse_date(request, date, &lock->until_ms);
    }
    put->retention = *lock;
    request->lock = lock;
    return error;
}

bool lock_fields_bypasses(struct s3_request *request, struct object_name name)
{
    const char *value = s3_header(request, "x-amz-bypass-governance-retention");

    return value != nullptr && strcasecmp(value, "true") == 0 &&
           access_allows(request, S3_OP_BYPASS_GOVERNANCE_RETENTION, name,
                         nullptr);
}

void lock_fields_reply(struct s3_request *request, const struct object *object)
{
    const struct fs_retention *lock = &object->info.retention;
    const char *mode = retention_mode_name(lock->mode);
    const char *hold = retention_hold_name(lock->hold);

    if (mode != nullptr &&
        access_allows(request, S3_OP_GET_OBJECT_RETENTION,
                      object_name_of(request), object->record)) {
        http_set_header(request->http, MODE_HEADER, mode);
        http_set_header(request->http, DATE_HEADER,
                        date_format_iso_ms(request->arena, lock->until_ms));
    }
    if (hold != nullptr &&
        access_allows(request, S3_OP_GET_OBJECT_LEGAL_HOLD,
                      object_name_of(request), object->record)) {
        http_set_header(request->http, HOLD_HEADER, hold);
    }
}
