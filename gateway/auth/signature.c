#include "gateway/auth/signature.h"

#include <string.h>

#include "common/clock.h"

#include "gateway/protocol/date.h"
#include "gateway/protocol/reply.h"

bool signature_is_equal(const char *provided, const char *correct)
{
    size_t length = strlen(correct);

    return strlen(provided) == length &&
           digest_is_equal(provided, correct, length);
}

static void add_server_time(struct s3_request *request)
{
    s3_add_error_detail(request, "ServerTime",
                        date_format_iso(request->arena, request->time_ns));
}

static bool is_near(int64_t time_s, int64_t now_ns)
{
    int64_t skew_s = time_s - now_ns / NS_PER_S;

    return skew_s <= SIGNATURE_SKEW_S_MAX && skew_s >= -SIGNATURE_SKEW_S_MAX;
}

/* The local clock counts too, because clients on this machine sign with it. */
enum s3_error signature_check_skew(struct s3_request *request, int64_t time_s)
{
    if (!is_near(time_s, request->time_ns) &&
        !is_near(time_s, clock_local_ns())) {
        add_server_time(request);
        return S3_REQUEST_TIME_TOO_SKEWED;
    }
    return S3_OK;
}

enum s3_error signature_check_expiry(struct s3_request *request,
                                     int64_t expiry_s)
{
    if (request->time_ns / NS_PER_S >= expiry_s) {
        add_server_time(request);
        return s3_fail(request, S3_ACCESS_DENIED, "Request has expired");
    }
    return S3_OK;
}

enum s3_error signature_fail(struct s3_request *request,
                             const char *string_to_sign)
{
    s3_add_error_detail(request, "StringToSign", string_to_sign);
    return S3_SIGNATURE_DOES_NOT_MATCH;
}
