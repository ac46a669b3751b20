#include "gateway/object/precondition.h"

#include <string.h>

#include "gateway/protocol/date.h"
#include "gateway/store/condition.h"

static const char *get_header(const struct s3_request *request,
                              const char *prefix,
                              const char *suffix)
{
    return s3_header(request,
                     arena_printf(request->arena, "%s%s", prefix, suffix));
}

static bool parse_date(const char *text, int64_t *ret_time_s)
{
    return text != nullptr && date_parse_http(text, ret_time_s);
}

static bool is_expected(const struct s3_request *request,
                        const char *prefix,
                        const struct object *object)
{
    const char *etags = get_header(request, prefix, "if-match");
    const char *date = get_header(request, prefix, "if-unmodified-since");
    int64_t time_s;

    if (etags != nullptr) {
        return condition_lists_etag(etags, object->etag, false);
    }
    return !parse_date(date, &time_s) || object->mtime_ns / NS_PER_S <= time_s;
}

static bool is_modified(const struct s3_request *request,
                        const char *prefix,
                        const struct object *object)
{
    const char *etags = get_header(request, prefix, "if-none-match");
    const char *date = get_header(request, prefix, "if-modified-since");
    int64_t time_s;

    if (etags != nullptr) {
        return !condition_lists_etag(etags, object->etag, true);
    }
    return !parse_date(date, &time_s) || object->mtime_ns / NS_PER_S > time_s;
}

enum s3_error precondition_check(struct s3_request *request,
                                 const char *prefix,
                                 const struct object *object)
{
    if (!is_expected(request, prefix, object)) {
        return S3_PRECONDITION_FAILED;
    }
    return is_modified(request, prefix, object) ? S3_OK : S3_NOT_MODIFIED;
}

bool precondition_allows_range(const struct s3_request *request,
                               const struct object *object)
{
    const char *validator = s3_header(request, "if-range");
    int64_t time_s;

    if (parse_date(validator, &time_s)) {
        return time_s == object->mtime_ns / NS_PER_S;
    }
    return validator == nullptr || strcmp(validator, object->etag) == 0;
}
