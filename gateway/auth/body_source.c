#include "gateway/auth/body_source.h"

static enum s3_error read_http(struct body_source *source,
                               size_t size_max,
                               const void **ret_data,
                               size_t *ret_size)
{
    int rc = http_read(source->request->http, size_max, ret_data, ret_size);

    return rc == 0 ? S3_OK : s3_fail_errno(source->request, rc);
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
