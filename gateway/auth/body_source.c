#include "gateway/auth/body_source.h"

static enum s3_error read_http(struct body_source *source,
                               size_t size_max,
                               const void **ret_data,
                               size_t *ret_size)
{
    struct s3_request *request = source->request;
    int rc = http_read(request->http, size_max, ret_data, ret_size);
    enum s3_error error = s3_fail_errno(request, rc);

    if (error == S3_OK && request->on_large_body != nullptr &&
        request->http->n_received > S3_SMALL_BODY_SIZE_MAX) {
        error = request->on_large_body(request->large_body_context, request);
        request->on_large_body = nullptr;
    }
    return error;
}

struct body_source *body_source_http(struct s3_request *request)
{
    struct body_source *source =
        ARENA_NEW(request->arena, struct body_source, 1);

    source->read = read_http;
    source->request = request;
    source->size = request->http->body_size;
    return source;
}
