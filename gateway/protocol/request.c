#include "gateway/protocol/request.h"

#include <inttypes.h>
#include <string.h>

#include "gateway/protocol/encoding.h"

const char *s3_header(const struct s3_request *request, const char *name)
{
    for (size_t i = 0; i < request->n_headers; i++) {
        if (strcmp(request->headers[i].name, name) == 0) {
            return request->headers[i].value;
        }
    }
    return nullptr;
}

const char *s3_param(const struct s3_request *request, const char *name)
{
    for (size_t i = 0; i < request->n_params; i++) {
        if (strcmp(request->params[i].name, name) == 0) {
            return request->params[i].value;
        }
    }
    return nullptr;
}

enum s3_error s3_param_number(struct s3_request *request,
                              const char *name,
                              uint64_t max,
                              uint64_t *number)
{
    const char *value = s3_param(request, name);

    if (value != nullptr && !decimal_parse(value, max, number)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The parameter %s must be a number from 0 to %" PRIu64
                       ".",
                       name, max);
    }
    return S3_OK;
}

enum s3_error s3_fail(struct s3_request *request,
                      enum s3_error error,
                      const char *format,
                      ...)
{
    va_list args;

    va_start(args, format);
    request->error_message = arena_vprintf(request->arena, format, args);
    request->described_error = error;
    va_end(args);
    return error;
}

enum s3_error s3_refuse(struct s3_request *request,
                        const char *rule,
                        enum s3_error error)
{
    request->refusal = (struct s3_verdict){ .rule = rule };
    return error;
}

enum s3_error s3_fail_errno(struct s3_request *request, int rc)
{
    enum s3_error error = s3_error_from_errno(rc);

    if (error == S3_OK) {
        return S3_OK;
    }
    return s3_fail(request, error, "%s (%s)", s3_error_info(error)->message,
                   err_text(rc));
}

const char *s3_error_message(const struct s3_request *request,
                             enum s3_error error)
{
    return error != S3_OK && error == request->described_error
               ? request->error_message
               : s3_error_info(error)->message;
}
